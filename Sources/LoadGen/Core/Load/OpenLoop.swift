// The open loop over RESP: writes start when they are due, whether earlier ones were answered or not, and their clock
// runs from that moment on. After TRYAGAIN, UNKNOWN or no answer, a write is retried on the next node until it is
// `giveUpSeconds` old; every attempt belongs to the one operation. Made for faults: each key is written once, so that a
// second attempt of a write that may have been applied changes nothing.
import Base
package import LabKit
import Synchronization

package struct OpenLoopPlan: Sendable {
    package var endpoints: [SocketAddress]
    /// Each connection carries one operation at a time.
    package var connectionsPerEndpoint: Int
    package var writesPerSecond: Double
    package var arrivals: Arrivals
    package var giveUpSeconds: Double
    /// A connection that does not answer for this long is closed and the write tried elsewhere.
    package var attemptSeconds: Double
    /// Keys that may be used, one for each write.
    package var keys: Range<UInt32>
    /// The clock and the sockets.
    package var host: any LoopHost = SystemHost()

    package init(
        endpoints: [SocketAddress], connectionsPerEndpoint: Int = OpenLoopPlan.connectionsPerEndpointDefault,
        writesPerSecond: Double, arrivals: Arrivals = .uniform, giveUpSeconds: Double = 10.0,
        attemptSeconds: Double = 2.0, keys: Range<UInt32>
    ) {
        self.endpoints = endpoints
        self.connectionsPerEndpoint = connectionsPerEndpoint
        self.writesPerSecond = writesPerSecond
        self.arrivals = arrivals
        self.giveUpSeconds = giveUpSeconds
        self.attemptSeconds = attemptSeconds
        self.keys = keys
    }

    package static let connectionsPerEndpointDefault = 32
}

/// When an operation was due and when it ended, in nanoseconds of the host's clock. Also used for failed operations.
package struct Acknowledgement: Hashable, Sendable {
    package var due: UInt64
    package var completed: UInt64

    package init(due: UInt64, completed: UInt64) {
        self.due = due
        self.completed = completed
    }
}

/// What the driver of an open loop shares with the thread that injects the faults.
package final class OpenLoopControl: Sendable {
    private let stopping = Atomic<Bool>(false)
    private let log = Mutex<[Acknowledgement]>([])
    private let failures = Mutex<[Acknowledgement]>([])

    package init() {}

    /// Lets the loop stop planning writes; it then drains what is under way.
    package func stop() {
        stopping.store(true, ordering: .relaxed)
    }

    package var isStopping: Bool { stopping.load(ordering: .relaxed) }

    package func append(_ acknowledgement: Acknowledgement) {
        log.withLock { $0.append(acknowledgement) }
    }

    /// A write that was given up or refused.
    func appendFailure(_ failure: Acknowledgement) {
        failures.withLock { $0.append(failure) }
    }

    /// Writes that ended without success, with the time at which they did.
    package var failed: [Acknowledgement] { failures.withLock { $0 } }

    /// Acknowledgements that completed at or after `time`, in order.
    package func acknowledgements(since time: UInt64) -> [Acknowledgement] {
        log.withLock { log in
            var first = log.count
            while first > 0, log[first - 1].completed >= time { first -= 1 }
            return Array(log[first...])
        }
    }
}

package struct OpenLoopOutcome: Sendable {
    package var ledger: KeyValueLedger
    package var counts = OperationCounts()
    package var response = LatencyHistogram()
    /// How late the generator itself began its writes.
    package var lateness = LatencyHistogram()
    package var firstError: String?
}

/// Runs on one thread.
struct OpenLoop: ~Copyable {
    private struct Operation {
        var key: UInt32
        var due: UInt64
        var endpoint: Int
        var attempts = 0
        /// An attempt was sent and not answered: it may have been applied.
        var isAmbiguous = false
        var notBefore: UInt64 = 0
    }

    /// A queue on an array whose beginning is cut off now and then.
    private struct Queue {
        private var operations: [Operation] = []
        private var head = 0

        var first: Operation? { head < operations.count ? operations[head] : nil }

        mutating func append(_ operation: Operation) { operations.append(operation) }

        mutating func removeFirst() {
            head += 1
            guard head >= 1024, head * 2 >= operations.count else { return }
            operations.removeFirst(head)
            head = 0
        }
    }

    private struct Link {
        var endpoint: Int
        var operation: Operation?
        var sentAt: UInt64 = 0
        var connectAt: UInt64 = 0
        /// Open, and listed in `idle`.
        var isIdle = false
    }

    private static var retryPauseNanosecondsMin: UInt64 { 2_000_000 }
    private static var retryPauseNanosecondsMax: UInt64 { 32_000_000 }
    private static var reconnectPauseNanoseconds: UInt64 { 20_000_000 }
    private static var tickNanoseconds: UInt64 { 20_000_000 }

