// The closed loop over RESP: each client has one connection and starts its next operation when the reply arrives. One
// thread serves many clients. Latencies are service times; they exclude queueing under a given load. With a pace, the
// same clients form an open loop: operations become due on a schedule, and the first free client runs the oldest one.
import Base
package import LabKit

/// What the clients of a closed loop do. A value owned by one thread.
package protocol ClosedLoopWorkload: Sendable {
    /// The largest request in bytes.
    var requestBytesMax: Int { get }
    /// Payload bytes of one completed operation.
    var payloadBytes: Int { get }
    /// True when the workload can take no more unknown outcomes: the loop stops.
    var mustStop: Bool { get }
    /// True when there is nothing left to begin; the loop ends before its window when all clients are done.
    var isExhausted: Bool { get }

    /// Chooses the client's next operation.
    mutating func begin(_ client: Int)
    /// Writes the client's current operation; called again when it is retried.
    func compose(_ client: Int, into buffer: UnsafeMutableRawBufferPointer) -> Int
    /// Handles the reply to the current request. Returns false if the reply does not fit the request.
    mutating func complete(_ client: Int, _ reply: RESPReply) -> Bool
    /// Whether the current operation goes on with another request, after a good answer to the one before.
    func continues(_ client: Int) -> Bool
    /// The current operation ended without success.
    /// - Parameter mayBeApplied: its outcome is not known.
    mutating func abandon(_ client: Int, mayBeApplied: Bool)
}

extension ClosedLoopWorkload {
    package func continues(_ client: Int) -> Bool { false }
}

/// When operations of an open loop are due.
package struct Pace: Sendable {
    package var arrivals: Arrivals
    /// Operations per second of one thread.
    var perSecond: Double

    package init(arrivals: Arrivals, perSecond: Double) {
        self.arrivals = arrivals
        self.perSecond = perSecond
    }
}

package struct ClosedLoopPlan: Sendable {
    /// Client `c` talks to endpoint `c mod count`, and moves on when that one fails.
    package var endpoints: [SocketAddress]
    /// Numbers of this thread's clients.
    package var clients: Range<Int>
    package var warmupSeconds: Double
    package var windowSeconds: Double
    /// An operation is given up after this long. Its outcome is unknown if a request is still unanswered.
    package var giveUpSeconds: Double
    /// Whether an interruption (Ctrl-C) ends the loop.
    package var endsWhenInterrupted: Bool
    /// Nil when each client goes on as soon as it has its answer.
    package var pace: Pace?
    /// The clock and the sockets.
    package var host: any LoopHost = SystemHost()

    package init(
        endpoints: [SocketAddress], clients: Range<Int>, warmupSeconds: Double, windowSeconds: Double,
        giveUpSeconds: Double = 10.0, endsWhenInterrupted: Bool = true, pace: Pace? = nil
    ) {
        self.endpoints = endpoints
        self.clients = clients
        self.warmupSeconds = warmupSeconds
        self.windowSeconds = windowSeconds
        self.giveUpSeconds = giveUpSeconds
        self.endsWhenInterrupted = endsWhenInterrupted
        self.pace = pace
    }
}

/// What one thread of a closed loop measured.
package struct ClosedLoopOutcome<Workload: ClosedLoopWorkload>: Sendable {
    package var workload: Workload
    /// `ok` counts completions inside the window; errors and unknowns count whenever they happened.
    package var counts = OperationCounts()
    /// Of the operations that completed inside the window or after it.
    package var service = LatencyHistogram()
    /// The first error message.
    package var firstError: String?
    /// Open loop only: the successful operations with their due times, including the warm-up.
    package var done: [Acknowledgement] = []
    package var failed: [Acknowledgement] = []
    /// The delay from an operation's due time until an idle client started it.
    package var lateness = LatencyHistogram()
    /// The measured part, in nanoseconds of the host's clock.
    package var window: Range<UInt64> = 0..<0
}

