// The client's side of one gRPC connection, as HTTP/2 frames (RFC 9113) without a socket. A call is an entry in a
// table. A client library uses more processor time for a call than the servers do, so with a library LoadGen would
// measure itself.
import NIOCore
import NIOHPACK

struct GRPCSession {
    enum FrameType: UInt8 {
        case data = 0, headers = 1, reset = 3, settings = 4, ping = 6, goAway = 7, windowUpdate = 8
    }

    /// A message or a failure that arrived on a stream.
    enum Answer {
        /// Unsafe: valid only during the call that delivers it.
        case message(UnsafeRawBufferPointer)
        /// The call has ended with this gRPC status.
        case refusal(status: String, reason: String)

        func message() throws(LoadGenError) -> UnsafeRawBufferPointer {
            switch self {
            case .message(let bytes): return bytes
            case .refusal(_, let reason): throw .cluster(reason)
            }
        }
    }

    private struct Stream {
        var sendWindow: Int
        /// The call has one message each way. Its answer is held until the call's status arrives.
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
    /// The frame size that every peer accepts. This side does not raise it.
    private static let frameBytesMax: Int = 16_384
    private static let firstWindowBytes: Int = 65_535
    private static let receiveWindowBytes: Int = 1 << 30

    /// The size limit of one answer. A larger one counts as malformed, and the measurement fails.
    private let answerBytesMax: Int
    private var metadata: [(String, String)] = []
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
    /// The server's last headers and its last good trailers, while they only refer to an unchanged table.
    private var knownBlocks: (headers: [UInt8], trailers: [UInt8]) = ([], [])

    init(answerBytesMax: Int = 4 << 20) {
        self.answerBytesMax = answerBytesMax
        // No push, and the receive window of streams.
        write(.settings, on: 0, [0, 2, 0, 0, 0, 0, 0, 4] + Self.bigEndian(Self.receiveWindowBytes))
        write(.windowUpdate, on: 0, Self.bigEndian(Self.receiveWindowBytes - Self.firstWindowBytes))
    }

    mutating func sendWithEachCall(_ name: String, _ value: String) {
        metadata.append((name, value))
        repeatable = nil
    }

    /// Begins a call and returns its stream.
    /// - Parameter isUnary: the call has one message each way.
    mutating func open(_ path: String, isUnary: Bool) throws -> Int {
        let id = nextStream
        guard id <= Int32.max else { throw LoadGenError.failed("a connection ran out of streams; lower --duration") }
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

    /// Writes the frames that the server's windows allow.
    mutating func drain(to connection: Connection) {
        var done = 0
        while done < waiting.count, let stream = streams[waiting[done].stream] {
            let (id, rest) = waiting[done]
            let count = min(rest.count, Self.frameBytesMax, sendWindow, stream.sendWindow)
            guard count > 0 else { break }
            let isLast = count == rest.count
            write(.data, flags: isLast && stream.isUnary ? Self.endStream : 0, on: id, rest.prefix(count))
            sendWindow -= count
            streams[id]?.sendWindow -= count
            if isLast { done += 1 } else { waiting[done].bytes = rest.dropFirst(count) }
        }
        waiting.removeFirst(done)
        connection.write(output)
        output.removeAll(keepingCapacity: true)
    }

    /// Reads all whole frames, and calls `deliver` with each answer and its stream.
    /// - Returns: the number of bytes that it has consumed.
    mutating func receive(_ bytes: UnsafeRawBufferPointer, deliver: (Int, Answer) throws -> Void) throws -> Int {
        var start = 0
        while bytes.count - start >= Self.frameHeadBytes {
            let length = Self.number(bytes[start..<start + 3])
            guard length <= Self.frameBytesMax else { throw Self.malformed("a frame of \(length) bytes") }
            let end = start + Self.frameHeadBytes + length
            guard end <= bytes.count else { break }
            let payload: UnsafeRawBufferPointer = .init(rebasing: bytes[start + Self.frameHeadBytes..<end])
            let id = Self.number(bytes[start + 5..<start + 9]) & 0x7FFF_FFFF
            if let type = FrameType(rawValue: bytes[start + 3]) {
                try handle(type, flags: bytes[start + 4], on: id, payload, deliver)
            }
            start = end
        }
        return start
    }

    private mutating func handle(
        _ type: FrameType, flags: UInt8, on id: Int, _ payload: UnsafeRawBufferPointer,
        _ deliver: (Int, Answer) throws -> Void
    ) throws {
        switch type {
        case .data:
            credit(payload.count, on: id)
            try receiveData(try Self.content(payload, flags: flags & Self.padded), on: id, deliver)
        case .headers:
            let refusal = try refusal(flags: flags, payload)
            guard flags & Self.endStream != 0 else { return }
            let stream = streams.removeValue(forKey: id)
            if let refusal {
                waiting.removeAll { $0.stream == id }
                return try deliver(id, refusal)
            }
            // Unsafe: the answer is used only during the call.
            try (stream?.received ?? []).withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in
                guard stream?.isUnary == true, let message = Self.message(in: bytes, at: 0)
                else { throw LoadGenError.cluster("the server ended a call without an answer") }
                try deliver(id, .message(message))
            }
        case .settings where flags & Self.acknowledgement == 0:
            for start in stride(from: 0, to: payload.count - 5, by: 6) {
                // Only the initial window of streams matters here.
                guard Self.number(payload[start..<start + 2]) == 4 else { continue }
                let window = Self.number(payload[start + 2..<start + 6])
                let change = window - newStreamWindow
                for open in Array(streams.keys) { streams[open]?.sendWindow += change }
                newStreamWindow = window
            }
            write(.settings, flags: Self.acknowledgement, on: 0, [UInt8]())
        case .ping where flags & Self.acknowledgement == 0:
            write(.ping, flags: Self.acknowledgement, on: 0, payload)
        case .windowUpdate:
            let bytes = Self.number(payload.prefix(4)) & 0x7FFF_FFFF
            if id == 0 { sendWindow &+= bytes } else { streams[id]?.sendWindow &+= bytes }
        case .reset where streams[id] != nil:
            throw LoadGenError.cluster("the server reset a call with HTTP/2 error \(Self.number(payload.prefix(4)))")
        case .goAway:
            let code = Self.number(payload.dropFirst(4).prefix(4))
            throw LoadGenError.cluster("the server ended the connection with HTTP/2 error \(code)")
        case .settings, .ping, .reset: break
        }
    }