    private let plan: OpenLoopPlan
    private let codec: KeyValueCodec
    private let control: OpenLoopControl
    private let live: LiveCounters
    private var outcome: OpenLoopOutcome
    private var links: [Link]
    private let connections: ConnectionSet
    /// Open connections without an operation, by endpoint.
    private var idle: [[Int]]
    /// Planned and never sent, in the order of their due times. Bounded by rate times give-up time.
    private var planned = Queue()
    /// To be sent again.
    private var retries: [Operation] = []
    private var underWay = 0
    private var nextKey: UInt32
    private var nextEndpoint = 0
    private var unshown = OperationCounts()

    static func run(
        _ plan: OpenLoopPlan, codec: KeyValueCodec, control: OpenLoopControl, live: LiveCounters
    ) throws(LoadGenError) -> OpenLoopOutcome {
        var loop = try OpenLoop(plan, codec: codec, control: control, live: live)
        try loop.run()
        return loop.outcome
    }

    private init(
        _ plan: OpenLoopPlan, codec: KeyValueCodec, control: OpenLoopControl, live: LiveCounters
    ) throws(LoadGenError) {
        precondition(!plan.endpoints.isEmpty && plan.writesPerSecond > 0, "a load needs somewhere to go and a rate")
        self.plan = plan
        self.codec = codec
        self.control = control
        self.live = live
        outcome = OpenLoopOutcome(ledger: KeyValueLedger(keys: plan.keys))
        nextKey = plan.keys.lowerBound
        let count = plan.endpoints.count * plan.connectionsPerEndpoint
        links = (0..<count).map { Link(endpoint: $0 % plan.endpoints.count) }
        idle = plan.endpoints.map { _ in [] }
        let requestBytes = KeyValueCodec.keyBytes + codec.valueBytes + RESPRequest.overheadBytes
        connections = ConnectionSet(
            (0..<count).map { _ in Connection(requestBytesMax: requestBytes, incomingBytes: 512) }, host: plan.host)
    }

    private mutating func run() throws(LoadGenError) {
        let start = plan.host.now()
        var schedule = ArrivalSchedule(plan.arrivals, perSecond: plan.writesPerSecond, start: start)
        for slot in links.indices { connect(slot, start) }
        var nextTick = start
        while true {
            let now = plan.host.now()
            let isStopping = control.isStopping || nextKey == plan.keys.upperBound
            if isStopping, planned.first == nil, retries.isEmpty, underWay == 0 { break }
            if now >= nextTick {
                nextTick = now + OpenLoop.tickNanoseconds
                tick(now)
                try Interruption.check()
            }
            while !isStopping, schedule.due <= now, nextKey < plan.keys.upperBound {
                plan(schedule.due, now)
                schedule.advance()
            }
            dispatch(now)
            let wake = retries.lazy.map(\.notBefore).filter { $0 > now }.min() ?? .max
            step(until: min(isStopping ? nextTick : min(schedule.due, nextTick), wake))
            // Charts have intervals of a tick or two, so successes can't wait for the next tick.
            live.add(ok: unshown.ok)
            unshown.ok = 0
        }
        publish()
    }

    private mutating func plan(_ due: UInt64, _ now: UInt64) {
        planned.append(Operation(key: nextKey, due: due, endpoint: nextEndpoint))
        outcome.lateness.record(now - due)
        nextKey += 1
        nextEndpoint = (nextEndpoint + 1) % plan.endpoints.count
    }

    /// Sends waiting writes while connections are free: first the retries that are due, then new writes, oldest first.
    private mutating func dispatch(_ now: UInt64) {
        if !retries.isEmpty {
            // `send` puts a write back when its connection turns out to be broken.
            let ready = retries
            retries.removeAll(keepingCapacity: true)
            for operation in ready {
                if operation.notBefore <= now, let slot = takeIdle(from: operation.endpoint) {
                    send(operation, slot, now)
                } else {
                    retries.append(operation)
                }
            }
        }
        while let operation = planned.first, let slot = takeIdle(from: operation.endpoint) {
            planned.removeFirst()
            send(operation, slot, now)
        }
    }

    /// A connection to `endpoint`, or to the next one that has any.
    private mutating func takeIdle(from endpoint: Int) -> Int? {
        for step in 0..<idle.count {
            if let slot = idle[(endpoint + step) % idle.count].popLast() {
                links[slot].isIdle = false
                return slot
            }
        }
        return nil
    }

    private mutating func release(_ slot: Int) {
        links[slot].isIdle = true
        idle[links[slot].endpoint].append(slot)
    }

