// SCAN and KEYS. Both read one page of the keys that begin with the pattern's literal prefix, in ascending order, and
// then filter it. So a prefix makes them cheap, and they need permissions for that prefix only.
import KeyValue

/// One call of SCAN.
struct RESPScan {
    private static let otherTypes: [String] = ["list", "set", "zset", "hash", "stream"]

    private let cursor: UInt64
    private var pattern: [UInt8] = [UInt8(ascii: "*")]
    private var count: Int = 10

    private init(cursor: UInt64) { self.cursor = cursor }

    /// Reads `SCAN cursor [MATCH pattern] [COUNT n] [TYPE type]`.
    static func request(_ parser: RESPParser) -> RESPRequest {
        guard let cursor = UInt64(parser.text(1)) else { return .reply(.error("ERR invalid cursor")) }
        var scan = RESPScan(cursor: cursor)
        var wantsStrings = true
        for index in stride(from: 2, to: parser.argumentCount, by: 2) {
            let hasArgument = index + 1 < parser.argumentCount
            switch parser.word(index) {
            case CommandName.count where hasArgument:
                guard let count = parser.integer(index + 1) else { return .notAnInteger }
                guard count > 0 else { return .syntaxError }
                scan.count = min(Int(count), KeyspaceLimits.keysWalkedMax)
            case CommandName.match where hasArgument: scan.pattern = parser.argument(index + 1)
            case CommandName.type where hasArgument:
                let type = parser.text(index + 1)
                wantsStrings = type.lowercased() == "string"
                guard wantsStrings || otherTypes.contains(type.lowercased()) else {
                    return .reply(.error("ERR unknown type name '\(type)'"))
                }
            case CommandName.noValues: return .reply(.error("ERR NOVALUES option can only be used in HSCAN"))
            case CommandName.noScores: return .reply(.error("ERR NOSCORES option can only be used in ZSCAN"))
            default: return .syntaxError
            }
        }
        guard scan.pattern.count <= RESPLimits.keyPatternBytesMax else { return .reply(longPattern) }
        return wantsStrings ? .scan(scan) : .reply(reply([], next: 0))
    }

    /// Reads `KEYS pattern`.
    static func allKeys(_ parser: RESPParser) -> RESPRequest {
        let pattern = parser.argument(1)
        guard pattern.count <= RESPLimits.keyPatternBytesMax else { return .reply(longPattern) }
        let (from, to) = interval(of: pattern)
        var query = RangeQuery(.span(from: from, to: to), content: .keys)
        query.usedNames = pattern
        return .plan(
            RESPPlan(.range(query)) { result in
                guard case .range(let page) = result else { return nil }
                guard page.next == nil else {
                    return .error("ERR KEYS has too many keys to look at; use SCAN, or a pattern with a longer prefix")
                }
                return keys(of: page, matching: pattern).map(RESPReply.keys) ?? costlyPattern
            })
    }

    func plan(_ cursors: RESPCursors) -> RESPPlan {
        var (from, to) = Self.interval(of: pattern)
        if cursor != 0 {
            guard let position = cursors.position(of: cursor) else {
                return RESPPlan(.error("ERR invalid cursor: it is too old, or from another node; start again with 0"))
            }
            // The pattern may differ from that of the call which gave the cursor.
            if from.lexicographicallyPrecedes(position) { from = position }
            if let to, !from.lexicographicallyPrecedes(to) { return RESPPlan(Self.reply([], next: 0)) }
        }
        var query = RangeQuery(.span(from: from, to: to), limit: count, content: .keys)
        query.usedNames = pattern
        return RESPPlan(.range(query)) { [pattern] result in
            guard case .range(let page) = result else { return nil }
            guard let keys = Self.keys(of: page, matching: pattern) else { return Self.costlyPattern }
            return Self.reply(keys, next: page.next.map { cursors.cursor(at: $0) } ?? 0)
        }
    }

    private static let longPattern: RESPReply = .error(
        "ERR a pattern has at most \(RESPLimits.keyPatternBytesMax) bytes")
    private static let costlyPattern: RESPReply = .error(
        "ERR the pattern takes too long to match these keys; use a simpler one")

    private static func reply(_ keys: [KeyRecord], next: UInt64) -> RESPReply {
        .array([RESPReply(text: "\(next)"), .keys(keys)])
    }

    /// The interval that holds every key which matches.
    private static func interval(of pattern: [UInt8]) -> (from: [UInt8], to: [UInt8]?) {
        let prefix = KeyPattern(pattern).literalPrefix
        guard case .span(let from, let to) = KeyRange.prefix(prefix) else { return (prefix, nil) }
        return (from, to)
    }

    /// Nil if matching takes too many steps. It runs on the event loop.
    private static func keys(of page: RangePage, matching pattern: [UInt8]) -> [KeyRecord]? {
        let glob = KeyPattern(pattern)
        var steps = page.records.reduce(RESPLimits.matchStepsMin) {
            $0 + $1.key.count * RESPLimits.matchStepsPerByteMax
        }
        steps = min(steps, RESPLimits.matchStepsMax)
        let all = page.records
        // Most patterns match their whole interval. The page is then the answer, without a copy.
        guard let other = all.indices.first(where: { !glob.matches(all[$0].key, steps: &steps) }) else { return all }
        let keys = all[..<other] + all[(other + 1)...].filter { steps >= 0 && glob.matches($0.key, steps: &steps) }
        return steps >= 0 ? Array(keys) : nil
    }
}
