// The commands that ask about the server: `COMMAND [COUNT | LIST | INFO [name ...] | DOCS [name ...]]` and
// `CONFIG GET pattern [pattern ...]`. Client libraries and benchmarking tools ask before they start; settings are given
// on the command line and can't be changed here.
import NIOCore

extension RESPCommand {
    fileprivate static let listed: [RESPCommand] = all.filter { $0.flags != nil }

    /// The command as `COMMAND INFO` describes it.
    fileprivate var reply: RESPReply {
        .array([
            .bulk(Array(name.utf8)), .integer(arity), .array((flags ?? []).map { .status($0) }), .integer(keys.0),
            .integer(keys.1), .integer(keys.2), .array([]), .array([]), .array([]), .array([]),
        ])
    }
}

extension RESPRequest {
    static func commandTable(_ parser: RESPParser) -> RESPRequest {
        let count = parser.argumentCount
        guard count >= 2 else { return .reply(.array([])) }
        func names() -> [String] {
            (2..<count).map { index in
                parser.withArgument(index) { String(decoding: $0.prefix(64), as: UTF8.self).lowercased() }
            }
        }
        switch parser.withArgument(1, CommandName.pack) {
        case CommandName.count:
            return count == 2 ? .reply(.integer(RESPCommand.listed.count)) : wrongArity("command|count")
        case CommandName.list:
            guard count == 2 else { return .reply(.error("ERR syntax error: COMMAND LIST takes no filter here")) }
            return .reply(.array(RESPCommand.listed.map { .bulk(Array($0.name.utf8)) }))
        case CommandName.info:
            guard count - 2 <= RESPLimits.namesMax else { return tooManyNames("COMMAND INFO") }
            let asked = count == 2 ? RESPCommand.listed.map(\.name) : names()
            return .reply(
                .array(
                    asked.map { name in
                        RESPCommand.listed.first { $0.name == name }?.reply ?? .nullArray
                    }))
        // The descriptions are in the documents only.
        case CommandName.docs: return .reply(.map([]))
        default:
            let name = parser.withArgument(1) { String(decoding: $0.prefix(64), as: UTF8.self) }
            return .reply(.error("ERR unknown subcommand '\(name)'. COMMAND knows COUNT, LIST, INFO and DOCS"))
        }
    }

    private static func tooManyNames(_ command: String) -> RESPRequest {
        .reply(.error("ERR \(command) takes at most \(RESPLimits.namesMax) names at a time"))
    }

    private static let settings = [
        ("appendonly", "yes"), ("databases", "1"), ("maxmemory", "0"), ("save", ""),
    ]

    static func configuration(_ parser: RESPParser) -> RESPRequest {
        let count = parser.argumentCount
        guard parser.withArgument(1, CommandName.pack) == CommandName.get else {
            return .reply(.error("ERR CONFIG knows GET only; settings are given on the server's command line"))
        }
        guard count >= 3 else { return wrongArity("config|get") }
        guard count - 2 <= RESPLimits.namesMax else { return tooManyNames("CONFIG GET") }
        let patterns = (2..<count).map { parser.argument($0) }
        guard patterns.allSatisfy({ $0.count <= RESPLimits.patternBytesMax }) else {
            return .reply(.error("ERR a pattern has at most \(RESPLimits.patternBytesMax) bytes"))
        }
        let globs = patterns.map { RESPGlob($0) }
        // A name that matches several patterns is returned once.
        let found = settings.filter { setting in globs.contains { $0.matches(setting.0.utf8) } }
        return .reply(.map(found.map { ($0.0, .bulk(Array($0.1.utf8))) }))
    }
}