    private mutating func send(_ operation: Operation, _ slot: Int, _ now: UInt64) {
        var operation = operation
        operation.attempts += 1
        if operation.attempts > 1 {
            outcome.counts.retries += 1
            unshown.retries += 1
        } else {
            let version = outcome.ledger.issue(operation.key)
            precondition(version == 1, "each key of an open loop is written once")
        }
        links[slot].operation = operation
        links[slot].sentAt = now
        underWay += 1
        let codec = codec
        connections[slot].compose { buffer in
            RESPRequest.set(
                into: buffer, keyCount: KeyValueCodec.keyBytes, valueCount: codec.valueBytes,
                key: { codec.writeKey(operation.key, into: $0) },
                value: { codec.writeValue(key: operation.key, version: 1, into: $0) })
        }
        if !connections.send(slot) { fail(slot, now) }
    }

    private mutating func step(until deadline: UInt64) {
        guard connections.wait(until: deadline) else { return }
        let now = plan.host.now()
        for slot in links.indices where connections.isReady(slot) {
            handle(slot, now)
        }
    }

    private mutating func handle(_ slot: Int, _ now: UInt64) {
        switch connections.handle(slot) {
        case .nothing:
            return
        case .opened:
            release(slot)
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
                answer(slot, reply, now)
                connection.consume(reply)
            }
        }
    }

    private mutating func answer(_ slot: Int, _ reply: RESPReply, _ now: UInt64) {
        // The server closes a connection after UNKNOWN. Ignore a reply that has no pending request.
        guard var operation = links[slot].operation else { return }
        links[slot].operation = nil
        underWay -= 1
        release(slot)
        switch reply.kind {
        case .status:
            outcome.ledger.acknowledge(operation.key, version: 1)
            outcome.counts.ok += 1
            unshown.ok += 1
            outcome.response.record(now > operation.due ? now - operation.due : 0)
            live.record(now > operation.due ? now - operation.due : 0)
            control.append(Acknowledgement(due: operation.due, completed: now))
        case .tryAgain:
            retry(operation, now)
        case .unknown:
            operation.isAmbiguous = true
            retry(operation, now)
        case .error, .bulk, .null, .integer:
            note(String(decoding: reply.payload, as: UTF8.self))
            end(operation, now)
        }
    }

    private mutating func retry(_ operation: Operation, _ now: UInt64) {
        var operation = operation
        let shift = UInt64(min(operation.attempts, 5) - 1)
        operation.notBefore =
            now
            + min(
                OpenLoop.retryPauseNanosecondsMin << shift, OpenLoop.retryPauseNanosecondsMax)
        operation.endpoint = (operation.endpoint + 1) % plan.endpoints.count
        retries.append(operation)
    }

    private mutating func fail(_ slot: Int, _ now: UInt64) {
        connections.close(slot)
        if links[slot].isIdle {
            links[slot].isIdle = false
            idle[links[slot].endpoint].removeAll { $0 == slot }
        }
        links[slot].connectAt = now + OpenLoop.reconnectPauseNanoseconds
        guard var operation = links[slot].operation else { return }
        links[slot].operation = nil
        underWay -= 1
        operation.isAmbiguous = true
        retry(operation, now)
    }

    private mutating func connect(_ slot: Int, _ now: UInt64) {
        links[slot].connectAt = 0
        if !connections.connect(slot, to: plan.endpoints[links[slot].endpoint]) { fail(slot, now) }
    }

    /// The write is over without success.
    private mutating func end(_ operation: Operation, _ now: UInt64) {
        control.appendFailure(Acknowledgement(due: operation.due, completed: now))
        if operation.isAmbiguous {
            outcome.ledger.markUnknown(operation.key, version: 1)
            outcome.counts.unknown += 1
            unshown.unknown += 1
        } else {
            outcome.counts.error += 1
            unshown.error += 1
        }
    }

    private mutating func tick(_ now: UInt64) {
        let attemptLimit = UInt64(plan.attemptSeconds * 1e9)
        for slot in links.indices {
            if links[slot].operation != nil, now - links[slot].sentAt > attemptLimit { fail(slot, now) }
            if links[slot].connectAt > 0, links[slot].connectAt <= now { connect(slot, now) }
        }
        let limit = UInt64(plan.giveUpSeconds * 1e9)
        while let operation = planned.first, now > operation.due + limit {
            planned.removeFirst()
            end(operation, now)
        }
        let old = retries
        retries.removeAll(keepingCapacity: true)
        for operation in old {
            if now > operation.due + limit { end(operation, now) } else { retries.append(operation) }
        }
        publish()
    }

    private mutating func publish() {
        live.add(
            ok: unshown.ok, error: unshown.error, unknown: unshown.unknown, retries: unshown.retries)
        live.show(outcome.response)
        unshown = OperationCounts()
    }

    private mutating func note(_ error: @autoclosure () -> String) {
        if outcome.firstError == nil { outcome.firstError = error() }
    }
}
