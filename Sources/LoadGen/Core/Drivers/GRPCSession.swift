// The client's side of one gRPC connection, as HTTP/2 frames (RFC 9113) without a socket. A call is an entry in a
// table. A client library costs more processor time for a call than the servers do, so it would measure itself.
// Whatever is not a successful call is an error of the whole connection.
import NIOCore
import NIOHPACK

struct GRPCSession {
    enum FrameType: UInt8 {
        case data = 0, headers = 1, reset = 3, settings = 4, ping = 6, goAway = 7, windowUpdate = 8
    }

    private struct Stream {
        var sendWindow: Int
        /// The answer to a call whose request has ended waits for the call's status.
        var isUnary: Bool
        var received: [UInt8] = []
        var uncreditedBytes: Int = 0
    }

    private static let endStream: UInt8 = 1
    private static let acknowledgement: UInt8 = 1
    private static let endHeaders: UInt8 = 4
    private static let padded: UInt8 = 8
    private static let priority: UInt8 = 0x20
    private static let frameHeadBytes: Int = 9
    private static let messageHeadBytes: Int = 5
    /// The size that every peer accepts, and that this side does not raise.
    private static let frameBytesMax: Int = 16_384
    private static let firstWindowBytes: Int = 65_535
    private static let receiveWindowBytes: Int = 1 << 30
    static let answerBytesMax: Int = 4 << 20

    private var output: [UInt8] = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
    private var streams: [Int: Stream] = [:]
    private var nextStream: Int = 1
    /// Messages that wait for the server's windows, oldest first. The loop's clients bound their number.
    private var waiting: [(stream: Int, bytes: ArraySlice<UInt8>)] = []
    private var sendWindow: Int = firstWindowBytes
    private var newStreamWindow: Int = firstWindowBytes
    private var uncreditedBytes: Int = 0
    private var encoder: HPACKEncoder = HPACKEncoder(allocator: ByteBufferAllocator())
    private var decoder: HPACKDecoder = HPACKDecoder(allocator: ByteBufferAllocator())
    private var headerBuffer: ByteBuffer = ByteBuffer()
    /// The last header block, if it only refers to the table and can therefore be sent again.
    private var repeatable: (path: String, block: [UInt8])?

    init() {
        // No push, and the receive window of streams.
        write(.settings, on: 0, [0, 2, 0, 0, 0, 0, 0, 4] + Self.bigEndian(Self.receiveWindowBytes))
        write(.windowUpdate, on: 0, Self.bigEndian(Self.receiveWindowBytes - Self.firstWindowBytes))
    }

    /// Begins a call and returns its stream.
    /// - Parameter isUnary: the call has one message each way.
    mutating func open(_ path: String, isUnary: Bool) throws -> Int {
        let id: Int = nextStream
        guard id <= Int32.max else { throw LoadGenError.failed("a connection has run out of streams; measure shorter") }
        nextStream += 2
        streams[id] = Stream(sendWindow: newStreamWindow, isUnary: isUnary)
        write(.headers, flags: Self.endHeaders, on: id, try headerBlock(path))
        return id
    }

