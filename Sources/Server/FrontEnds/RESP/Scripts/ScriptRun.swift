// One attempt at some requests that have scripts. All of them run on one draft of the keys, in their order, so the
// attempt changes nothing and can be repeated. It runs on the thread of its stage.
import Base
import Cluster
import FrontEndKit
import KeyValue

/// The part of a plan with scripts that can leave its event loop: one call, or an EXEC.
struct ScriptJob: Sendable {
    let comparisons: [KeyComparison]
    let steps: [TransactionStep]
    let scripts: [RESPPlan.PlacedScript]
    let caller: Caller
    /// The version of RESP that the connection speaks.
    let version: Int

    init(_ plan: RESPPlan, by caller: Caller, version: Int) {
        (comparisons, steps, scripts) = (plan.comparisons, plan.steps, plan.scripts)
        (self.caller, self.version) = (caller, version)
    }
}

/// The result of an attempt.
enum ScriptAttempt: Sendable {
    /// The jobs' results. They become the answers once the store has accepted them.
    struct Draft: Sendable {
        /// One for each job. A script's result is its encoded reply as `.bytes`.
        let outcomes: [Result<KeyspaceAnswer.Outcome, AccessRefusal>]
        /// For each job, whether it has run a command that can write.
        let writers: [Bool]
        let now: Int64
        let scripts: ScriptCacheDraft
        /// The comparisons that must hold, and the writes; nil if the reads need no check in the store.
        let transaction: KeyTransaction?
        let hasWrites: Bool
        let hasReads: Bool
        /// Whether the draft is valid only if `now` was the leader's time.
        let hasJudgedTime: Bool
        /// If false, the transaction only makes way for another attempt.
        let isComplete: Bool
        /// Counts large outcomes and effects.
        let grant: MemoryGrant?
    }

    case drafted(Draft)
    /// The scripts need more time or memory than the stage allows. At the last stage, this is the jobs' error.
    case exceeded(String)
    case failed(RequestError)
    /// The store must begin to keep revisions first.
    case unprepared
}

final class ScriptRun {
    private let engine: ScriptEngine
    private let store: any KeyValueBatchService
    private let stage: ScriptStage
    private let allowance: ScriptAllowance
    private var timer: ScriptTimer
    private let kills: UInt64
    /// The time of the draft; nil for this node's clock.
    private let now: Int64?
    /// Made for the first command that needs keys.
    private var draft: KeyDraft?
    private var scripts: ScriptCacheDraft
    private var replyBytes: Int = 0
    /// See ``ScriptAttempt/Draft/writers``. The last is that of the running job.
    private var writers: [Bool] = []
    /// Nil while the replies and the draft are small.
    private var grant: MemoryGrant?
    /// Why a command has ended the attempt.
    private var end: ScriptAttempt?

    /// The caller, the database and the right to write of the running script.
    private var caller: Caller = .unauthenticated
    private var database: KeyDatabase = .zero
    private var mayWrite: Bool = false
    /// The first reply to TIME. As in Redis, time stands still in a script.
    private var time: RESPReply?

    /// - Parameter kills: ``ScriptEngine/kills`` when the attempt was wanted.
    init(_ engine: ScriptEngine, store: any KeyValueBatchService, stage: ScriptStage, now: Int64?, kills: UInt64) {
        (self.engine, self.store, self.stage, self.now, self.kills) = (engine, store, stage, now, kills)
        allowance = ScriptAllowance(of: stage, within: engine.memory)
        (scripts, timer) = (ScriptCacheDraft(of: engine.cache), ScriptTimer(for: stage))
    }

    /// Call it once.
    func attempt(_ jobs: [ScriptJob]) -> ScriptAttempt {
        var outcomes: [Result<KeyspaceAnswer.Outcome, AccessRefusal>] = []
        for job in jobs {
            writers.append(!job.steps.isEmpty)
            do throws(AccessRefusal) {
                if !job.steps.isEmpty || !job.comparisons.isEmpty {
                    _ = try job.caller.permitted(.transaction(KeyTransaction(if: job.comparisons, then: job.steps)))
                }
                guard let outcome = run(job) else { return end ?? overdue }
                outcomes.append(.success(outcome))
            } catch {
                outcomes.append(.failure(error))
            }
        }
        let hasWrites = draft?.hasWrites ?? false
        guard hasWrites || draft?.isOfOneMoment ?? true else { return .exceeded("the keys have changed meanwhile") }
        // One entry could not delete that many expired keys beside the effects.
        let isComplete = draft?.hasMoreExpiries != true
        return .drafted(
            ScriptAttempt.Draft(
                outcomes: outcomes, writers: writers, now: draft?.now ?? 0, scripts: scripts,
                transaction: hasWrites && isComplete ? draft?.effects : draft?.expiries,
                hasWrites: hasWrites && isComplete, hasReads: draft?.hasReads ?? false,
                hasJudgedTime: draft?.hasJudgedTime ?? false, isComplete: isComplete, grant: grant))
    }

