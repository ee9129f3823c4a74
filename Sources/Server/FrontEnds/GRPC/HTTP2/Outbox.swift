// The messages of one stream that wait for the client's window or for the socket. They stay in the arrays that they
// came in, which many streams may share, and are copied once: into the bytes for the socket.
import NIOCore

/// A queue of gRPC messages that is read as bytes, with each message's prefix.
struct Outbox {
    /// Which part of a message some bytes are. A long message may be queued in several parts.
    enum Part {
        case whole
        case first(messageBytes: UInt32)
        case further
    }

    private struct Message {
        let head: [UInt8]
        let body: [UInt8]
        /// The length in the prefix; nil for bytes without a prefix.
        let announcedBytes: UInt32?

        var prefixBytes: Int { announcedBytes == nil ? 0 : MessageReader.prefixBytes }
        var byteCount: Int { prefixBytes + head.count + body.count }
    }

    /// It stands outside the arrays, so that a call with one answer allocates nothing here.
    private var first: Message?
    private var writtenOfFirst: Int = 0
    /// The messages after the first: `older` from its end, then `newer` from its start.
    private var older: [Message] = []
    private var newer: [Message] = []
    private(set) var byteCount: Int = 0

    /// - Returns: the bytes that were added.
    mutating func append(_ head: consuming [UInt8], _ body: [UInt8], as part: Part = .whole) -> Int {
        let announcedBytes: UInt32? =
            switch part {
            case .whole: UInt32(head.count + body.count)
            case .first(let messageBytes): messageBytes
            case .further: nil
            }
        let message = Message(head: head, body: body, announcedBytes: announcedBytes)
        let bytes = message.byteCount
        if first == nil { first = message } else { newer.append(message) }
        byteCount += bytes
        return bytes
    }

    /// Holds bytes that are no message, and so have no prefix.
    static func plain(_ bytes: [UInt8]) -> Outbox {
        var outbox = Outbox()
        _ = outbox.append(bytes, [], as: .further)
        return outbox
    }

    /// Moves the oldest bytes, at most ``byteCount``.
    mutating func move(_ count: Int, to output: inout ByteBuffer) {
        assert(count <= byteCount, "a frame was measured for these bytes")
        var left = count
        byteCount -= count
        while left > 0, let message = first.take() {
            let part = writtenOfFirst..<min(message.byteCount, writtenOfFirst + left)
            let prefixBytes = message.prefixBytes
            // The bytes are copied before each closure ends.
            withUnsafeBytes(of: (UInt64(message.announcedBytes ?? 0) << 24).bigEndian) {
                Self.copy(part, of: UnsafeRawBufferPointer(rebasing: $0[..<prefixBytes]), at: 0, to: &output)
            }
            message.head.withUnsafeBytes { Self.copy(part, of: $0, at: prefixBytes, to: &output) }
            message.body.withUnsafeBytes { Self.copy(part, of: $0, at: prefixBytes + message.head.count, to: &output) }
            (left, writtenOfFirst) = (left - part.count, part.upperBound)
            guard writtenOfFirst == message.byteCount else { return first = message }
            if older.isEmpty, !newer.isEmpty {
                swap(&older, &newer)
                older.reverse()
            }
            (first, writtenOfFirst) = (older.popLast(), 0)
        }
    }

    /// Drops the messages of which the client has seen nothing. A message in several parts may be cut short.
    /// - Returns: their bytes.
    mutating func dropWholeMessages() -> Int {
        if writtenOfFirst == 0 { first = nil }
        (older, newer) = ([], [])
        let kept: Int = (first?.byteCount ?? 0) - writtenOfFirst
        return exchange(&byteCount, with: kept) - kept
    }

    /// Copies those of `bytes`, which begin at `start` of a message, that lie in `part` of it.
    private static func copy(
        _ part: Range<Int>, of bytes: UnsafeRawBufferPointer, at start: Int, to output: inout ByteBuffer
    ) {
        let (from, to): (Int, Int) = (max(part.lowerBound - start, 0), min(part.upperBound - start, bytes.count))
        if from < to { output.writeBytes(UnsafeRawBufferPointer(rebasing: bytes[from..<to])) }
    }
}
