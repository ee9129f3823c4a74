// The one load loop: a schedule (`LoopPlan`), operations (`LoopWorkload`) and a protocol (`Wire`) on one thread.
//
// In a closed loop, each client begins its next operation when the last has ended. In an open loop, operations become
// due on a schedule, and the first free client runs the oldest one. A request that certainly was not done is sent
// again; one with an unknown outcome only if the workload allows it. All attempts belong to the one operation.
import LabKit

/// The state of one client. It is not nested in `LoadLoop`, because a type inside a generic type needs a look-up of its
/// metadata at each use.
private struct LoopClient {
    /// When its operation was due; in a closed loop, when it began. 0 without an operation.
    var due: UInt64 = 0
    var begun: UInt64 = 0
    /// When the request in flight was sent; 0 without one.
    var sentAt: UInt64 = 0
    var resumeAt: UInt64 = 0
    var attempts: Int = 0
    var kind: Int = 0
    /// An attempt may have been applied.
    var isInDoubt: Bool = false
    /// What its requests have taken from the plan's budget.
    var charged: Int = 0
}

package struct LoadLoop<Workload: LoopWorkload>: ~Copyable {
    private static var tickNanoseconds: UInt64 { 20_000_000 }
    /// The pause before the first retry. It doubles with each further attempt, at most four times.
    private static var firstPauseNanoseconds: UInt64 { 2_000_000 }

    private let plan: LoopPlan
    private let wire: any Wire
    private let live: LiveCounters
    private let giveUp: UInt64
    private let weight: Int
    /// The workload says when its operations are due.
    private let isRecorded: Bool
    /// Unsafe: owned by `run`, and used only while a request is handed to the wire.
    private let scratch: UnsafeMutableRawBufferPointer
    private var workload: Workload
    private var result: LoopResult
    private var clients: [LoopClient]
    private var idle: [Int]
    /// Clients whose operation has a request to send.
    private var waiting: [Int] = []
    private var busy: Int = 0
    private var schedule: ArrivalSchedule?
    private var besideSchedule: ArrivalSchedule?
    /// No operation becomes due at or after this time.
    private var end: UInt64
    /// Whether a client and a connection were free before the next operation became due.
    private var isAhead: Bool = false
    private var lastProgress: UInt64
    /// The reason for the most recent retry.
    private var lastRefusal: String?
    private var unshown: UInt64 = 0
    /// This thread's part of the rate that `live` shows as offered.
    private var shownOffer: Double = 0

    /// Runs `workload` to its end on the calling thread. The caller closes the wire.
    /// - Parameter atEdge: called when the window begins, and when it ends.
    package static func run(
        _ plan: LoopPlan, _ workload: inout Workload, over wire: any Wire, live: LiveCounters = LiveCounters(),
        atEdge: () -> Void = {}
    ) throws(LoadGenError) -> LoopResult {
        let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: max(1, workload.scratchBytes), alignment: 16)
        defer { scratch.deallocate() }
        var loop = LoadLoop(plan, workload, wire, live, scratch)
        do {
            try loop.run(atEdge)
        } catch LoadGenError.interrupted
            where plan.onInterruption == .endWindow && wire.now() > loop.result.all.window.lowerBound
        {
            loop.result.endWindow(at: wire.now())
        } catch {
            workload = loop.workload
            throw error as? LoadGenError ?? .cluster("\(error)")
        }
        workload = loop.workload
        return loop.result
    }

    /// The same over new connections, which it closes.
    package static func run(
        _ plan: LoopPlan, _ workload: inout Workload, to route: Route, live: LiveCounters = LiveCounters()
    ) throws(LoadGenError) -> LoopResult {
        let wire = try route.open(clients: plan.clients, giveUpSeconds: plan.giveUpSeconds)
        defer { wire.close() }
        return try run(plan, &workload, over: wire, live: live)
    }

    private init(
        _ plan: LoopPlan, _ workload: Workload, _ wire: any Wire, _ live: LiveCounters,
        _ scratch: UnsafeMutableRawBufferPointer
    ) {
        self.plan = plan
        self.workload = workload
        self.wire = wire
        self.live = live
        self.scratch = scratch
        giveUp = Self.nanoseconds(plan.giveUpSeconds)
        weight = workload.weight
        isRecorded = plan.pace?.arrivals == .recorded
        let now = wire.now()
        let start = now + Self.nanoseconds(plan.warmupSeconds)
        let window = start..<start + Self.nanoseconds(plan.windowSeconds)
        let tally = LoopTally(window: window, isPaced: plan.pace != nil, weight: workload.weight)
        result = LoopResult(
            all: plan.pace?.profile.map(tally.following) ?? tally,
            kinds: Array(repeating: tally, count: workload.kinds),
            beside: plan.besidePerSecond.map { _ in LoopTally(window: window, isPaced: false) },
            clientUse: ClientUse(clients: plan.clients))
        end = window.upperBound
        lastProgress = now
        clients = Array(repeating: LoopClient(), count: plan.clients + 1)
        idle = Array((0..<plan.clients).reversed())
        schedule = plan.pace.map { ArrivalSchedule($0, warmupSeconds: plan.warmupSeconds, start: now) }
        besideSchedule = plan.besidePerSecond.map { ArrivalSchedule(.uniform, perSecond: $0, start: now) }
    }

    /// An infinite time becomes thirty years, so that sums of times can't overflow.
    private static func nanoseconds(_ seconds: Double) -> UInt64 { UInt64(min(seconds, 1e9) * 1e9) }

    private mutating func run(_ atEdge: () -> Void) throws {
        let wire = wire
        var edges: ArraySlice<UInt64> = [result.all.window.lowerBound, result.all.window.upperBound]
        var nextTick: UInt64 = 0
        var now = wire.now()
        defer { live.changeOffer(from: shownOffer, to: 0) }
        while true {
            while let edge = edges.first, edge <= now {
                edges.removeFirst()
                atEdge()
            }
            if now >= nextTick {
                nextTick = now + Self.tickNanoseconds
                guard try tick(now) else { break }
            }
            if now < end, plan.control?.isStopping == true { end = now }
            guard now < end + giveUp else { break }
            let wake = min(try resume(now), try beginOperations(now))
            if busy == 0, !workload.awaitsEvents, workload.isExhausted || (now >= end && !hasArrivals) { break }
            try wire.exchange(until: min(wake, nextTick, now < end ? end : .max)) { try answer($0, $1, at: $2) }
            // Charts have intervals of a tick or two, so successes can't wait for the next tick.
            live.add(ok: unshown)
            unshown = 0
            now = wire.now()
        }
        for _ in edges { atEdge() }
        for client in clients.indices where clients[client].due > 0 { try abandon(client, at: now) }
        if !workload.isExhausted { try dropArrivals(before: end, at: now) }
        if let failure = workload.failure { throw failure }
        if end < result.all.window.upperBound, plan.windowSeconds.isFinite { result.endWindow(at: end) }
        result.unconnected = wire.unconnected
        result.ended = now
    }

    // MARK: requests

    private var hasArrivals: Bool { schedule.map { $0.due < end } ?? false }

    /// Sets the schedule's due time from a workload that has recorded arrival times.
    /// - Returns: whether the next operation has waited for another one.
    private mutating func followWorkload(_ now: UInt64) -> Bool {
        let arrival = workload.nextArrival(after: schedule?.elapsed(at: now) ?? 0)
        schedule?.follow(arrival?.nanoseconds)
        if arrival == nil { isAhead = false }
        return arrival?.wasHeld ?? false
    }

    /// - Returns: when the next operation is due, if the loop waits only for that time; otherwise `UInt64.max`.
    private mutating func beginOperations(_ now: UInt64) throws -> UInt64 {
        if let due = besideSchedule?.due, due <= now, now < end, clients[plan.clients].due == 0 {
            besideSchedule?.advance()
            try begin(plan.clients, due: nil)
        }
        while let client = idle.last, wire.hasCapacity, workload.isReady, !workload.isExhausted {
            let wasHeld = isRecorded && followWorkload(now)
            if busy == 0, !workload.awaitsEvents, schedule?.due ?? 0 > now { lastProgress = now }
            let due = schedule?.due
            guard due ?? now < end else { return .max }
            guard plan.budget?.admits() ?? true else { break }
            if let due {
                guard due <= now else {
                    isAhead = true
                    return due
                }
                guard now <= due + giveUp else {
                    try dropArrivals(before: now - giveUp, at: now)
                    continue
                }
                if isAhead, !wasHeld { result.all.record(lateness: now - due) }
                if due >= result.all.window.lowerBound { result.clientUse.begin(wasHeld: !isAhead && !wasHeld) }
                if !isRecorded { schedule?.advance() }
            }
            idle.removeLast()
            try begin(client, due: due)
        }
        isAhead = false
        return .max
    }

    private mutating func begin(_ client: Int, due: UInt64?) throws {
        let now = wire.now()
        clients[client] = LoopClient(due: due ?? now, begun: now, kind: workload.begin(client, due: due ?? now))
        busy += 1
        try send(client, now)
    }

    private mutating func send(_ client: Int, _ now: UInt64) throws {
        let isRetry = clients[client].attempts > 0
        if isRetry {
            result.all.countRetry()
            live.add(retries: 1)
        }
        clients[client].attempts += 1
        clients[client].sentAt = now
        let request = workload.request(client, in: scratch)
        if let budget = plan.budget, !isRetry { clients[client].charged += budget.charge(request) }
        try wire.send(request, of: client, isRetry: isRetry)
    }

    /// Sends the requests whose pause is over.
    /// - Returns: when the next pause ends.
    private mutating func resume(_ now: UInt64) throws -> UInt64 {
        var (wake, kept) = (UInt64.max, 0)
        for index in waiting.indices {
            let client = waiting[index]
            if clients[client].resumeAt > now {
                wake = min(wake, clients[client].resumeAt)
            } else if wire.hasCapacity {
                try send(client, now)
                continue
            }
            waiting[kept] = client
            kept += 1
        }
        if kept < waiting.count { waiting.removeLast(waiting.count - kept) }
        return wake
    }

    /// Counts the operations that were due before `limit` as failed.
    private mutating func dropArrivals(before limit: UInt64, at now: UInt64) throws(LoadGenError) {
        if isRecorded { _ = followWorkload(now) }
        while let due = schedule?.due, due < min(limit, end) {
            if plan.onInterruption != .ignore { try Interruption.check() }
            let count = isRecorded ? 1 : schedule?.skip(before: min(limit, end)) ?? 1
            for (kind, times) in zip(result.kinds.indices, workload.dropArrivals(count)) where times > 0 {
                result.kinds[kind].fail(from: due, at: now, mayBeApplied: false, times: times)
            }
            if isRecorded { _ = followWorkload(now) }
            result.all.fail(from: due, at: now, mayBeApplied: false, times: count)
            live.add(error: UInt64(count * weight))
            live.fail(from: due, at: now)
            note("never sent: no client was free when the operation was due")
        }
    }

    // MARK: answers

    private mutating func answer(_ client: Int, _ reply: Reply, at time: UInt64) throws {
        guard client < clients.count else {
            lastProgress = max(lastProgress, time)
            let window = result.all.window
            return try workload.observe(client - clients.count, reply, at: time, window: window)
        }
        guard clients[client].sentAt > 0 else { throw LoadGenError.cluster("the server answered twice") }
        clients[client].sentAt = 0
        switch reply {
        case .tryAgain(let reason):
            lastRefusal = reason
            retry(client, time)
        case .refused(let reason):
            note(reason)
            fail(client, at: time)
        case .unknown(let reason):
            doubt(client, reason, time)
        case .stored, .value, .missing, .values:
            lastProgress = max(lastProgress, time)
            switch try workload.complete(client, reply) {
            case .done: succeed(client, at: time, weight: weight, isHit: reply.isHit)
            case .weighing(0): release(client)
            case .weighing(let weight): succeed(client, at: time, weight: weight, isHit: nil)
            case .continues:
                (clients[client].attempts, clients[client].resumeAt, clients[client].isInDoubt) = (0, 0, false)
                waiting.append(client)
            case .mismatch:
                note("the server sent a reply of another kind than the request asks for")
                clients[client].isInDoubt = true
                fail(client, at: time)
            }
        }
    }

    private mutating func doubt(_ client: Int, _ reason: String, _ time: UInt64) {
        clients[client].isInDoubt = true
        guard workload.mayRepeat(client) else {
            note(reason)
            return fail(client, at: time)
        }
        lastRefusal = reason
        retry(client, time)
    }

    private mutating func retry(_ client: Int, _ time: UInt64) {
        clients[client].resumeAt = time + Self.firstPauseNanoseconds << UInt64(min(clients[client].attempts - 1, 4))
        waiting.append(client)
    }

    private mutating func succeed(_ client: Int, at time: UInt64, weight: Int, isHit: Bool?) {
        let (due, kind) = (clients[client].due, clients[client].kind)
        release(client)
        guard client < plan.clients else { return result.beside?.succeed(from: due, at: time) ?? () }
        result.all.succeed(from: due, at: time, weight: weight, isHit: isHit)
        if plan.pace != nil {
            let busy = time - min(clients[client].begun, time)
            result.clientUse.succeed(after: busy, isInWindow: result.all.window.contains(due))
        }
        if !result.kinds.isEmpty { result.kinds[kind].succeed(from: due, at: time, isHit: isHit) }
        plan.control?.append(Acknowledgement(due: due, completed: time))
        live.succeed(from: due, at: time)
        unshown += UInt64(weight)
    }

    private mutating func fail(_ client: Int, at time: UInt64) {
        let (due, kind, isUnknown) = (clients[client].due, clients[client].kind, clients[client].isInDoubt)
        workload.abandon(client, mayBeApplied: isUnknown)
        release(client)
        live.add(error: isUnknown ? 0 : UInt64(weight), unknown: isUnknown ? UInt64(weight) : 0)
        guard client < plan.clients else {
            return result.beside?.fail(from: due, at: time, mayBeApplied: isUnknown) ?? ()
        }
        live.fail(from: due, at: time)
        result.all.fail(from: due, at: time, mayBeApplied: isUnknown)
        if !result.kinds.isEmpty { result.kinds[kind].fail(from: due, at: time, mayBeApplied: isUnknown) }
    }

    private mutating func release(_ client: Int) {
        clients[client].due = 0
        plan.budget?.settle(clients[client].charged)
        busy -= 1
        if client < plan.clients { idle.append(client) }
    }

    // MARK: deadlines

    /// - Returns: false if the loop waits only for events, and they are overdue. The workload then reports them.
    private mutating func tick(_ now: UInt64) throws -> Bool {
        if plan.onInterruption != .ignore { try Interruption.check() }
        if let failure = workload.failure { throw failure }
        if let pace = plan.pace, !isRecorded {
            let offer = pace.perSecond(at: (Double(now) - Double(result.all.window.lowerBound)) / 1e9) * Double(weight)
            live.changeOffer(from: exchange(&shownOffer, with: offer), to: offer)
        }
        if now > lastProgress + Self.nanoseconds(plan.silenceSeconds) {
            if busy == 0, workload.awaitsEvents { return false }
            let cause = (result.firstError ?? lastRefusal ?? wire.problem).map { ": \($0)" } ?? ""
            throw LoadGenError.cluster(Self.silence(plan.silenceSeconds) + cause)
        }
        let attempt = Self.nanoseconds(plan.attemptSeconds)
        for client in clients.indices where clients[client].due > 0 {
            let state = clients[client]
            if now > (state.sentAt > 0 ? state.begun : state.due) + giveUp {
                try abandon(client, at: now)
            } else if state.sentAt > 0, now > state.sentAt + attempt {
                try wire.cancel(client)
                clients[client].sentAt = 0
                doubt(client, Self.silence(plan.attemptSeconds), now)
            }
        }
        if now > giveUp, !workload.isExhausted { try dropArrivals(before: now - giveUp, at: now) }
        if wire.unconnected > 0, now > result.all.window.lowerBound, let problem = wire.problem { note(problem) }
        return true
    }

    private mutating func abandon(_ client: Int, at now: UInt64) throws {
        if clients[client].sentAt > 0 {
            try wire.cancel(client)
            (clients[client].sentAt, clients[client].isInDoubt) = (0, true)
            note(Self.silence(plan.giveUpSeconds))
        } else {
            waiting.removeAll { $0 == client }
            note(lastRefusal ?? wire.problem ?? Self.silence(plan.giveUpSeconds))
        }
        fail(client, at: now)
    }

    private static func silence(_ seconds: Double) -> String { "no answer within \(NumberText.fixed(seconds, 0)) s" }

    private mutating func note(_ error: String) {
        if result.firstError == nil { result.firstError = error }
    }
}
