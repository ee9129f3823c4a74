// Takes some scripts from their first attempt to their answers, on their event loop. Decision 28 has the reasons.
//
//   an attempt that writes       proposes its effects; after a conflict it is repeated, later with a reservation
//   an attempt that only reads   is the answer, if a read was confirmed before it
//   an attempt over its limits   is repeated at the next stage, or with fewer scripts at a time
//   a mixed batch                is split instead of repeated
import Base
import Cluster
import FrontEndKit
import KeyValue

final class ScriptBatch {
    /// How long a script may wait for earlier scripts on its keys, and again how long its attempts and its waits for a
    /// thread may take. Then it gets `LOADING` and has written nothing.
    static let timeout: UInt64 = UInt64(RESPLimits.answerMillisecondsMax) * 1_000_000

    private let scheduler: ScriptScheduler
    /// The groups of scripts that have no answer yet.
    private var groups: [ScriptGroup]
    /// The scheduler's queue that waits for this batch.
    private var queue: Int?
    /// How many more scripts may join. None may once it has begun.
    private var scriptsLeft: Int
    /// Some of its scripts may have no key in common.
    private(set) var isMixed: Bool
    /// Only the first script is attempted, because several together exceeded the stage's limits.
    private var isOneByOne: Bool = false
    /// The local store has every write that was answered before these scripts arrived.
    private var isConfirmed: Bool = false

    // The stage, the deadline and the conflicts of the scripts that are being attempted.
    private var stage: ScriptStage = .inline
    private var deadline: UInt64 = 0
    private var conflicts: Int = 0
    /// The leader's time, after it has disagreed with an attempt.
    private var now: Int64?
    private var reservation: UInt64?

    /// The request that is with the store, and its answer.
    private var asked: ((KeyAnswer) -> Void)?
    private var answer: KeyAnswer?

    init(_ groups: [ScriptGroup], queue: Int?, isMixed: Bool = false, of scheduler: ScriptScheduler) {
        (self.groups, self.queue, self.isMixed, self.scheduler) = (groups, queue, isMixed, scheduler)
        scriptsLeft = groups.reduce(ScriptLimits.batchMax) { $0 - $1.members.count }
    }

    /// Takes scripts that arrive before it begins, so that they share its write. Returns false if they have to wait.
    func take(_ group: ScriptGroup, mixing: Bool = false) -> Bool {
        guard scriptsLeft > 0, group.caller.user == groups[0].caller.user else { return false }
        guard !mixing || group.mayMix && groups[0].mayMix else { return false }
        scriptsLeft -= group.members.count
        groups.append(group)
        if mixing { isMixed = true }
        return true
    }

    /// Begins with the first scripts that have no answer.
    func begin() {
        scriptsLeft = 0
        (stage, conflicts, now, deadline) = (.inline, 0, nil, MonotonicClock.now() + Self.timeout)
        guard groups[0].caller.user != nil else {
            isConfirmed = isConfirmed || scheduler.requests.store?.confirmAtOnce(.linearizable) == true
            return attempt()
        }
        // Only the first caller's rights are checked again with the write.
        if groups.count > 1, !isConfirmed { confirm() } else { attempt() }
    }

    /// Answers scripts that have waited too long for earlier scripts on their keys.
    func giveUp() { finish(all: .failed(.unavailable("earlier scripts on this key took too long; try again"))) }

    // MARK: Attempts

    private var jobs: [ScriptJob] {
        isOneByOne ? [groups[0].members[0].job] : groups.flatMap { $0.members.lazy.map(\.job) }
    }

    private func attempt() {
        guard let store = scheduler.requests.store else { return finish(all: .failed(Self.notStarted)) }
        guard MonotonicClock.now() < deadline else { return finish(all: .failed(Self.outpaced)) }
        let (engine, jobs, stage, now, deadline) = (scheduler.engine, jobs, stage, now, deadline)
        let kills = engine.kills
        guard stage != .inline else {
            return proceed(after: ScriptRun(engine, store: store, stage: stage, now: now, kills: kills).attempt(jobs))
        }
        let done = scheduler.requests.callback { (attempt: ScriptAttempt) in self.proceed(after: attempt) }
        let run: @Sendable () -> ScriptAttempt = {
            guard MonotonicClock.now() < deadline else { return .failed(Self.crowded) }
            return ScriptRun(engine, store: store, stage: stage, now: now, kills: kills).attempt(jobs)
        }
        if !engine.offer(to: stage, run, done: done) { finish(all: .failed(Self.crowded)) }
    }

