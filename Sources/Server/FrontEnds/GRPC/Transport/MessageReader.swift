// Cuts the DATA frames of one stream into gRPC messages. A length is checked before a byte of its message is kept, and
// memory grows with the bytes that arrive, not with that length.
import GRPCCore
import NIOCore
import StrataProtocol

/// The received messages of one call.
struct MessageReader {
    /// A message's prefix: one byte for the compression flag, four for the length.
    static let prefixBytes = 5

    /// The memory that a message in the queue takes besides its bytes.
    private static let queuedOverheadBytes: Int = 48

    /// An empty queue with more places is freed.
    private static let keptPlacesMax: Int = 256

    /// The sizes of the messages that a reader holds.
    struct Buffer {
        /// The memory of the whole messages.
        var wholeBytes: Int = 0
        /// The bytes of the unfinished message that have arrived, and its length once that is known.
        var partialBytes: Int = 0
        var announcedBytes: Int = 0
        /// The number of messages that were complete so far, and the size of the longest.
        var messageCount: UInt64 = 0
        var longestBytes: Int = 0
    }

    private let bytesMax: Int
    /// Whether the method takes exactly one message.
    private let isSingle: Bool
    private var prefixSeen = 0
    private var length = 0
    private var partial: [UInt8]
    /// The oldest whole message stands outside the queue, so that a call with one message allocates no queue.
    private var oldest: [UInt8]?
    private var later: CircularBuffer<[UInt8]>?
    private var wholeBytes = 0
    private var longestBytes: Int = 0
    /// The messages that were complete so far.
    private(set) var messageCount: UInt64 = 0

    /// - Parameter buffer: its memory is used for the first message.
    init(bytesMax: Int, isSingle: Bool = false, buffer: consuming [UInt8] = []) {
        if !buffer.isEmpty { buffer.removeAll(keepingCapacity: true) }
        (self.bytesMax, self.isSingle, partial) = (bytesMax, isSingle, buffer)
    }

    private var isInMessage: Bool { prefixSeen > 0 }
    var hasMessage: Bool { oldest != nil }
    var buffer: Buffer {
        Buffer(
            wholeBytes: wholeBytes + (later?.count ?? 0) * Self.queuedOverheadBytes, partialBytes: partial.count,
            announcedBytes: prefixSeen == Self.prefixBytes ? length : 0, messageCount: messageCount,
            longestBytes: longestBytes)
    }
    /// The number of the next message to be taken, if only a part of it has arrived.
    var unfinishedMessage: UInt64? { isInMessage && !hasMessage ? messageCount : nil }

    /// Copies a frame, or a part of one. After a failure the reader must not be used again.
    mutating func append(_ bytes: UnsafeRawBufferPointer) throws(RPCError) {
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
        if oldest == nil, later?.capacity ?? 0 > Self.keptPlacesMax { later = nil }
        wholeBytes -= Self.prefixBytes + message.count
        assert(hasMessage == (wholeBytes > 0), "the count follows the queue")
        return message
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
            longestBytes = max(longestBytes, length)
            enqueue(exchange(&partial, with: []))
            (prefixSeen, length) = (0, 0)
            messageCount += 1
        }
    }

    private mutating func enqueue(_ message: consuming [UInt8]) {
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