    /// Nil if the attempt has ended.
    private func run(_ job: ScriptJob) -> KeyspaceAnswer.Outcome? {
        if !job.steps.isEmpty {
            let whole = KeyTransaction(if: job.comparisons, then: job.steps)
            if let refusal = store.refusal(of: .transaction(whole)) { return refusal.outcome }
        }
        if !job.comparisons.isEmpty {
            guard let outcome = run(KeyTransaction(if: job.comparisons, then: [])) else { return nil }
            guard case .transaction(true, _) = outcome else { return outcome }
        }
        var (results, done): ([StepResult], Int) = ([], 0)
        for place in 0...job.scripts.count {
            let next = place < job.scripts.count ? job.scripts[place].step : job.steps.count
            if done < next {
                let steps = KeyTransaction(then: Array(job.steps[done..<next]))
                guard case .transaction(_, let own)? = run(steps), count(own.reduce(0) { $0 + $1.answerBytes }) else {
                    return nil
                }
                (results, done) = (results + own, next)
            }
            guard place < job.scripts.count else { break }
            guard let reply = run(job.scripts[place].call, of: job), count(reply.count) else { return nil }
            results.append(.bytes(reply))
        }
        return .transaction(succeeded: true, results: results)
    }

    /// Adds bytes of replies. Returns whether the replies so far and the draft are within their bounds.
    private func count(_ bytes: Int) -> Bool {
        replyBytes += bytes
        let total = replyBytes + (draft?.memoryBytes ?? 0)
        guard replyBytes <= allowance.bytes, total <= allowance.resultBytes else {
            end = outOfMemory
            return false
        }
        if total - (grant?.bytes ?? 0) > MemoryBudget.smallBytesMax {
            grant = grant ?? MemoryGrant(for: .scripts, in: engine.memory)
            grant?.resize(to: total)
        }
        return true
    }

    private func run(_ transaction: KeyTransaction) -> KeyspaceAnswer.Outcome? {
        onDraft { (draft) throws(KeyspaceError) in try draft.run(transaction) }
    }

    /// Nil if the attempt has ended.
    private func onDraft(_ run: (KeyDraft) throws(KeyspaceError) -> KeyspaceAnswer.Outcome) -> KeyspaceAnswer.Outcome? {
        if draft == nil {
            draft =
                stage == .inline
                ? store.draftInMemory(now: now, bytesMax: stage.bytes)
                : store.draft(now: now) { [unowned self] in isOverdue }
        }
        do throws(KeyspaceError) {
            if let outcome = try draft.map(run) { return count(0) ? outcome : nil }
            end = stage == .inline ? .exceeded("the keys are not in memory") : .unprepared
        } catch {
            switch error {
            case .refused(let refusal): end = .exceeded(refusal.description)
            case .storage(let failure): end = stage == .inline || isOverdue ? overdue : .failed(.storage("\(failure)"))
            }
        }
        return nil
    }

    private var isOverdue: Bool { isKilled || timer.check() != .inTime }

    /// Only a long script can be killed; the others end sooner by themselves.
    private var isKilled: Bool { stage == .long && engine.kills != kills }

    private var overdue: ScriptAttempt {
        guard !isKilled else { return .exceeded("Script killed by user with SCRIPT KILL; it wrote nothing") }
        guard timer.check() != .starved else {
            return .failed(.unavailable("this node is too busy for a long script; it wrote nothing; try again"))
        }
        return .exceeded(
            "the script ran longer than \(stage.nanoseconds / 1_000_000) ms and was ended; it wrote nothing")
    }

    private var outOfMemory: ScriptAttempt {
        let advice = allowance.bytes < stage.bytes ? ". Split it, or raise the node's --memory" : ""
        return .exceeded(
            "the script needs more than \(allowance.bytes) bytes of memory and was ended; it wrote nothing" + advice)
    }

    // MARK: one script

