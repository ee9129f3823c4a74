// The rows of EVAL, EVALSHA, their read-only forms, and SCRIPT.
import KeyValue

/// A subcommand of SCRIPT, which acts on the node's cache or threads.
enum ScriptControl: Sendable {
    case exists(digests: [[UInt8]])
    case show(digest: [UInt8])
    case flush, kill

    /// Carries it out when the plan is answered: at once, or at the end of an EXEC without scripts.
    func plan(_ engine: ScriptEngine) -> RESPPlan {
        var plan = RESPPlan(steps: []) { _ in
            var scripts = ScriptCacheDraft(of: engine.cache)
            defer { scripts.commit() }
            return perform(on: &scripts) ?? (engine.kill() ? .ok : .error("NOTBUSY No scripts in execution right now."))
        }
        plan.isBarrier = true
        if case .kill = self {} else { plan.amongScripts = ScriptCall(source: .control(self), mode: .onlyLoads) }
        return plan
    }

    /// Nil for KILL, which is not about the cache.
    func perform(on scripts: inout ScriptCacheDraft) -> RESPReply? {
        switch self {
        case .exists(let digests): return .array(digests.map { .integer(scripts.script(of: $0) == nil ? 0 : 1) })
        case .show(let digest): return scripts.script(of: digest).map { .bulk($0.text) } ?? .noScript
        case .kill: return nil
        case .flush:
            scripts.removeAll()
            return .ok
        }
    }
}

extension RESPReply {
    static let noScript: RESPReply = .error("NOSCRIPT No matching script.")
}

extension RESPCommand {
    private static let calls: String = "noscript no_mandatory_keys movablekeys"

    static let scriptRows: [RESPCommand] = [
        RESPCommand("evalsha", -3, calls, .noKey, "Runs a script that this node knows.") {
            call($0, .digest(digest($0, at: 1)), .writes)
        },
        RESPCommand("eval", -3, calls, .noKey, "Runs a Lua script atomically.") {
            call($0, .text($0.argument(1)), .writes)
        },
        RESPCommand("evalsha_ro", -3, "readonly " + calls, .noKey, "As EVALSHA, for a script that only reads.") {
            call($0, .digest(digest($0, at: 1)), .onlyReads)
        },
        RESPCommand("eval_ro", -3, "readonly " + calls, .noKey, "As EVAL, for a script that only reads.") {
            call($0, .text($0.argument(1)), .onlyReads)
        },
        RESPCommand("script", "Manages this node's scripts.", subcommands: controlRows),
    ]

    private static let controlRows: [RESPCommand] = [
        RESPCommand("script|load", 3, "noscript", .noKey, "Remembers a script, and gives its digest.") {
            .script(ScriptCall(source: .text($0.argument(2)), mode: .onlyLoads))
        },
        RESPCommand("script|exists", -3, "noscript", .noKey, "Says which scripts this node knows.") { parser in
            guard parser.argumentCount <= RESPLimits.keysMax else {
                return .reply(.error("ERR SCRIPT EXISTS takes fewer than \(RESPLimits.keysMax) digests; send several"))
            }
            return .scriptControl(.exists(digests: (2..<parser.argumentCount).map { digest(parser, at: $0) }))
        },
        RESPCommand("script|show", 3, "noscript", .noKey, "Gives the text of a script.") {
            .scriptControl(.show(digest: digest($0, at: 2)))
        },
        RESPCommand("script|flush", -2, "noscript", .noKey, "Forgets this node's scripts.") { parser in
            let count = parser.argumentCount
            guard count == 2 || count == 3 && [CommandName.sync, CommandName.async].contains(parser.word(2)) else {
                return .reply(.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"))
            }
            return .scriptControl(.flush)
        },
        RESPCommand("script|kill", 2, "noscript", .noKey, "Ends this node's long scripts.") { _ in
            .scriptControl(.kill)
        },
    ]

    /// One byte more than a digest has keeps a longer argument unknown.
    private static func digest(_ parser: RESPParser, at index: Int) -> [UInt8] {
        parser.withArgument(index) { $0.prefix(41).map(CommandName.lowercased) }
    }

    private static func call(_ parser: RESPParser, _ source: ScriptCall.Source, _ mode: ScriptCall.Mode) -> RESPRequest
    {
        if case .digest(let digest) = source, digest.count != 40 { return .reply(.noScript) }
        guard let keys = parser.integer(2) else { return .notAnInteger }
        guard keys <= parser.argumentCount - 3 else {
            return .reply(.error("ERR Number of keys can't be greater than number of args"))
        }
        guard keys >= 0 else { return .reply(.error("ERR Number of keys can't be negative")) }
        return .script(
            ScriptCall(source: source, mode: mode, arguments: parser.arguments(from: 3), keyCount: Int(keys)))
    }
}
