// The commands that ask about the server: INFO, TIME, COMMAND and CONFIG GET. Client libraries and benchmarking tools
// ask before they start; settings are given on the command line and can't be changed here.
import KeyValue

extension RESPCommand {
    static let serverRows: [RESPCommand] = [
        RESPCommand("info", -1, "", .noKey, "Describes this node.") { parser in
            withNames(parser, from: 1, "INFO") { .info(sections: $0) }
        },
        RESPCommand("time", 1, "fast", .noKey, "Gives this node's Unix time.") { _ in .plan(clock()) },
        RESPCommand(
            "command", "Describes all commands.", alone: { _ in .reply(.array(listed.map(\.information))) },
            subcommands: commandRows),
        RESPCommand("config", "Reads settings.", subcommands: configurationRows),
    ]

    private static func clock() -> RESPPlan {
        RESPPlan(steps: []) { _ in
            let now = RESPTimeUnit.unixMicrosecondsNow
            return .array([RESPReply(text: "\(now / 1_000_000)"), RESPReply(text: "\(now % 1_000_000)")])
        }
    }

    /// Gives `body` the arguments from `start` on, in lower case.
    private static func withNames(
        _ parser: RESPParser, from start: Int, _ command: String, _ body: ([String]) -> RESPRequest
    ) -> RESPRequest {
        guard parser.argumentCount - start <= RESPLimits.namesMax else { return tooManyNames(command) }
        return body((start..<parser.argumentCount).map { parser.text($0).lowercased() })
    }

    private static func tooManyNames(_ command: String) -> RESPRequest {
        .reply(.error("ERR \(command) takes at most \(RESPLimits.namesMax) names at a time"))
    }

    private static var longPattern: RESPRequest {
        .reply(.error("ERR a pattern has at most \(RESPLimits.patternBytesMax) bytes"))
    }

    // MARK: COMMAND

    private static let commandRows: [RESPCommand] = [
        RESPCommand("command|count", 2, "", .noKey, "Counts the commands.") { _ in .reply(.integer(listed.count)) },
        RESPCommand("command|list", -2, "", .noKey, "Lists the names of the commands.", read: list),
        RESPCommand("command|info", -2, "", .noKey, "Gives the arity, flags and key positions of commands.") { parser in
            withNames(parser, from: 2, "COMMAND INFO") { names in
                let entries: [Entry?] = names.isEmpty ? listed : names.map(entry)
                return .reply(.array(entries.map { $0?.information ?? .null }))
            }
        },
        RESPCommand("command|docs", -2, "", .noKey, "Gives the summaries of commands.") { parser in
            withNames(parser, from: 2, "COMMAND DOCS") { names in
                let entries: [Entry] = names.isEmpty ? listed : names.compactMap(entry)
                return .reply(.map(entries.map(\.documentation)))
            }
        },
        RESPCommand("command|getkeys", -3, "", .noKey, "Picks the keys out of a command.") {
            keyArguments(of: $0.droppingArguments(2))
        },
    ]

    /// A row as COMMAND shows it.
    private struct Entry: Sendable {
        let row: RESPCommand
        let group: Group

        var children: [Entry] { row.subcommands.map { Entry(row: $0, group: group) } }

        var categories: [String] {
            let access = row.flags.contains("write") ? "write" : row.flags.contains("readonly") ? "read" : nil
            return [access, group.category, row.flags.contains("fast") ? "fast" : "slow"].compactMap { $0 }
        }

        /// The tips and key specifications are empty; the three positions describe the keys of every command.
        var information: RESPReply {
            .array([
                RESPReply(text: row.name), .integer(row.arity), .set(row.flags.map { .status($0) }),
                .integer(row.keys.first), .integer(row.keys.last), .integer(row.keys.step),
                .set(categories.map { .status("@" + $0) }), .set([]), .set([]), .set(children.map(\.information)),
            ])
        }

        var documentation: (String, RESPReply) {
            var fields: [(String, RESPReply)] = [
                ("summary", RESPReply(text: row.summary)), ("group", RESPReply(text: group.name)),
            ]
            if !row.subcommands.isEmpty { fields.append(("subcommands", .map(children.map(\.documentation)))) }
            return (row.name, .map(fields))
        }
    }

    private static let listed: [Entry] = groups.flatMap { group in group.rows.map { Entry(row: $0, group: group) } }
    private static let listedWithSubcommands: [Entry] = listed.flatMap { [$0] + $0.children }

    private static func entry(_ name: String) -> Entry? { listedWithSubcommands.first { $0.row.name == name } }

    private static func list(_ parser: RESPParser) -> RESPRequest {
        var entries = listedWithSubcommands
        if parser.argumentCount > 2 {
            guard parser.argumentCount == 5, parser.word(2) == CommandName.filterBy else { return .syntaxError }
            switch parser.word(3) {
            case CommandName.module: entries = []
            case CommandName.category: entries.removeAll { !$0.categories.contains(parser.text(4).lowercased()) }
            case CommandName.pattern:
                guard parser.argument(4).count <= RESPLimits.patternBytesMax else { return longPattern }
                let glob = KeyPattern(anyCase: parser.argument(4))
                entries.removeAll { !glob.matches($0.row.name.utf8) }
            default: return .syntaxError
            }
        }
        return .reply(.array(entries.map { RESPReply(text: $0.row.name) }))
    }

    private static func keyArguments(of parser: RESPParser) -> RESPRequest {
        guard let row = entry(parser.text(0).lowercased())?.row else {
            return .reply(.error("ERR Invalid command specified"))
        }
        let isScript = row.flags.contains("movablekeys")
        guard row.keys.first > 0 || isScript else { return .reply(.error("ERR The command has no key arguments")) }
        guard row.takes(argumentCount: parser.argumentCount) else {
            return .reply(.error("ERR Invalid number of arguments specified for command"))
        }
        if isScript {
            let (words, count) = (parser.arguments(from: 3), Int(parser.integer(2) ?? 0))
            return .reply(.array((0...words.count).contains(count) ? words.prefix(count).map(RESPReply.bulk) : []))
        }
        let last = row.keys.last < 0 ? parser.argumentCount - 1 : row.keys.last
        let keys: [RESPReply] = stride(from: row.keys.first, through: last, by: row.keys.step).map {
            .bulk(parser.argument($0))
        }
        return .reply(.array(keys))
    }

    // MARK: CONFIG

    private static let configurationRows: [RESPCommand] = [
        RESPCommand(
            "config|get", -3, "noscript", .noKey, "Reads the settings that match patterns.", read: configuration),
        RESPCommand("config|set", -4, "", .noKey, "Is refused; settings are given on the command line.") { _ in
            .reply(.error("ERR CONFIG knows GET only; settings are given on the server's command line"))
        },
    ]

    private static func configuration(_ parser: RESPParser) -> RESPRequest {
        guard parser.argumentCount - 2 <= RESPLimits.namesMax else { return tooManyNames("CONFIG GET") }
        let patterns = parser.arguments(from: 2)
        guard patterns.allSatisfy({ $0.count <= RESPLimits.patternBytesMax }) else { return longPattern }
        return .node(.settings(patterns.map { KeyPattern(anyCase: $0) }))
    }
}

extension KeyPattern {
    /// A pattern for names in lower case, whatever the case of its own letters.
    init(anyCase pattern: [UInt8]) { self.init(pattern.map(CommandName.lowercased)) }
}
