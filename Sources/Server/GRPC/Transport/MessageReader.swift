// Cuts the DATA frames of one stream into gRPC messages, and keeps the stream's flow-control account. A length is
// checked before a byte of its message is kept, and memory grows with the bytes that arrive, not with that length.
import GRPCCore
import NIOCore
import StrataProtocol

/// The received messages of one call.
struct MessageReader {
    /// A message's prefix: one byte for the compression flag, four for the length.
    static let prefixBytes = 5

    private let bytesMax: Int
    /// Whether the method takes exactly one message.
    private let isSingle: Bool
    private var prefixSeen = 0
    private var length = 0
    private var partial: [UInt8] = []
    /// The oldest whole message stands outside the queue, so that a call with one message allocates no queue.
    private var oldest: [UInt8]?
    private var later: CircularBuffer<[UInt8]>?
    private var wholeBytes = 0
    /// Bytes by which the client's window has shrunk.
    private var owedBytes = 0
    /// The messages that were complete so far.
    private(set) var messageCount: UInt64 = 0

    init(bytesMax: Int, isSingle: Bool = false) { (self.bytesMax, self.isSingle) = (bytesMax, isSingle) }

    private var isInMessage: Bool { prefixSeen > 0 }
    var hasMessage: Bool { oldest != nil }
    var unfinishedBytes: Int { partial.count }
    var bufferedBytes: Int { wholeBytes + partial.count }
    /// The number of the next message to be taken, if only a part of it has arrived.
    var unfinishedMessage: UInt64? { isInMessage && !hasMessage ? messageCount : nil }

    /// Copies a frame, or a part of one. After a failure the reader must not be used again.
    mutating func append(_ bytes: UnsafeRawBufferPointer) throws(RPCError) {
        owedBytes += bytes.count
        try read(bytes)
        if isSingle, messageCount + (isInMessage ? 1 : 0) > 1 { throw Self.notOneMessage }
    }

    /// Throws unless the request may end here.
    func checkEnd() throws(RPCError) {
        if isInMessage { throw Self.cutShort }
        if isSingle, messageCount == 0 { throw Self.notOneMessage }
    }

    mutating func next() -> [UInt8]? {
        guard let message = oldest.take() else { return nil }
        oldest = later?.popFirst()
        wholeBytes -= Self.prefixBytes + message.count
        assert(hasMessage == (wholeBytes > 0), "the count follows the queue")
        return message
    }

    /// The bytes to give back to the stream's window, if enough are due.
    /// - Parameter isAwaited: the call waits for a message, which may be larger than the window.
    mutating func drainCredit(isAwaited: Bool) -> Int? {
        let credit = isAwaited ? owedBytes : owedBytes - bufferedBytes
        guard credit >= GRPCServerSettings.windowBytes / 4 else { return nil }
        owedBytes -= credit
        return credit
    }

    private mutating func read(_ bytes: UnsafeRawBufferPointer) throws(RPCError) {
        var position = 0
        while position < bytes.count {
            while prefixSeen < Self.prefixBytes, position < bytes.count {
                if prefixSeen == 0, bytes[position] != 0 { throw Self.compressed }
                length = length << 8 | Int(bytes[position])
                (prefixSeen, position) = (prefixSeen + 1, position + 1)
            }
            guard prefixSeen == Self.prefixBytes else { break }
            guard length <= bytesMax else { throw tooLong }
            let count = min(length - partial.count, bytes.count - position)
            if partial.capacity < partial.count + count {
                partial.reserveCapacity(min(length, 4 * (partial.count + count)))
            }
            partial.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes[position..<position + count]))
            position += count
            guard partial.count == length else { break }
            wholeBytes += Self.prefixBytes + length
            enqueue(exchange(&partial, with: []))
            (prefixSeen, length) = (0, 0)
            messageCount += 1
        }
    }

    private mutating func enqueue(_ message: [UInt8]) {
        guard oldest != nil else { return oldest = message }
        if later == nil { later = CircularBuffer(initialCapacity: 2) }
        later?.append(message)
    }

    private static let compressed = RPCError(
        code: .internalError, message: "a message is marked as compressed; send it without compression")

    private static let notOneMessage: RPCError = RPCError(
        code: .internalError, message: "this method takes exactly one message")

    private static let cutShort = RPCError(code: .internalError, message: "the request ends in the middle of a message")

    private var tooLong: RPCError {
        RPCError(
            code: .resourceExhausted,
            message: "the message has \(length) bytes; at most \(bytesMax) are allowed, send smaller ones",
            metadata: [StatusMetadata.errorCode: "\(Strata_V1_ErrorCode.errorMessageTooLarge.rawValue)"])
    }
}
