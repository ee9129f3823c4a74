// The subscriptions to Sentinel's events, which its clients make beside the discovery. It is no general pub/sub: the
// only message is the node's own `+switch-master`.
import KeyValue
import NIOCore

/// The subscriptions of one connection.
struct RESPSubscriptions {
    enum Kind {
        case channel, pattern

        /// The names of Sentinel's events begin with a sign. Some libraries add patterns that match none of them.
        func areForSentinel(_ names: [[UInt8]]) -> Bool {
            guard self == .pattern else {
                return names.allSatisfy { $0.first == UInt8(ascii: "+") || $0.first == UInt8(ascii: "-") }
            }
            return names.map { KeyPattern($0) }.contains { $0.matches(switchChannel) || $0.matches("+sdown".utf8) }
        }
    }

    /// The most subscriptions of a connection. Sentinel has about 40 kinds of events.
    static let countMax: Int = 64
    static let tooMany: RESPReply = .error(
        "ERR a connection has at most \(countMax) subscriptions, with names of \(RESPLimits.patternBytesMax) bytes")
    private static let switchChannel: [UInt8] = Array("+switch-master".utf8)

    private var entries: [(kind: Kind, name: [UInt8])] = []

    var isEmpty: Bool { entries.isEmpty }

    func count(of kind: Kind) -> Int { entries.count { $0.kind == kind } }

    /// The arguments of a command; nil if they exceed the limits.
    static func names(in parser: RESPParser) -> [[UInt8]]? {
        guard parser.argumentCount - 1 <= countMax else { return nil }
        let names = parser.arguments(from: 1)
        return names.allSatisfy { $0.count <= RESPLimits.patternBytesMax } ? names : nil
    }

    mutating func add(_ kind: Kind, _ names: [[UInt8]], version: Int) -> RESPReply {
        var (all, frames) = (entries, [UInt8]())
        for name in names {
            if !all.contains(where: { $0 == (kind, name) }) { all.append((kind, name)) }
            frames += Self.frame("subscribe", kind, [.bulk(name), .integer(all.count)], version)
        }
        guard all.count <= Self.countMax else { return Self.tooMany }
        entries = all
        return .encoded(frames)
    }

    /// Without names, it ends all subscriptions of the kind.
    mutating func remove(_ kind: Kind, _ named: [[UInt8]], version: Int) -> RESPReply {
        let names = named.isEmpty ? entries.filter { $0.kind == kind }.map(\.name) : named
        var frames = names.isEmpty ? Self.frame("unsubscribe", kind, [.null, .integer(entries.count)], version) : []
        for name in names {
            entries.removeAll { $0 == (kind, name) }
            frames += Self.frame("unsubscribe", kind, [.bulk(name), .integer(entries.count)], version)
        }
        return .encoded(frames)
    }

    /// The messages of `+switch-master`; nil if no subscription matches.
    func messages(announcing text: String, version: Int) -> RESPReply? {
        let event: [RESPReply] = [.bulk(Self.switchChannel), RESPReply(text: text)]
        let frames = entries.flatMap { kind, name -> [UInt8] in
            let matches = kind == .channel ? name == Self.switchChannel : KeyPattern(name).matches(Self.switchChannel)
            return matches ? Self.frame("message", kind, (kind == .pattern ? [.bulk(name)] : []) + event, version) : []
        }
        return frames.isEmpty ? nil : .encoded(frames)
    }

    /// In RESP2, a subscriber could not tell replies from messages. So it may send only a few commands.
    /// - Returns: the reply to the parsed command; nil if it runs as usual.
    static func screen(_ parser: RESPParser) -> RESPReply? {
        let name = parser.text(0).lowercased()
        if name == "ping", parser.argumentCount <= 2 {
            return .array([RESPReply(text: "pong"), .bulk(parser.arguments(from: 1).first ?? [])])
        }
        if ["subscribe", "psubscribe", "unsubscribe", "punsubscribe", "quit", "reset"].contains(name) { return nil }
        return .error(
            "ERR Can't execute '\(name)': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
                + "context")
    }

    /// An array in RESP2, and a push in RESP3.
    private static func frame(_ word: String, _ kind: Kind, _ rest: [RESPReply], _ version: Int) -> [UInt8] {
        var buffer = ByteBuffer()
        RESPReply.writeHeader(UInt8(ascii: version == 3 ? ">" : "*"), rest.count + 1, to: &buffer)
        for element in [RESPReply(text: (kind == .pattern ? "p" : "") + word)] + rest {
            element.write(to: &buffer, version: version)
        }
        return Array(buffer.readableBytesView)
    }
}