/// Runs the clients of one thread.
package struct ClosedLoop<Workload: ClosedLoopWorkload>: ~Copyable {
    private struct Client {
        var endpoint: Int
        /// When the current operation was first sent or tried; 0 when there is none.
        var begun: UInt64 = 0
        /// Open loop only: the due time of the client's current or next operation; 0 if there is none.
        var due: UInt64 = 0
        /// The current request was handed to this connection, so it may have reached the server.
        var isSent = false
        /// When to connect or send again; 0 when not waiting.
        var resumeAt: UInt64 = 0
    }

    private static var retryPauseNanoseconds: UInt64 { 5_000_000 }
    private static var tickNanoseconds: UInt64 { 50_000_000 }

    private let plan: ClosedLoopPlan
    private let live: LiveCounters
    private var outcome: ClosedLoopOutcome<Workload>
    private var clients: [Client]
    private let connections: ConnectionSet
    private var windowStart: UInt64 = 0
    private var windowEnd: UInt64 = 0
    /// Nil in a closed loop.
    private var schedule: ArrivalSchedule?
    /// Operations in flight, plus those that a client has reserved until they are due.
    private var outstanding = 0
    private var unshown = OperationCounts()

    /// Runs `workload` to its end on the calling thread.
    package static func run(
        _ plan: ClosedLoopPlan, _ workload: Workload, live: LiveCounters
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        var loop = try ClosedLoop(plan, workload, live: live)
        try loop.run()
        return loop.outcome
    }

    private init(_ plan: ClosedLoopPlan, _ workload: Workload, live: LiveCounters) throws(LoadGenError) {
        precondition(!plan.endpoints.isEmpty, "a load needs somewhere to go")
        self.plan = plan
        self.live = live
        outcome = ClosedLoopOutcome(workload: workload)
        clients = plan.clients.map { Client(endpoint: $0 % plan.endpoints.count) }
        connections = ConnectionSet(
            plan.clients.map { _ in Connection(requestBytesMax: workload.requestBytesMax) }, host: plan.host)
    }

    private mutating func run() throws(LoadGenError) {
        let start = plan.host.now()
        windowStart = start + UInt64(plan.warmupSeconds * 1e9)
        windowEnd = windowStart + UInt64(plan.windowSeconds * 1e9)
        let drainEnd = windowEnd + UInt64(plan.giveUpSeconds * 1e9)
        outcome.window = windowStart..<windowEnd
        schedule = plan.pace.map { ArrivalSchedule($0.arrivals, perSecond: $0.perSecond, start: start) }
        for slot in clients.indices {
            connect(slot, at: start)
        }
        var nextTick = start
        while true {
            let now = plan.host.now()
            if now >= nextTick {
                nextTick = now + ClosedLoop.tickNanoseconds
                tick(now)
                if plan.endsWhenInterrupted { try Interruption.check() }
                if outcome.workload.mustStop {
                    throw LoadGenError.cluster("too many writes ended without an answer; the run stops")
                }
            }
            if now >= windowEnd, (outstanding == 0 && !hasArrivals) || now >= drainEnd { break }
            if outstanding == 0, outcome.workload.isExhausted { break }
            let wake = resume(now)
            step(until: min(nextTick, wake))
            // Charts have intervals of a tick or two, so successes can't wait for the next tick.
            live.add(ok: unshown.ok)
            unshown.ok = 0
        }
        let end = plan.host.now()
        for slot in clients.indices {
            if clients[slot].begun > 0 {
                giveUp(slot)
            } else if clients[slot].due > 0 {
                neverBegan(clients[slot].due, end)
            }
        }
        while hasArrivals, let due = schedule?.due {
            schedule?.advance()
            neverBegan(due, end)
        }
        publish()
    }

    /// Handles the sockets that are ready.
    private mutating func step(until deadline: UInt64) {
        guard connections.wait(until: deadline) else { return }
        let now = plan.host.now()
        for slot in clients.indices where connections.isReady(slot) {
            handle(slot, now)
        }
    }

    private mutating func handle(_ slot: Int, _ now: UInt64) {
        switch connections.handle(slot) {
        case .nothing:
            return
        case .opened:
            start(slot, now)
        case .received(let isAlive):
            if takeReplies(slot, now), !isAlive { fail(slot, now) }
        case .broken(let refusal):
            if let refusal { note(refusal) }
            fail(slot, now)
        }
    }

    /// False when the connection was given up meanwhile.
    private mutating func takeReplies(_ slot: Int, _ now: UInt64) -> Bool {
        let connection = connections[slot]
        while true {
            switch connection.nextReply() {
            case .incomplete:
                return true
            case .malformed(let what):
                note("the server sent \(what)")
                fail(slot, now)
                return false
            case .reply(let reply):
                guard clients[slot].isSent else {
                    note("the server answered twice")
                    fail(slot, now)
                    return false
                }
                answer(slot, reply, now)
                connection.consume(reply)
                guard connection.state == .open else { return false }
                if clients[slot].resumeAt == 0, !clients[slot].isSent { start(slot, now) }
                guard connection.state == .open else { return false }
            }
        }
    }

    private mutating func answer(_ slot: Int, _ reply: RESPReply, _ now: UInt64) {
        clients[slot].isSent = false
        switch reply.kind {
        case .tryAgain:
            outcome.counts.retries += 1
            unshown.retries += 1
            clients[slot].resumeAt = now + ClosedLoop.retryPauseNanoseconds
        case .unknown:
            end(slot, mayBeApplied: true)
        case .error:
            note(String(decoding: reply.payload, as: UTF8.self))
            end(slot, mayBeApplied: false)
        case .status, .bulk, .null, .integer:
            guard outcome.workload.complete(plan.clients.lowerBound + slot, reply) else {
                note("the server sent a reply of another kind than the request asks for")
                end(slot, mayBeApplied: true)
                return
            }
            guard !outcome.workload.continues(plan.clients.lowerBound + slot) else { return }
            succeed(slot, now)
        }
    }

    private mutating func succeed(_ slot: Int, _ now: UInt64) {
        let begun = clients[slot].begun
        clients[slot].begun = 0
        outstanding -= 1
        let latency = now > begun ? now - begun : 0
        let due = clients[slot].due
        clients[slot].due = 0
        if due > 0 { outcome.done.append(Acknowledgement(due: due, completed: now)) }
        live.record(due > 0 ? now - min(due, now) : latency)
        if outcome.service.record(from: begun, to: now, in: windowStart..<windowEnd) { outcome.counts.ok += 1 }
        unshown.ok += 1
    }

    /// Begins the client's next operation, or resends the current one, on its open connection.
    private mutating func start(_ slot: Int, _ now: UInt64) {
        let client = plan.clients.lowerBound + slot
        clients[slot].resumeAt = 0
        if clients[slot].begun == 0 {
            guard !outcome.workload.isExhausted, mayBegin(slot, now) else { return }
            outcome.workload.begin(client)
            clients[slot].begun = plan.host.now()
        }
        clients[slot].isSent = true
        connections[slot].compose { outcome.workload.compose(client, into: $0) }
        if !connections.send(slot) { fail(slot, now) }
    }

    /// Whether the client begins an operation now. In an open loop, it reserves the next one and waits until it is due.
    private mutating func mayBegin(_ slot: Int, _ now: UInt64) -> Bool {
        guard schedule != nil else {
            if now < windowEnd { outstanding += 1 }
            return now < windowEnd
        }
        let wasIdle = clients[slot].due > 0
        if !wasIdle {
            guard let due = nextArrival(now) else { return false }
            clients[slot].due = due
            outstanding += 1
        }
        let due = clients[slot].due
        guard due <= now else {
            clients[slot].resumeAt = due
            return false
        }
        if wasIdle { outcome.lateness.record(now - due) }
        return true
    }

    private var hasArrivals: Bool { schedule.map { $0.due < windowEnd } ?? false }

    /// Returns the next due time. Operations that waited longer than `giveUpSeconds` for a client count as failed.
    private mutating func nextArrival(_ now: UInt64) -> UInt64? {
        let limit = UInt64(plan.giveUpSeconds * 1e9)
        while hasArrivals, let due = schedule?.due {
            schedule?.advance()
            if now <= due + limit { return due }
            neverBegan(due, now)
        }
        return nil
    }

    private mutating func neverBegan(_ due: UInt64, _ now: UInt64) {
        outcome.failed.append(Acknowledgement(due: due, completed: max(due, now)))
        outcome.counts.error += 1
        unshown.error += 1
        note("no client was free for what was due")
    }

    /// Handles a broken connection. An unsent operation moves to the next endpoint; a sent one counts as unknown.
    private mutating func fail(_ slot: Int, _ now: UInt64) {
        connections.close(slot)
        if clients[slot].begun > 0, clients[slot].isSent {
            end(slot, mayBeApplied: true)
        }
        clients[slot].isSent = false
        clients[slot].endpoint = (clients[slot].endpoint + 1) % plan.endpoints.count
        clients[slot].resumeAt = now + ClosedLoop.retryPauseNanoseconds
    }

    private mutating func connect(_ slot: Int, at now: UInt64) {
        clients[slot].resumeAt = 0
        if !connections.connect(slot, to: plan.endpoints[clients[slot].endpoint]) { fail(slot, now) }
    }

    private mutating func end(_ slot: Int, mayBeApplied: Bool) {
        outcome.workload.abandon(plan.clients.lowerBound + slot, mayBeApplied: mayBeApplied)
        clients[slot].begun = 0
        outstanding -= 1
        let due = clients[slot].due
        clients[slot].due = 0
        if due > 0 { outcome.failed.append(Acknowledgement(due: due, completed: max(due, plan.host.now()))) }
        if mayBeApplied {
            outcome.counts.unknown += 1
            unshown.unknown += 1
        } else {
            outcome.counts.error += 1
            unshown.error += 1
        }
    }

    private mutating func giveUp(_ slot: Int) {
        let mayBeApplied = clients[slot].isSent
        connections.close(slot)
        clients[slot].isSent = false
        end(slot, mayBeApplied: mayBeApplied)
        let seconds = plan.giveUpSeconds
        note("no answer within \(NumberText.fixed(seconds, 0)) s")
    }

    /// Reconnects or restarts the clients whose pause is over.
    /// - Returns: when to look again.
    private mutating func resume(_ now: UInt64) -> UInt64 {
        var wake = UInt64.max
        for slot in clients.indices {
            let due = clients[slot].resumeAt
            guard due > 0 else { continue }
            if due > now {
                wake = min(wake, due)
            } else if now < windowEnd || clients[slot].begun > 0 || clients[slot].due > 0 || hasArrivals {
                connections[slot].state == .open ? start(slot, now) : connect(slot, at: now)
            } else {
                clients[slot].resumeAt = 0
            }
        }
        return wake
    }

    private mutating func tick(_ now: UInt64) {
        let limit = UInt64(plan.giveUpSeconds * 1e9)
        for slot in clients.indices where clients[slot].begun > 0 && now - clients[slot].begun > limit {
            giveUp(slot)
            clients[slot].resumeAt = now
        }
        publish()
    }

    private mutating func publish() {
        live.add(
            ok: unshown.ok, error: unshown.error, unknown: unshown.unknown, retries: unshown.retries)
        live.show(outcome.service)
        unshown = OperationCounts()
    }

    private mutating func note(_ error: @autoclosure () -> String) {
        if outcome.firstError == nil { outcome.firstError = error() }
    }
}