    private func proceed(after attempt: ScriptAttempt) {
        switch attempt {
        case .failed(let error): if !split() { finish(all: .failed(error)) }
        case .unprepared: confirm()
        case .exceeded(let reason):
            if split() { return }
            guard let next = stage.next else { return finish(all: Self.refusal(.tooLarge(reason))) }
            if next == .long {
                if narrow() { return }
                standAside()
            }
            stage = next
            // A long script that turns out to only read must not run twice.
            if next == .long, !isConfirmed { confirm() } else { self.attempt() }
        case .drafted(let draft):
            if draft.hasJudgedTime, now == nil { return learnTime() }
            guard isConfirmed || draft.hasWrites || !draft.hasReads else { return confirm() }
            guard let transaction = draft.transaction else { return finish(draft) }
            propose(transaction, of: draft)
        }
    }

    /// Ends a mixed batch that has written nothing, so that the trouble of one script does not reach those on other
    /// keys. Returns false if this batch has to go on. That holds too once the scripts have used half their time.
    private func split() -> Bool {
        guard exchange(&isMixed, with: false), MonotonicClock.now() < groups[0].begun + Self.timeout / 2,
            let queue = queue.take()
        else { return false }
        scheduler.split(queue, of: groups)
        return true
    }

    /// Goes on with fewer scripts at a time, or returns false if there is only one.
    private func narrow() -> Bool {
        guard !isOneByOne, groups.count > 1 || groups[0].members.count > 1 else { return false }
        standAside()
        isOneByOne = groups.count == 1
        for group in groups.dropFirst() { scheduler.start(ScriptBatch([group], queue: nil, of: scheduler)) }
        groups.removeLast(groups.count - 1)
        scheduler.start(self)
        return true
    }

    /// Lets nobody wait for this batch any longer.
    private func standAside() {
        if let queue = queue.take() { scheduler.release(queue) }
        guard let number = reservation.take() else { return }
        var end = KeyTransaction(then: [])
        end.reservation = .end(number)
        // Another batch takes its answer, because this one goes on.
        ScriptBatch(groups, queue: nil, of: scheduler).ask(end) { _ in }
    }

    // MARK: The store

    /// Makes a linearizable read of no key. It also brings the node's users up to date, and begins revisions.
    private func confirm() {
        ask(KeyTransaction(then: [])) { [self] answer in
            guard case .keyspace = answer else { return finish(all: answer) }
            isConfirmed = true
            attempt()
        }
    }

    private func propose(_ effects: KeyTransaction, of draft: ScriptAttempt.Draft) {
        // A refused transaction would not end the reservation.
        let isRefused = reservation != nil && scheduler.requests.store?.refusal(of: .transaction(effects)) != nil
        var transaction = effects
        transaction.reservation = isRefused ? nil : reservation.take().map { .end($0) }
        ask(transaction) { [self] answer in
            if case .failed(.unavailable, _) = answer, split() { return }
            if case .failed(let error, let id) = answer {
                return finish { draft.writers[$0] ? answer : .failed(error.ofRead, id: id) }
            }
            guard case .keyspace(let found) = answer else { return finish(all: answer) }
            guard case .transaction(let succeeded, _) = found.outcome else {
                if !split(), !narrow() { finish(all: answer) }
                return
            }
            if succeeded, draft.isComplete { return finish(draft) }
            if split() { return }
            now = found.now
            conflicts += draft.hasWrites ? 1 : 0
            let reserves = conflicts >= ScriptLimits.conflictsBeforeReservation && stage != .long
            if reserves { reserve() } else { attempt() }
        }
    }

