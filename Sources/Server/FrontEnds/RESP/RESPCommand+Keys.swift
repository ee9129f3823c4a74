// The commands about keys as a whole: they find, delete, rename, copy and list them.
import FrontEndKit
import KeyValue

extension RESPCommand {
    static let keyRows: [RESPCommand] = [
        RESPCommand("del", -2, "write", .all, "Deletes keys, and counts those that existed.", read: delete),
        RESPCommand("unlink", -2, "write fast", .all, "Deletes keys, as DEL does.", read: delete),
        RESPCommand("delete", 2, "write", .one, "Deletes a key without reading it.") {
            .change(.write(.delete(key: $0.argument(1)), session: nil))
        },
        RESPCommand("exists", -2, "readonly fast", .all, "Counts the given keys that exist.") { _ in .read(.count) },
        RESPCommand("touch", -2, "readonly fast", .all, "Counts keys, as EXISTS does.") { _ in .read(.count) },
        RESPCommand("type", 2, "readonly fast", .one, "Says whether a key holds a string or is missing.") { _ in
            .read(.type)
        },
        RESPCommand("rename", 3, "write", .two, "Moves a value and its deadline to another key.") { _ in
            .steps(RESPSteps(.copy(replaces: true, deletesSource: true), .ok, operand: 2))
        },
        RESPCommand("renamenx", 3, "write fast", .two, "Renames a key if the new one is missing.") { _ in
            .steps(RESPSteps(.copy(replaces: false, deletesSource: true), .number, operand: 2))
        },
        RESPCommand("copy", -3, "write denyoom", .two, "Copies a value and its deadline to another key.", read: copy),
        RESPCommand("move", 3, "write fast", .one, "Moves a key to another database.", read: move),
        RESPCommand("randomkey", 1, "readonly", .noKey, "Gives an arbitrary key.") { _ in randomKey() },
        RESPCommand("scan", -2, "readonly", .noKey, "Lists keys, a page at a time.", read: RESPScan.request),
        RESPCommand("keys", 2, "readonly", .noKey, "Lists the keys that match a pattern.", read: RESPScan.allKeys),
        RESPCommand("dbsize", 1, "readonly", .noKey, "Counts the keys of the database.") { _ in
            .plan(.number(.range(RangeQuery(.all, content: .count))))
        },
        RESPCommand("flushdb", -1, "write", .noKey, "Deletes all keys of the database.") { flush($0, .deleteAll) },
        RESPCommand("flushall", -1, "write", .noKey, "Deletes the keys of all databases.") {
            flush($0, .deleteEveryDatabase)
        },
    ]

    private static func delete(_ parser: RESPParser) -> RESPRequest {
        let keys = parser.arguments(from: 1)
        guard keys.count <= RESPLimits.keysPerDeleteMax else { return .plan(.delete(keys)) }
        return .change(.write(.deleteCounting(keys: keys), session: nil))
    }

    private static func copy(_ parser: RESPParser) -> RESPRequest {
        var replaces = false
        var other: KeyDatabase?
        var index = 3
        while index < parser.argumentCount {
            switch parser.word(index) {
            case CommandName.replace: replaces = true
            case CommandName.database where index + 1 < parser.argumentCount:
                index += 1
                other = database(parser, at: index)
                if other == nil { return noDatabase(parser, at: index) }
            default: return .syntaxError
            }
            index += 1
        }
        return transfer(parser.argument(1), to: parser.argument(2), in: other, replaces: replaces, moves: false)
    }

    private static func move(_ parser: RESPParser) -> RESPRequest {
        guard let other = database(parser, at: 2) else { return noDatabase(parser, at: 2) }
        return transfer(parser.argument(1), to: parser.argument(1), in: other, replaces: false, moves: true)
    }

    /// - Parameter other: nil for the selected database.
    private static func transfer(
        _ source: [UInt8], to target: [UInt8], in other: KeyDatabase?, replaces: Bool, moves: Bool
    ) -> RESPRequest {
        .between { selected in
            var step: TransactionStep = .copy(from: source, to: target, replaces: replaces, deletesSource: moves)
            if let other, other != selected {
                step = .copyToDatabase(other, from: source, to: target, replaces: replaces, deletesSource: moves)
            } else if source == target {
                return RESPPlan(.error("ERR source and destination objects are the same"))
            }
            return RESPPlan(step) { $0 == .failed(.noSuchKey) ? .integer(0) : $0.number.map(RESPReply.integer) }
        }
    }

    static func database(_ parser: RESPParser, at index: Int) -> KeyDatabase? {
        parser.integer(index).flatMap(UInt8.init(exactly:)).flatMap(KeyDatabase.init(rawValue:))
    }

    /// Why an argument names no database.
    static func noDatabase(_ parser: RESPParser, at index: Int) -> RESPRequest {
        guard let number = parser.integer(index) else { return .notAnInteger }
        guard Int32(exactly: number) != nil else {
            return .reply(.error("ERR value is out of range, value must between \(Int32.min) and \(Int32.max)"))
        }
        return .reply(.error("ERR DB index is out of range"))
    }

    private static func randomKey() -> RESPRequest {
        .plan(
            RESPPlan(.anyKey(seed: UInt64.random(in: 0...UInt64.max))) { result in
                guard case .bytes(let key) = result else { return nil }
                return key.map(RESPReply.bulk) ?? RESPReply.null
            })
    }

    /// SYNC and ASYNC mean the same: the keys are gone when the answer comes.
    private static func flush(_ parser: RESPParser, _ step: TransactionStep) -> RESPRequest {
        let count = parser.argumentCount
        guard count == 1 || count == 2 && [CommandName.sync, CommandName.async].contains(parser.word(1)) else {
            return .syntaxError
        }
        return .plan(RESPPlan(steps: [step]) { _ in .ok })
    }
}