    /// Returns the encoded reply; nil if the attempt has ended.
    private func run(_ call: ScriptCall, of job: ScriptJob) -> [UInt8]? {
        guard count(stage == .inline ? call.byteCount : 0) else { return nil }
        let (script, isKnown): (Script, Bool)
        switch call.source {
        case .control(let control): return (control.perform(on: &scripts) ?? .mismatch).bytes
        case .digest(let digest):
            guard let known = scripts.script(of: digest) else { return RESPReply.noScript.bytes }
            (script, isKnown) = (known, true)
        case .text(let text):
            let cached = scripts.script(withText: text)
            let digest = cached?.digest ?? Script.digest(of: text)
            do throws(Script.Malformed) {
                let known = cached ?? scripts.script(of: digest)
                script = if let known { known } else { try Script(text, digest: digest) }
                isKnown = known != nil
            } catch {
                return RESPReply.error("ERR " + error.message).bytes
            }
        }
        guard call.mode != .onlyReads || script.writes != true else {
            return RESPReply.error("ERR Can not execute a script with write flag using *_ro command.").bytes
        }
        (caller, database, mayWrite) = (job.caller, call.database, call.mode == .writes && script.writes != false)
        time = nil
        let ended = engine.withInterpreter {
            $0.run(script, call, version: job.version, bytesMax: allowance.bytes, deadline: timer.deadline, host: self)
        }
        switch ended ?? .outOfMemory {
        case .malformed(let reply): return reply
        case .replied(let reply):
            if !isKnown { scripts.insert(script) }
            return call.mode == .onlyLoads ? RESPReply.bulk(script.digest).bytes : reply
        case .outOfMemory: end = outOfMemory
        case .outOfTime, .byHost: break
        }
        return nil
    }
}

extension ScriptRun: ScriptHost {
    /// The interpreter watches the deadline itself, which is all that the earlier stages have.
    var isCancelled: Bool { stage == .long && isOverdue }

    func perform(_ command: RESPParser) -> RESPReply? {
        guard let row = command.withArgument(0, RESPCommand.row).map({ RESPCommand.all[$0] }) else {
            let reason = RESPUnknownCommand.reason(for: command.text(0))
            return .error("ERR Unknown command called from script" + (reason.map { ": " + $0 } ?? ""))
        }
        guard row.takes(argumentCount: command.argumentCount) else {
            return .error("ERR Wrong number of args calling command from script")
        }
        if row.writes { writers[writers.count - 1] = true }
        let request = row.request(command)
        if case .refusal(let reply) = request, !row.isBarredFromScripts { return reply }
        if case .client(.select(let other)) = request {
            database = other
            return .ok
        }
        // Borrowed steps need no plan, unless they may be refused.
        if database == .zero, !caller.isChecked, mayWrite || !row.writes, let described = request.steps,
            let reply = described.lend(from: command, { $0.isValid ? .some(perform($0, described.shape)) : nil })
        {
            return reply
        }
        guard !row.isBarredFromScripts, let plan = plan(request, command) else {
            return .error("ERR This Valkey command is not allowed from script")
        }
        let transaction = KeyTransaction(then: plan.steps)
        do throws(AccessRefusal) {
            if plan.needsStore { _ = try caller.permitted(.transaction(transaction)) }
        } catch {
            return RESPReply(error)
        }
        guard mayWrite || !row.writes else {
            return .error("ERR Write commands are not allowed from read-only scripts.")
        }
        guard plan.needsStore else {
            guard row.name == "time" else { return plan.reply(RESPPlan.Outcome()) }
            time = time ?? plan.reply(RESPPlan.Outcome())
            return time
        }
        if let refusal = store.refusal(of: .transaction(transaction)) { return RESPReply(refusal, by: plan.reply) }
        guard let outcome = run(transaction), let draft else { return nil }
        return RESPReply(KeyspaceAnswer(revision: 0, now: draft.now, outcome: outcome), by: plan.reply)
    }

    private func perform(_ steps: KeySteps, _ shape: RESPShape) -> RESPReply? {
        let outcome = onDraft { (draft) throws(KeyspaceError) in try draft.run(steps) }
        return outcome.map { RESPReply(KeyspaceAnswer(revision: 0, now: 0, outcome: $0), by: shape.reply) }
    }

    func permission(for command: RESPParser) -> RESPReply {
        guard let row = command.withArgument(0, RESPCommand.row).map({ RESPCommand.all[$0] }) else {
            return .error("ERR Invalid command passed to server.acl_check_cmd()")
        }
        let steps = plan(row.request(command), command)?.steps ?? []
        return .integer(caller.allows(KeyTransaction(then: steps)) ? 1 : 0)
    }

    private func plan(_ request: RESPRequest, _ command: RESPParser) -> RESPPlan? {
        guard case .scan(let scan) = request else { return request.asPlan(command, in: database) }
        return scan.plan(engine.cursors).inside(database)
    }
}