    mutating func send(_ message: [UInt8], on stream: Int) {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Self.messageHeadBytes + message.count)
        bytes.append(0)
        withUnsafeBytes(of: UInt32(message.count).bigEndian) { bytes.append(contentsOf: $0) }
        bytes.append(contentsOf: message)
        waiting.append((stream, bytes[...]))
    }

    /// Appends the frames that the server's windows allow.
    mutating func drain(into bytes: inout [UInt8]) {
        var done: Int = 0
        while done < waiting.count, let stream = streams[waiting[done].stream] {
            let (id, rest): (Int, ArraySlice<UInt8>) = waiting[done]
            let count: Int = min(rest.count, Self.frameBytesMax, sendWindow, stream.sendWindow)
            guard count > 0 else { break }
            let isLast: Bool = count == rest.count
            write(.data, flags: isLast && stream.isUnary ? Self.endStream : 0, on: id, rest.prefix(count))
            sendWindow -= count
            streams[id]?.sendWindow -= count
            if isLast { done += 1 } else { waiting[done].bytes = rest.dropFirst(count) }
        }
        waiting.removeFirst(done)
        bytes.append(contentsOf: output)
        output.removeAll(keepingCapacity: true)
    }

    /// Reads all whole frames, and calls `deliver` with each answer and its stream.
    /// - Returns: the number of bytes that it has consumed.
    mutating func receive(_ bytes: UnsafeRawBufferPointer, deliver: (Int, [UInt8]) throws -> Void) throws -> Int {
        var start: Int = 0
        while bytes.count - start >= Self.frameHeadBytes {
            let length: Int = Self.number(bytes[start..<start + 3])
            guard length <= Self.frameBytesMax else { throw Self.malformed("a frame of \(length) bytes") }
            let end: Int = start + Self.frameHeadBytes + length
            guard end <= bytes.count else { break }
            let payload: UnsafeRawBufferPointer = .init(rebasing: bytes[start + Self.frameHeadBytes..<end])
            let id: Int = Self.number(bytes[start + 5..<start + 9]) & 0x7FFF_FFFF
            if let type = FrameType(rawValue: bytes[start + 3]) {
                try handle(type, flags: bytes[start + 4], on: id, payload, deliver)
            }
            start = end
        }
        return start
    }

    private mutating func handle(
        _ type: FrameType, flags: UInt8, on id: Int, _ payload: UnsafeRawBufferPointer,
        _ deliver: (Int, [UInt8]) throws -> Void
    ) throws {
        switch type {
        case .data:
            credit(payload.count, on: id)
            let content: UnsafeRawBufferPointer = try Self.content(payload, flags: flags & Self.padded)
            streams[id]?.received.append(contentsOf: content)
            guard streams[id]?.received.count ?? 0 <= Self.answerBytesMax else {
                throw Self.malformed("an answer of more than 4 MiB")
            }
            while streams[id]?.isUnary == false, let message = nextMessage(on: id) { try deliver(id, message) }
        case .headers:
            guard try endsCall(flags: flags, payload) else { return }
            guard streams[id]?.isUnary == true, let message = nextMessage(on: id) else {
                throw LoadGenError.cluster("the server ended a call without an answer")
            }
            streams[id] = nil
            try deliver(id, message)
        case .settings where flags & Self.acknowledgement == 0:
            for start in stride(from: 0, to: payload.count - 5, by: 6) {
                // Only the initial window of streams matters here.
                guard Self.number(payload[start..<start + 2]) == 4 else { continue }
                let window: Int = Self.number(payload[start + 2..<start + 6])
                let change: Int = window - newStreamWindow
                for open in Array(streams.keys) { streams[open]?.sendWindow += change }
                newStreamWindow = window
            }
            write(.settings, flags: Self.acknowledgement, on: 0, [UInt8]())
        case .ping where flags & Self.acknowledgement == 0:
            write(.ping, flags: Self.acknowledgement, on: 0, payload)
        case .windowUpdate:
            let bytes: Int = Self.number(payload.prefix(4)) & 0x7FFF_FFFF
            if id == 0 { sendWindow &+= bytes } else { streams[id]?.sendWindow &+= bytes }
        case .reset where streams[id] != nil:
            throw LoadGenError.cluster("the server reset a call with HTTP/2 error \(Self.number(payload.prefix(4)))")
        case .goAway:
            let code: Int = Self.number(payload.dropFirst(4).prefix(4))
            throw LoadGenError.cluster("the server ended the connection with HTTP/2 error \(code)")
        case .settings, .ping, .reset: break
        }
    }

    /// Decodes a header block. Throws if it ends its call with another status than OK.
    private mutating func endsCall(flags: UInt8, _ payload: UnsafeRawBufferPointer) throws -> Bool {
        guard flags & Self.endHeaders != 0 else { throw Self.malformed("headers that are longer than a frame") }
        let block: UnsafeRawBufferPointer = try Self.content(payload, flags: flags)
        headerBuffer.clear()
        headerBuffer.writeBytes(block)
        let headers: HPACKHeaders = try decoder.decodeHeaders(from: &headerBuffer)
        guard flags & Self.endStream != 0 else { return false }
        let status: String = headers.first(name: "grpc-status") ?? "none"
        guard status == "0" else {
            throw LoadGenError.cluster("gRPC status \(status): \(headers.first(name: "grpc-message") ?? "no message")")
        }
        return true
    }

    private mutating func nextMessage(on id: Int) -> [UInt8]? {
        guard let count = streams[id]?.received.count, count >= Self.messageHeadBytes,
            let end = streams[id].map({ Self.messageHeadBytes + Self.number($0.received[1..<Self.messageHeadBytes]) }),
            end <= count
        else { return nil }
        let message: [UInt8]? = streams[id].map { Array($0.received[Self.messageHeadBytes..<end]) }
        streams[id]?.received.removeFirst(end)
        return message
    }

    /// Opens the receive windows again when half of one is used.
    private mutating func credit(_ bytes: Int, on id: Int) {
        uncreditedBytes += bytes
        if uncreditedBytes >= Self.receiveWindowBytes / 2 {
            write(.windowUpdate, on: 0, Self.bigEndian(uncreditedBytes))
            uncreditedBytes = 0
        }
        streams[id]?.uncreditedBytes += bytes
        if let used = streams[id]?.uncreditedBytes, used >= Self.receiveWindowBytes / 2 {
            write(.windowUpdate, on: id, Self.bigEndian(used))
            streams[id]?.uncreditedBytes = 0
        }
    }

    private mutating func headerBlock(_ path: String) throws -> [UInt8] {
        if let repeatable, repeatable.path == path { return repeatable.block }
        let headers: HPACKHeaders = [
            ":method": "POST", ":scheme": "http", ":path": path, ":authority": "localhost",
            "content-type": "application/grpc", "te": "trailers",
        ]
        headerBuffer.clear()
        try encoder.encode(headers: headers, to: &headerBuffer)
        let block: [UInt8] = Array(headerBuffer.readableBytesView)
        repeatable = block.count == headers.count ? (path, block) : nil
        return block
    }

    private mutating func write(_ type: FrameType, flags: UInt8 = 0, on id: Int, _ payload: some Collection<UInt8>) {
        let lengthAndType: UInt32 = UInt32(payload.count) << 8 | UInt32(type.rawValue)
        withUnsafeBytes(of: lengthAndType.bigEndian) { output.append(contentsOf: $0) }
        output.append(flags)
        withUnsafeBytes(of: UInt32(id).bigEndian) { output.append(contentsOf: $0) }
        output.append(contentsOf: payload)
    }

    /// A frame's payload without its padding and priority.
    private static func content(_ payload: UnsafeRawBufferPointer, flags: UInt8) throws -> UnsafeRawBufferPointer {
        let isPadded: Bool = flags & padded != 0
        let start: Int = (isPadded ? 1 : 0) + (flags & priority != 0 ? 5 : 0)
        let end: Int = payload.count - (isPadded ? Int(payload.first ?? 0) : 0)
        guard start <= end else { throw malformed("a frame that is shorter than its padding") }
        return UnsafeRawBufferPointer(rebasing: payload[start..<end])
    }

    /// The value of at most four bytes.
    private static func number(_ bytes: some Sequence<UInt8>) -> Int { bytes.reduce(0) { $0 << 8 | Int($1) } }

    private static func bigEndian(_ value: Int) -> [UInt8] {
        withUnsafeBytes(of: UInt32(value).bigEndian) { Array($0) }
    }

    private static func malformed(_ what: String) -> LoadGenError { .cluster("the server sent \(what)") }
}
