// The commands about the node and its other clients: Sentinel's discovery, ROLE, SLOWLOG, and CLIENT LIST and KILL.
// This file only reads their arguments.
import KeyValue

/// A command that the listener answers from what it knows.
enum RESPNodeRequest {
    case role
    case sentinel(RESPSentinel.Question)
    case subscribe(RESPSubscriptions.Kind, [[UInt8]])
    case unsubscribe(RESPSubscriptions.Kind, [[UInt8]])
    case listClients(RESPClientFilter)
    /// The old form names one address, and answers OK instead of a count.
    case killClients(RESPClientFilter, isOldForm: Bool)
    case slowLog(RESPSlowLog.Question)
    /// CONFIG GET.
    case settings([KeyPattern])
}

extension RESPCommand {
    private static let apart: String = "noscript no_multi"

    static let nodeRows: [RESPCommand] = [
        RESPCommand("role", 1, "noscript fast", .noKey, "Says whether this node is the master.") { _ in .node(.role) },
        RESPCommand("sentinel", "Finds a node that serves.", subcommands: sentinelRows),
        RESPCommand("slowlog", "Shows this node's slow commands.", subcommands: slowLogRows),
        RESPCommand("subscribe", -2, apart, .noKey, "Listens to Sentinel's events.") { subscribe(.channel, $0) },
        RESPCommand("psubscribe", -2, apart, .noKey, "As SUBSCRIBE, with patterns.") { subscribe(.pattern, $0) },
        RESPCommand("unsubscribe", -1, apart, .noKey, "Ends subscriptions.") { unsubscribe(.channel, $0) },
        RESPCommand("punsubscribe", -1, apart, .noKey, "Ends those with patterns.") { unsubscribe(.pattern, $0) },
    ]

    static let otherClientRows: [RESPCommand] = [
        RESPCommand("client|list", -2, "admin " + apart, .noKey, "Describes this node's connections.") { parser in
            RESPClientFilter.read(parser, skipsAsker: false) { .listClients($0) }
        },
        RESPCommand("client|kill", -3, "admin " + apart, .noKey, "Ends connections of this node.") { parser in
            guard parser.argumentCount == 3 else {
                return RESPClientFilter.read(parser, skipsAsker: true) { .killClients($0, isOldForm: false) }
            }
            return .node(.killClients(RESPClientFilter(address: parser.text(2)), isOldForm: true))
        },
    ]

    private static let sentinelRows: [RESPCommand] = [
        sentinelRow("get-master-addr-by-name", "Gives this node's address if it serves.", .address),
        sentinelRow("get-primary-addr-by-name", "The same as GET-MASTER-ADDR-BY-NAME.", .address),
        sentinelRow("master", "Describes this node if it serves.", .master),
        sentinelRow("primary", "The same as MASTER.", .master),
        sentinelRow("masters", "Lists this node if it serves.", .masters),
        sentinelRow("primaries", "The same as MASTERS.", .masters),
        sentinelRow("replicas", "Lists nothing; every node takes writes.", nil),
        sentinelRow("slaves", "The same as REPLICAS.", nil),
        sentinelRow("sentinels", "Lists nothing; give the client all nodes.", nil),
    ]

    /// - Parameter question: nil for a list of other nodes. A node does not know where they listen for RESP.
    private static func sentinelRow(_ name: String, _ summary: String, _ question: RESPSentinel.Question?)
        -> RESPCommand
    {
        RESPCommand("sentinel|" + name, question == .masters ? 2 : 3, apart, .noKey, summary) { parser in
            guard question == .masters || parser.text(2) == RESPFailover.masterName else {
                let unknown = "ERR No such master with that name; ask for '\(RESPFailover.masterName)'"
                return .reply(question == .address ? .nullArray : .error(unknown))
            }
            return question.map { .node(.sentinel($0)) } ?? .reply(.array([]))
        }
    }

    private static let slowLogRows: [RESPCommand] = [
        RESPCommand("slowlog|get", -2, "admin noscript", .noKey, "Gives the newest slow commands.") { parser in
            guard parser.argumentCount <= 3 else { return .reply(.wrongArity("slowlog|get")) }
            guard let count = parser.argumentCount == 2 ? 10 : parser.integer(2), count >= -1 else {
                return .reply(.error("ERR count should be greater than or equal to -1"))
            }
            return .node(.slowLog(.newest(count == -1 ? .max : Int(count))))
        },
        RESPCommand("slowlog|len", 2, "noscript", .noKey, "Counts them.") { _ in .node(.slowLog(.count)) },
        RESPCommand("slowlog|reset", 2, "admin noscript", .noKey, "Forgets them.") { _ in .node(.slowLog(.reset)) },
    ]

    /// A program that wants pub/sub gets an error, instead of waiting for messages that never come.
    private static func subscribe(_ kind: RESPSubscriptions.Kind, _ parser: RESPParser) -> RESPRequest {
        guard let names = RESPSubscriptions.names(in: parser) else { return .reply(RESPSubscriptions.tooMany) }
        guard kind.areForSentinel(names) else { return .refusal(RESPUnknownCommand.reply(parser)) }
        return .node(.subscribe(kind, names))
    }

    private static func unsubscribe(_ kind: RESPSubscriptions.Kind, _ parser: RESPParser) -> RESPRequest {
        RESPSubscriptions.names(in: parser).map { .node(.unsubscribe(kind, $0)) } ?? .reply(RESPSubscriptions.tooMany)
    }
}