    /// The answer comes once this node has applied all earlier writes, and the leader proposes no later one.
    private func reserve() {
        let number = UInt64.random(in: 0...UInt64.max)
        reservation = number
        attempt(after: .begin(number))
    }

    /// The end of a reservation that nobody has goes through the log and changes nothing.
    private func learnTime() {
        // A long script may have passed the deadline while it waited for a processor. It learns the time only once.
        if stage == .long { deadline = MonotonicClock.now() + Self.timeout }
        attempt(after: .end(UInt64.random(in: 0...UInt64.max)))
    }

    /// Attempts again with the leader's time.
    private func attempt(after step: Reservation) {
        var transaction = KeyTransaction(then: [])
        transaction.reservation = step
        ask(transaction) { [self] answer in
            switch answer {
            case .keyspace(let found):
                now = found.now
                attempt()
            // Whether or not that request was applied, the scripts have written nothing.
            case .failed(.unknown(let why), _): finish(all: .failed(.unavailable(why)))
            default: finish(all: answer)
            }
        }
    }

    private func ask(_ transaction: KeyTransaction, then body: @escaping (KeyAnswer) -> Void) {
        asked = body
        var request = KeyTicket(from: self, tag: 0, caller: groups[0].caller, counting: .paid, receivedBytes: 0)
        request.timeout = Self.timeout
        scheduler.requests.submit(
            .keyspace(.transaction(transaction), session: nil, consistency: .linearizable), request)
        sendAnswers()
    }

    // MARK: Answers

    private func finish(_ draft: ScriptAttempt.Draft) {
        draft.scripts.commit()
        finish { place in
            switch draft.outcomes[place] {
            case .success(let outcome): .keyspace(KeyspaceAnswer(revision: 0, now: draft.now, outcome: outcome))
            case .failure(let refusal): .refused(refusal)
            }
        }
    }

    private func finish(all answer: KeyAnswer) { finish { _ in answer } }

    /// Answers the scripts that were attempted, and goes on with the others.
    private func finish(_ answerOf: (_ place: Int) -> KeyAnswer) {
        standAside()
        let (metrics, end) = (scheduler.metrics, MonotonicClock.now())
        var place = 0
        for group in groups {
            for member in group.members.prefix(isOneByOne ? 1 : .max) {
                let answer = answerOf(place)
                let sent = group.client.accept(answer, to: member.tag)
                metrics.record(since: group.begun, RequestOutcome(answer), now: end)
                metrics.recordSpan(since: group.begun, RequestOutcome(answer), now: end)
                metrics.count(received: member.receivedBytes, sent: sent)
                member.job.caller.count(bytes: sent)
                place += 1
            }
            group.client.sendAnswers()
        }
        guard isOneByOne, groups[0].members.count > 1 else { return }
        groups[0].members.removeFirst()
        // The next script must see this one's writes.
        isConfirmed = false
        scheduler.start(self)
    }

    private static func refusal(_ refusal: KeyspaceRefusal) -> KeyAnswer {
        .keyspace(KeyspaceAnswer(revision: 0, now: 0, outcome: .refused(refusal)))
    }

    private static let notStarted: RequestError = .unavailable("this node has not started yet; try again")
    private static let crowded: RequestError = .unavailable("too many long scripts wait on this node; try again")
    private static let outpaced: RequestError = .unavailable(
        "the script's keys changed during every attempt, so it wrote nothing; try again, or make it shorter")
}

extension ScriptBatch: KeyClient {
    func capacity(for tag: UInt64) -> AnswerCapacity { .free }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        self.answer = answer
        return 0
    }

    func sendAnswers() {
        if let answer = answer.take() { asked.take()?(answer) }
    }
}

extension RequestOutcome {
    fileprivate init(_ answer: KeyAnswer) {
        switch answer {
        case .failed(let error, _): self.init(error)
        case .refused: self = .rejected
        case .keyspace(let answer): self = if case .refused = answer.outcome { .rejected } else { .ok }
        case .number, .value: self = .ok
        }
    }
}
