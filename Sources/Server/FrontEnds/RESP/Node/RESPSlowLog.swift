// The commands that have waited long for the store. A command's bytes are gone when its answer comes, so a connection
// copies their beginning when it starts. Only commands on keys and scripts are timed, so no password can get here.
import NIOCore
import Synchronization

/// The beginning of a command as the client has sent it. It is copied without an allocation.
struct RESPCommandHead: Sendable {
    /// As in Redis.
    private static let argumentBytesMax: Int = 128

    private var bytes: InlineArray<256, UInt8> = InlineArray(repeating: 0)
    private var count: Int = 0
    private var argumentCount: Int = 0

    mutating func copy(from parser: RESPParser) {
        // Unsafe: the parser copies at most as many bytes as the array has.
        count = withUnsafeMutableBytes(of: &bytes) { parser.copyCommand(into: $0) }
        argumentCount = parser.argumentCount
    }

    /// The arguments, with Redis's notes on what is left out.
    var arguments: [[UInt8]] {
        let sent = (0..<count).map { bytes[$0] }
        let found = sent.first == UInt8(ascii: "*") ? Self.bulkStrings(sent[...]) : Self.words(sent)
        var shown = found.prefix(argumentCount).map { head, length in
            let part = head.prefix(Self.argumentBytesMax)
            return Array(part) + (part.count < length ? Array("... (\(length - part.count) more bytes)".utf8) : [])
        }
        if shown.count < argumentCount {
            shown.append(Array("... (\(argumentCount - shown.count) more arguments)".utf8))
        }
        return shown
    }

    private typealias Argument = (head: ArraySlice<UInt8>, length: Int)

    private static func bulkStrings(_ sent: ArraySlice<UInt8>) -> [Argument] {
        var (rest, found) = (sent.drop { $0 != UInt8(ascii: "$") }, [Argument]())
        while let end = rest.firstIndex(of: UInt8(ascii: "\r")),
            let length = Int(String(decoding: rest[..<end].dropFirst(), as: UTF8.self))
        {
            rest = rest[end...].dropFirst(2)
            found.append((rest.prefix(length), length))
            rest = rest.dropFirst(length + 2)
        }
        return found
    }

    /// The arguments of an inline command. One that the copy has cut short is left out.
    private static func words(_ sent: [UInt8]) -> [Argument] {
        var (unquoted, ranges) = (ByteBuffer(), [Range<Int>]())
        let isWhole = sent.last == UInt8(ascii: "\n")
        let line = isWhole ? sent.dropLast() : sent[..<(sent.lastIndex(of: UInt8(ascii: " ")) ?? 0)]
        // With an open quote, the ranges are those of the arguments before it.
        _ = line.withUnsafeBytes { RESPInline.split($0, into: &unquoted, ranges: &ranges) }
        let text = Array(unquoted.readableBytesView)
        return ranges.map { (text[$0], $0.count) }
    }
}

/// Times one command of a connection at a time. The commands that start beside it mostly share its wait.
struct RESPStopwatch {
    /// The tag of the timed command, or `.max`.
    private(set) var tag: UInt64 = .max
    private(set) var begun: UInt64 = 0
    private(set) var head: RESPCommandHead = RESPCommandHead()
    private var isPlain: Bool = true

    /// Notes that the parsed command has gone to the store.
    /// - Parameter isPlain: it is like GET or SET. Any other takes the watch from such a one, as it may take longer.
    @inline(__always)  // Most commands of a pipeline only test the condition.
    mutating func start(_ parser: RESPParser, tag: UInt64, isPlain: Bool, now: UInt64) {
        guard self.tag == .max || self.isPlain && !isPlain else { return }
        (self.tag, self.isPlain, begun) = (tag, isPlain, now)
        head.copy(from: parser)
    }

    /// Returns the command's nanoseconds.
    mutating func stop(now: UInt64) -> UInt64 {
        tag = .max
        return now - min(now, begun)
    }
}

/// The slow commands of one listener. Any thread may use it.
final class RESPSlowLog: Sendable {
    enum Question {
        case newest(Int)
        case count, reset
    }

    private struct Entry {
        let id: Int
        let unixSeconds: Int
        let microseconds: Int
        let head: RESPCommandHead
        let address: SocketAddress?
        let clientName: [UInt8]
    }

    /// Both are Redis's defaults. One more entry replaces the oldest.
    static let standardNanoseconds: UInt64 = 10_000_000
    static let entriesMax: Int = 128

    let thresholdNanoseconds: UInt64
    private let state: Mutex<(entries: CircularBuffer<Entry>, nextID: Int)> = Mutex((CircularBuffer(), 0))

    init(thresholdNanoseconds: UInt64 = standardNanoseconds) { self.thresholdNanoseconds = thresholdNanoseconds }

    /// Drops the entry while another thread holds the lock: under overload all commands are slow, and none may wait.
    func add(_ head: RESPCommandHead, nanoseconds: UInt64, from address: SocketAddress?, clientName: [UInt8]) {
        let seconds = Int(RESPTimeUnit.unixMicrosecondsNow / 1_000_000)
        _ = state.withLockIfAvailable { state in
            if state.entries.count == Self.entriesMax { state.entries.removeFirst() }
            state.entries.append(
                Entry(
                    id: state.nextID, unixSeconds: seconds, microseconds: Int(nanoseconds / 1000), head: head,
                    address: address, clientName: clientName))
            state.nextID += 1
        }
    }

    func answer(_ question: Question) -> RESPReply {
        switch question {
        case .count: return .integer(state.withLock { $0.entries.count })
        case .reset:
            state.withLock { $0.entries.removeAll() }
            return .ok
        case .newest(let count):
            let entries = state.withLock { Array($0.entries.reversed().prefix(count)) }
            return .array(
                entries.map {
                    .array([
                        .integer($0.id), .integer($0.unixSeconds), .integer($0.microseconds),
                        .array($0.head.arguments.map(RESPReply.bulk)),
                        RESPReply(text: RESPClientSummary.text($0.address)), .bulk($0.clientName),
                    ])
                })
        }
    }
}
