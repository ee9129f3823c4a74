// Runs the operations of an asynchronous client library on the load loop. Each client is a task that waits until an
// operation is due, performs it and reports it. The loop owns the schedule, the deadlines and the counts.
import Base
import Synchronization

package final class TaskWire: Wire {
    /// The tasks' interface to the loop. It tells a task when to begin an operation, and receives the result.
    package final class Gate: Sendable {
        fileprivate enum Event {
            case done(weight: Int)
            /// A part of an operation that began at this time has ended.
            case part(since: UInt64)
            case aborted(String)
        }

        private enum Seat {
            case busy, due, closed
            /// Unsafe: it is taken out of the seat before it is resumed, and so resumed once.
            case waiting(UnsafeContinuation<Bool, Never>)
        }

        fileprivate let mailbox: Mailbox<(client: Int, event: Event)> = Mailbox()
        private let seats: Mutex<[Seat]>
        private let isClosed: Atomic<Bool> = Atomic(false)

        fileprivate init(clients: Int) { seats = Mutex(Array(repeating: .busy, count: clients)) }

        /// Whether the window has ended, so that a long operation should end too.
        package var isEnding: Bool { isClosed.load(ordering: .relaxed) }

        /// Waits until the client's next operation is due. Returns false when the load is over.
        package func next(_ client: Int) async -> Bool {
            await withUnsafeContinuation { continuation in
                let known = seats.withLock { seats -> Bool? in
                    switch seats[client] {
                    case .closed:
                        return false
                    case .due:
                        seats[client] = .busy
                        return true
                    case .busy, .waiting:
                        seats[client] = .waiting(continuation)
                        return nil
                    }
                }
                if let known { continuation.resume(returning: known) }
            }
        }

        /// Ends the client's operation.
        /// - Parameter weight: see ``Completion/weighing(_:)``.
        package func finish(_ client: Int, weight: Int = 1) { mailbox.post((client, .done(weight: weight))) }

        /// Times a part of the client's operation that ends now, such as its commit.
        package func finishPart(_ client: Int, since time: UInt64) { mailbox.post((client, .part(since: time))) }

        /// Ends the load. The outcome of each operation in flight is unknown.
        package func abort(_ error: any Error) { mailbox.post((0, .aborted("\(error)"))) }

        fileprivate func wake(_ client: Int) {
            let before = seats.withLock { seats in
                let before = seats[client]
                switch before {
                case .waiting: seats[client] = .busy
                case .busy, .due: seats[client] = .due
                case .closed: break
                }
                return before
            }
            if case .waiting(let continuation) = before { continuation.resume(returning: true) }
            if case .closed = before { finish(client, weight: 0) }
        }

        /// No operation begins from now on. One that is due ends without counting.
        fileprivate func close() {
            isClosed.store(true, ordering: .relaxed)
            let before = seats.withLock { seats in
                defer { seats = seats.map { _ in .closed } }
                return seats
            }
            for (client, seat) in before.enumerated() {
                if case .waiting(let continuation) = seat { continuation.resume(returning: false) }
                if case .due = seat { finish(client, weight: 0) }
            }
        }
    }

    private let gate: Gate
    /// The state of each client: whether its task has an operation, and which operation the loop awaits.
    private var states: [State]

    private enum State {
        case idle, running, givenUp
        /// The task still has an operation that was given up, and the loop awaits the next one.
        case behind
    }

    private init(clients: Int) {
        gate = Gate(clients: clients)
        states = Array(repeating: .idle, count: clients)
    }

    /// Runs a closed loop on the calling thread, which must not be one of Swift's pool.
    /// - Parameter tasks: runs the task of each client. An error aborts the load.
    /// - Returns: the result, and the tally of the operations' parts.
    package static func run(
        _ plan: LoopPlan, live: LiveCounters, tasks: @escaping @Sendable (Gate) async throws -> Void
    ) throws(LoadGenError) -> (result: LoopResult, parts: LoopTally) {
        let wire = TaskWire(clients: plan.clients)
        let running = Task { [gate = wire.gate] in
            do { try await tasks(gate) } catch { gate.abort(error) }
        }
        defer {
            wire.gate.close()
            try? Blocking.run { await running.value }
        }
        var (steps, edges) = (Steps(), 0)
        let result = try LoadLoop.run(plan, &steps, over: wire, live: live) {
            edges += 1
            if edges == 2 { wire.gate.close() }
        }
        return (result, steps.parts ?? LoopTally(window: result.all.window, isPaced: false))
    }

    package func send(_ request: Request, of client: Int, isRetry: Bool) {
        states[client] = states[client] == .idle ? .running : .behind
        if states[client] == .running { gate.wake(client) }
    }

    package func exchange(until deadline: UInt64, _ answer: (Int, Reply, UInt64) throws -> Void) throws {
        // The loop passes a reply to the workload's `observe` if its number is above those of the clients.
        let stream = states.count + 1
        for ((client, event), time) in gate.mailbox.drain(until: deadline) {
            switch event {
            case .done(let weight):
                let before = states[client]
                states[client] = before == .behind ? .running : .idle
                if before == .behind { gate.wake(client) }
                if before == .running { try answer(client, .stored(offset: UInt64(weight)), time) }
            case .part(let since): try answer(stream, .stored(offset: since), time)
            case .aborted(let reason):
                for client in states.indices where states[client] == .running || states[client] == .behind {
                    states[client] = .givenUp
                    try answer(client, .unknown(reason), time)
                }
                try answer(stream, .unknown(reason), time)
            }
        }
    }

    package func cancel(_ client: Int) { states[client] = .givenUp }
}

/// The loop's side of the tasks. A reply's offset is an operation's weight, or the time at which a part began.
private struct Steps: LoopWorkload {
    private(set) var isExhausted: Bool = false
    private(set) var failure: LoadGenError?
    private(set) var parts: LoopTally?
    private var hasFailures: Bool = false

    var scratchBytes: Int { 0 }

    func begin(_ client: Int, due: UInt64) -> Int { 0 }

    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request { .step }

    func complete(_ client: Int, _ reply: Reply) -> Completion {
        if case .stored(let weight) = reply { .weighing(Int(weight)) } else { .mismatch }
    }

    mutating func abandon(_ client: Int, mayBeApplied: Bool) { hasFailures = true }

    mutating func observe(_ stream: Int, _ reply: Reply, at time: UInt64, window: Range<UInt64>) {
        if case .unknown(let reason) = reply {
            isExhausted = true
            // Between two operations, no count would show that the load ended early.
            if !hasFailures { failure = .cluster(reason) }
        }
        guard case .stored(let since) = reply else { return }
        if parts == nil { parts = LoopTally(window: window, isPaced: false) }
        parts?.succeed(from: since, at: time)
    }
}