    private mutating func receiveData(
        _ content: UnsafeRawBufferPointer, on id: Int, _ deliver: (Int, Answer) throws -> Void
    ) throws {
        guard let index = streams.index(forKey: id) else { return }
        let (isUnary, heldBytes): (Bool, Int) = (streams.values[index].isUnary, streams.values[index].received.count)
        guard heldBytes + content.count <= answerBytesMax else {
            throw Self.malformed("an answer of more than \(answerBytesMax >> 20) MiB")
        }
        if !isUnary, heldBytes == 0 {
            // Most messages of a stream lie within one frame, and need no copy.
            let used = try Self.deliverMessages(in: content, on: id, deliver)
            streams.values[index].received.append(contentsOf: UnsafeRawBufferPointer(rebasing: content[used...]))
            return
        }
        streams.values[index].received.append(contentsOf: content)
        guard !isUnary else { return }
        // Unsafe: the messages are used only during the call.
        let used = try streams.values[index].received.withUnsafeBytes {
            try Self.deliverMessages(in: $0, on: id, deliver)
        }
        streams.values[index].received.removeFirst(used)
    }

    /// - Returns: the number of bytes of the whole messages.
    private static func deliverMessages(
        in bytes: UnsafeRawBufferPointer, on id: Int, _ deliver: (Int, Answer) throws -> Void
    ) throws -> Int {
        var used = 0
        while let message = message(in: bytes, at: used) {
            try deliver(id, .message(message))
            used += messageHeadBytes + message.count
        }
        return used
    }

    /// The message whose head is at `offset`, if it is whole.
    private static func message(in bytes: UnsafeRawBufferPointer, at offset: Int) -> UnsafeRawBufferPointer? {
        let start = offset + messageHeadBytes
        guard start <= bytes.count else { return nil }
        let end = start + number(bytes[offset + 1..<start])
        return end <= bytes.count ? UnsafeRawBufferPointer(rebasing: bytes[start..<end]) : nil
    }

    /// Decodes a header block. Nil unless it ends its call with another status than OK.
    private mutating func refusal(flags: UInt8, _ payload: UnsafeRawBufferPointer) throws -> Answer? {
        guard flags & Self.endHeaders != 0 else { throw Self.malformed("headers that are longer than a frame") }
        let block = try Self.content(payload, flags: flags)
        let endsCall = flags & Self.endStream != 0
        if !block.isEmpty, block.elementsEqual(endsCall ? knownBlocks.trailers : knownBlocks.headers) { return nil }
        headerBuffer.clear()
        headerBuffer.writeBytes(block)
        let headers = try decoder.decodeHeaders(from: &headerBuffer)
        // Each such byte is a whole field from the table (RFC 7541, 6.1). Any other block may have changed the table.
        let isIndexed = block.allSatisfy { $0 > 0x80 && $0 < 0xFF }
        if !isIndexed { knownBlocks = ([], []) }
        let status = endsCall ? headers.first(name: "grpc-status") ?? "none" : "0"
        guard status == "0" else {
            let message = headers.first(name: "grpc-message") ?? "no message"
            return .refusal(status: status, reason: "gRPC status \(status): \(message)")
        }
        if isIndexed, endsCall { knownBlocks.trailers = Array(block) }
        if isIndexed, !endsCall { knownBlocks.headers = Array(block) }
        return nil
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
        var headers: HPACKHeaders = [
            ":method": "POST", ":scheme": "http", ":path": path, ":authority": "localhost",
            "content-type": "application/grpc", "te": "trailers",
        ]
        headers.add(contentsOf: metadata)
        headerBuffer.clear()
        try encoder.encode(headers: headers, to: &headerBuffer)
        let block: [UInt8] = Array(headerBuffer.readableBytesView)
        repeatable = block.count == headers.count ? (path, block) : nil
        return block
    }

    private mutating func write(_ type: FrameType, flags: UInt8 = 0, on id: Int, _ payload: some Collection<UInt8>) {
        let lengthAndType = UInt32(payload.count) << 8 | UInt32(type.rawValue)
        withUnsafeBytes(of: lengthAndType.bigEndian) { output.append(contentsOf: $0) }
        output.append(flags)
        withUnsafeBytes(of: UInt32(id).bigEndian) { output.append(contentsOf: $0) }
        output.append(contentsOf: payload)
    }

    /// A frame's payload without its padding and priority.
    private static func content(_ payload: UnsafeRawBufferPointer, flags: UInt8) throws -> UnsafeRawBufferPointer {
        let isPadded = flags & padded != 0
        let start = (isPadded ? 1 : 0) + (flags & priority != 0 ? 5 : 0)
        let end = payload.count - (isPadded ? Int(payload.first ?? 0) : 0)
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
