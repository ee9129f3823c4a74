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
        RESPCommand("exists", -2, "readonly fast", .all, "Counts the given keys that exist.", read: countExisting),
        RESPCommand("touch", -2, "readonly fast", .all, "Counts keys, as EXISTS does.", read: countExisting),
        RESPCommand("type", 2, "readonly fast", .one, "Says whether a key holds a string or is missing.") {
            .plan(.read($0.argument(1), .keys) { record, _ in .status(record == nil ? "none" : "string") })
        },
        RESPCommand("rename", 3, "write", .two, "Moves a value and its deadline to another key.", read: rename),
        RESPCommand("renamenx", 3, "write fast", .two, "Renames a key if the new one is missing.") {
            .plan(.number(.copy(from: $0.argument(1), to: $0.argument(2), replaces: false, deletesSource: true)))
        },
        RESPCommand("copy", -3, "write denyoom", .two, "Copies a value and its deadline to another key.", read: copy),
        RESPCommand("randomkey", 1, "readonly", .noKey, "Gives some key.") { _ in randomKey() },
        RESPCommand("scan", -2, "readonly", .noKey, "Lists keys, a page at a time.", read: RESPScan.request),
        RESPCommand("keys", 2, "readonly", .noKey, "Lists the keys that match a pattern.", read: RESPScan.allKeys),
        RESPCommand("dbsize", 1, "readonly", .noKey, "Counts all keys.") { _ in
            .plan(.number(.range(RangeQuery(.all, content: .count))))
        },
        RESPCommand("flushdb", -1, "write", .noKey, "Deletes all keys.", read: flush),
        RESPCommand("flushall", -1, "write", .noKey, "Deletes all keys, as FLUSHDB does.", read: flush),
    ]

    private static func delete(_ parser: RESPParser) -> RESPRequest {
        let keys = parser.arguments(from: 1)
        guard keys.count <= RESPLimits.keysPerDeleteMax else { return .plan(.delete(keys)) }
        return .change(.write(.deleteCounting(keys: keys), session: nil))
    }

    private static func countExisting(_ parser: RESPParser) -> RESPRequest {
        .plan(.sum(parser.arguments(from: 1).map { .range(RangeQuery(.key($0), content: .count)) }))
    }

    private static func rename(_ parser: RESPParser) -> RESPRequest {
        let step: TransactionStep = .copy(
            from: parser.argument(1), to: parser.argument(2), replaces: true, deletesSource: true)
        return .plan(RESPPlan(step) { $0.number == nil ? nil : RESPReply.ok })
    }

    private static func copy(_ parser: RESPParser) -> RESPRequest {
        var replaces = false
        var index = 3
        while index < parser.argumentCount {
            switch parser.word(index) {
            case CommandName.replace: replaces = true
            case CommandName.database where index + 1 < parser.argumentCount:
                index += 1
                if let error = databaseError(parser, at: index) { return error }
            default: return .syntaxError
            }
            index += 1
        }
        let (source, target): ([UInt8], [UInt8]) = (parser.argument(1), parser.argument(2))
        guard source != target else { return .reply(.error("ERR source and destination objects are the same")) }
        return .plan(
            RESPPlan(.copy(from: source, to: target, replaces: replaces, deletesSource: false)) { result in
                result == .failed(.noSuchKey) ? RESPReply.integer(0) : result.number.map(RESPReply.integer)
            })
    }

    /// Nil if an argument names the only database, number 0.
    static func databaseError(_ parser: RESPParser, at index: Int) -> RESPRequest? {
        guard let number = parser.integer(index) else { return .notAnInteger }
        guard Int32(exactly: number) != nil else {
            return .reply(.error("ERR value is out of range, value must between \(Int32.min) and \(Int32.max)"))
        }
        return number == 0 ? nil : .reply(.error("ERR DB index is out of range"))
    }

    private static func randomKey() -> RESPRequest {
        .plan(
            RESPPlan(.anyKey(seed: UInt64.random(in: 0...UInt64.max))) { result in
                guard case .bytes(let key) = result else { return nil }
                return key.map(RESPReply.bulk) ?? RESPReply.null
            })
    }

    /// SYNC and ASYNC mean the same: the keys are gone when the answer comes.
    private static func flush(_ parser: RESPParser) -> RESPRequest {
        let count = parser.argumentCount
        guard count == 1 || count == 2 && [CommandName.sync, CommandName.async].contains(parser.word(1)) else {
            return .syntaxError
        }
        return .plan(RESPPlan(steps: [.deleteAll]) { _ in .ok })
    }
}
