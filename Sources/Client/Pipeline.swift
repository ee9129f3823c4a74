// One call of `KeyValue.Pipeline`, and the requests that wait for it. A request that is cancelled before the call has a
// stream is never sent: its caller has been told that nothing was written.
internal import GRPCCore
internal import StrataProtocol
internal import SwiftProtobuf
internal import Synchronization

final class Pipeline: Sendable {
    typealias Outcome = Strata_V1_PipelineResult.OneOf_Outcome
    /// How a request ends. Nil means that it needs a call of its own.
    private typealias End = Result<Outcome?, any Error>

    struct Member: Sendable {
        let operation: Strata_V1_PipelineOperation.OneOf_Request
        let sent: SentFlag
    }

    /// A request's place in a pipeline.
    struct Ticket: Sendable {
        let pipeline: Pipeline
        fileprivate let place: Int

        /// Nil if the request needs a call of its own.
        func outcome() async throws -> Outcome? {
            try await withTaskCancellationHandler {
                try await withCheckedThrowingContinuation { pipeline.wait(at: place, $0) }
            } onCancel: {
                pipeline.cancel(place)
            }
        }
    }

    private struct Seat {
        let member: Member
        var waiter: CheckedContinuation<Outcome?, any Error>?
        var end: End?
    }

    private struct State {
        var seats: [Seat] = []
        /// The seat of each operation that was sent.
        var sent: [Int] = []
        var options: CallOptions
        var task: Task<Void, Never>?
        /// All requests were cancelled, so the task is too, and no other request may join.
        var isAbandoned: Bool = false
    }

    static let noResult: RPCError = RPCError(code: .internalError, message: "the server gave no result for the request")

    /// Reads and writes share no call: reads may be repeated after a failure of the whole call.
    let isRead: Bool
    let begun: ContinuousClock.Instant = .now
    /// The timeout of the first request.
    private let timeout: Duration?
    private let state: Mutex<State>

    init(isRead: Bool, options: CallOptions) {
        self.isRead = isRead
        timeout = options.timeout
        state = Mutex(State(options: options))
    }

    /// Adds a request. Returns nil if the pipeline is full, or if the request's timeout differs from the first
    /// request's by more than 1/32. The call uses the shortest timeout.
    func add(_ member: Member, timeout own: Duration?) -> Ticket? {
        if let own, let timeout, max(own, timeout) - min(own, timeout) > timeout / 32 { return nil }
        return state.withLock { state in
            guard state.seats.count < KeyPipelines.operationsMax, !state.isAbandoned else { return nil }
            if let own { state.options.timeout = min(own, state.options.timeout ?? own) }
            state.seats.append(Seat(member: member))
            return Ticket(pipeline: self, place: state.seats.count - 1)
        }
    }

    var isFull: Bool { state.withLock { $0.seats.count >= KeyPipelines.operationsMax } }

    /// The task is cancelled when the last request is.
    func adopt(_ task: Task<Void, Never>) { state.withLock { $0.task = task } }

    /// How many requests wait, and the options of their call.
    var plan: (count: Int, options: CallOptions) {
        state.withLock { state in (state.seats.count { $0.end == nil }, state.options) }
    }

    /// Makes the call, and ends each request whose result arrives.
    func call(_ connection: ConnectionPool.Connection, options: CallOptions) async throws {
        try await connection.once(
            Strata_V1_KeyValue.Method.Pipeline.descriptor, options: options, request: { self.depart() }
        ) { (response: Strata_V1_PipelineResponse) in
            self.end { state in
                response.results.compactMap { result in
                    guard Int(result.position) < state.sent.count, let outcome = result.outcome else { return nil }
                    return (state.sent[Int(result.position)], .success(outcome))
                }
            }
        }
    }

    /// Fails the requests that have no result.
    func fail(_ error: any Error) { end { $0.seats.indices.map { ($0, .failure(error)) } } }

    /// Lets each request without a result make its own call. None of them may have changed anything.
    func dissolve() {
        end { state in
            for seat in state.seats where seat.end == nil { seat.member.sent.clear() }
            return state.seats.indices.map { ($0, .success(nil)) }
        }
    }

    /// Takes the requests that still wait, and marks them as sent.
    private func depart() -> Strata_V1_PipelineRequest {
        state.withLock { state in
            state.sent = state.seats.indices.filter { state.seats[$0].end == nil }
            var request = Strata_V1_PipelineRequest()
            request.operations = state.sent.map { place in
                state.seats[place].member.sent.set()
                return .with { $0.request = state.seats[place].member.operation }
            }
            return request
        }
    }

    private func wait(at place: Int, _ waiter: CheckedContinuation<Outcome?, any Error>) {
        let end = state.withLock { state in
            if state.seats[place].end == nil { state.seats[place].waiter = waiter }
            return state.seats[place].end
        }
        if let end { waiter.resume(with: end) }
    }

    private func cancel(_ place: Int) {
        end { _ in [(place, .failure(RPCError(code: .cancelled, message: "the request was cancelled")))] }
        let task: Task<Void, Never>? = state.withLock { state in
            guard state.seats.allSatisfy({ $0.end != nil }) else { return nil }
            state.isAbandoned = true
            return state.task
        }
        task?.cancel()
    }

    /// Ends the chosen requests, except those that have ended before.
    private func end(_ choose: (State) -> [(place: Int, end: End)]) {
        var woken: [(waiter: CheckedContinuation<Outcome?, any Error>, end: End)] = []
        state.withLock { state in
            for (place, end) in choose(state) where state.seats[place].end == nil {
                state.seats[place].end = end
                if let waiter = state.seats[place].waiter.take() { woken.append((waiter, end)) }
            }
        }
        for (waiter, end) in woken { waiter.resume(with: end) }
    }
}
