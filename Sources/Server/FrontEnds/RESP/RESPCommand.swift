// The table of commands. Its rows are in the files `RESPCommand+Topic.swift`, beside the functions that read their
// arguments. Arguments are checked in Valkey's order and refused in its words, because client libraries match on them.

/// One command: how `COMMAND` describes it, and how it is read. A new command is a new row of ``all``.
final class RESPCommand: Sendable {
    typealias Reader = @Sendable (RESPParser) -> RESPRequest

    /// The positions of the keys among the arguments. A `last` of -1 is the last argument.
    struct KeyPositions: Sendable {
        let first, last, step: Int

        static let noKey: KeyPositions = KeyPositions(first: 0, last: 0, step: 0)
        static let one: KeyPositions = KeyPositions(first: 1, last: 1, step: 1)
        static let two: KeyPositions = KeyPositions(first: 1, last: 2, step: 1)
        static let all: KeyPositions = KeyPositions(first: 1, last: -1, step: 1)
        static let pairs: KeyPositions = KeyPositions(first: 1, last: -1, step: 2)
    }

    /// Rows under the name that Redis's documents give them.
    struct Group: Sendable {
        let name: String
        /// The access category of all rows, if they have one.
        let category: String?
        let rows: [RESPCommand]
    }

    /// A subcommand's name is like `client|id`.
    let name: String
    /// The number of arguments, including the name; -N means at least N.
    let arity: Int
    let flags: [String]
    let keys: KeyPositions
    let summary: String
    let subcommands: [RESPCommand]
    let writes: Bool
    let isBarredFromScripts: Bool
    /// Gets a command with the right number of arguments.
    private let read: Reader

    /// - Parameter flags: separated by spaces.
    init(
        _ name: String, _ arity: Int, _ flags: String, _ keys: KeyPositions, _ summary: String,
        subcommands: [RESPCommand] = [], read: @escaping Reader
    ) {
        self.name = name
        self.arity = arity
        self.flags = flags.split(separator: " ").map { String($0) }
        writes = self.flags.contains("write")
        isBarredFromScripts =
            !Set(self.flags).isDisjoint(with: ["noscript", "no_multi", "no_auth"])
            || subcommands.contains(where: \.isBarredFromScripts)
        self.keys = keys
        self.summary = summary
        self.subcommands = subcommands
        self.read = read
    }

    /// A command whose first argument chooses a subcommand. HELP is added. `alone` reads it without arguments.
    convenience init(_ name: String, _ summary: String, alone: Reader? = nil, subcommands: [RESPCommand]) {
        let lines = subcommands.flatMap { (row: RESPCommand) -> [RESPReply] in
            [
                .status(row.name.split(separator: "|").joined(separator: " ").uppercased()),
                .status("    " + row.summary),
            ]
        }
        let help = RESPCommand(name + "|help", 2, "", .noKey, "Lists the subcommands.") { _ in
            .reply(.array(lines))
        }
        let read = alone ?? { @Sendable _ in .syntaxError }
        self.init(name, alone == nil ? -2 : -1, "", .noKey, summary, subcommands: subcommands + [help], read: read)
    }

    static let groups: [Group] = [
        Group(name: "string", category: "string", rows: stringRows),
        Group(name: "generic", category: "keyspace", rows: keyRows + expiryRows),
        Group(name: "scripting", category: "scripting", rows: scriptRows),
        Group(name: "transactions", category: "transaction", rows: transactionRows),
        Group(name: "connection", category: "connection", rows: connectionRows),
        Group(name: "server", category: nil, rows: serverRows + nodeRows + [sessionRow]),
    ]

    /// Names are searched in this order, so GET and SET come first. The last rows are not commands: they detect an HTTP
    /// request.
    static let all: [RESPCommand] =
        groups.flatMap(\.rows) + ["host:", "post"].map { RESPCommand($0, -1, "", .noKey, "") { _ in .crossProtocol } }

    static var getRow: Int { 0 }

    /// Each row's name as one number; 0 for a name that is too long for that.
    private static let packedNames: [UInt64] = all.map { Array($0.name.utf8).withUnsafeBytes(CommandName.pack) }

    /// The row of a name, in any case of letters.
    static func row(of name: UnsafeRawBufferPointer) -> Int? {
        guard name.count > CommandName.bytesMax else {
            let packed = CommandName.pack(name)
            return packed == 0 ? nil : packedNames.firstIndex(of: packed)
        }
        let text = name.prefix(64).map { CommandName.lowercased($0) }
        return all.firstIndex { $0.name.utf8.elementsEqual(text) }
    }

    func takes(argumentCount count: Int) -> Bool { arity < 0 ? count >= -arity : count == arity }

    /// Reads a command of this name.
    func request(_ parser: RESPParser) -> RESPRequest {
        let count = parser.argumentCount
        guard takes(argumentCount: count) else {
            guard name == "exec" else { return .refusal(.wrongArity(name)) }
            return .transaction(.abort(reason: "wrong number of arguments for 'exec' command"))
        }
        if keys.last < 0, (count - 1) / keys.step > RESPLimits.keysMax {
            return .refusal(.error("ERR a command takes at most \(RESPLimits.keysMax) keys; send several"))
        }
        return subcommands.isEmpty || count == 1 ? read(parser) : subcommandRequest(parser)
    }

    private func subcommandRequest(_ parser: RESPParser) -> RESPRequest {
        let wanted = name + "|" + parser.text(1).lowercased()
        if let row = subcommands.first(where: { $0.name == wanted }) { return row.request(parser) }
        return .refusal(.error("ERR unknown subcommand '\(parser.text(1))'. Try \(name.uppercased()) HELP."))
    }
}
