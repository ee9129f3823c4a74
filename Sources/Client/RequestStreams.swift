// Keeps the calls of a method that answers each request of a stream, and uses them again. A new call costs both sides
// several times as much as a message does. A call carries one request at a time, so no request waits for another, and
// each fails as a call of its own would.
internal import GRPCCore
internal import GRPCProtobuf
internal import SwiftProtobuf
internal import Synchronization

/// The open calls of one method. There are at most as many as requests were recently under way together.
final class RequestStreams<Request: Message, Response: Message>: Sendable {
    private typealias Stream = RequestStream<Request, Response>

    private struct State {
        /// The calls without a request, by server. The last one was used last.
        var idle: [String: [Stream]] = [:]
        var isClosed: Bool = false
    }

    private let method: MethodDescriptor
    private let idleMax: Duration
    private let state: Mutex<State> = Mutex(State())

    /// - Parameter idleMax: a call without a request ends after this time. Like gRPC's own time-outs, it is real time.
    init(_ method: MethodDescriptor, idleMax: Duration) {
        (self.method, self.idleMax) = (method, idleMax)
    }

    /// Makes one attempt.
    /// - Parameters:
    ///   - options: their time-out is for this request.
    ///   - sent: set before the first byte can leave.
    func send(
        _ request: Request, over connection: ConnectionPool.Connection, to address: String, options: CallOptions,
        sent: SentFlag
    ) async throws -> Response {
        let due = options.timeout.map { ContinuousClock.now + $0 }
        while let stream = state.withLock({ $0.idle[address]?.popLast() }) {
            guard stream.begin(request, due: due, sent: sent) else { continue }
            do {
                return try await response(on: stream, to: address)
            } catch let error as RPCError where error.code == .unauthenticated {
                // A call signs in once. Only a new call shows whether the credentials still hold.
                sent.clear()
                break
            }
        }
        let stream = Stream(request, due: due, sent: sent, idleMax: idleMax)
        stream.open(method, over: connection, options: options) {
            self.state.withLock { $0.idle[address]?.removeAll { $0 === stream } }
        }
        return try await response(on: stream, to: address)
    }

    /// Ends each call once it has no request.
    func close() {
        let idle = state.withLock { exchange(&$0, with: State(isClosed: true)).idle }
        for stream in idle.values.joined() { stream.cancel() }
    }

    private func response(on stream: Stream, to address: String) async throws -> Response {
        let response = try await stream.response()
        let isKept = state.withLock { state in
            if !state.isClosed { state.idle[address, default: []].append(stream) }
            return !state.isClosed
        }
        if !isKept { stream.cancel() }
        return response
    }
}

/// One call. Any failure of a request ends it, so an answer always belongs to the latest request.
private final class RequestStream<Request: Message, Response: Message>: Sendable {
    /// The longest time between two checks of the deadline. A timer for each request would cost more.
    private static var watchInterval: Duration { .milliseconds(100) }

    private struct State {
        var unsent: (request: Request, sent: SentFlag)?
        var isBusy: Bool = true
        /// The deadline of the request, or the end of an idle call.
        var due: ContinuousClock.Instant?
        /// The outcome of the request, if it came before its waiter.
        var outcome: Result<Response, any Error>?
        var waiter: CheckedContinuation<Response, any Error>?
        var task: Task<Void, Never>?
        var isEnded: Bool = false
    }

    private let idleMax: Duration
    private let state: Mutex<State>
    /// Wakes the call's writer.
    private let signals: AsyncStream<Void>
    private let signal: AsyncStream<Void>.Continuation

    init(_ first: Request, due: ContinuousClock.Instant?, sent: SentFlag, idleMax: Duration) {
        self.idleMax = idleMax
        state = Mutex(State(unsent: (first, sent), due: due))
        (signals, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        signal.yield()
    }

    func open(
        _ method: MethodDescriptor, over connection: ConnectionPool.Connection, options: CallOptions,
        onEnd: @escaping @Sendable () -> Void
    ) {
        state.withLock { state in
            state.task = Task {
                await withDiscardingTaskGroup { group in
                    group.addTask { await self.watch() }
                    await self.call(method, connection, options)
                    group.cancelAll()
                }
                onEnd()
            }
        }
    }

    /// Gives an idle call its next request. False if the call has ended.
    func begin(_ request: Request, due: ContinuousClock.Instant?, sent: SentFlag) -> Bool {
        let isOpen = state.withLock { state in
            guard !state.isEnded else { return false }
            (state.unsent, state.isBusy, state.due) = ((request, sent), true, due)
            return true
        }
        if isOpen { signal.yield() }
        return isOpen
    }

    /// Waits for the outcome of the request.
    func response() async throws -> Response {
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { (waiter: CheckedContinuation<Response, any Error>) in
                let outcome = state.withLock { state -> Result<Response, any Error>? in
                    if state.outcome == nil { state.waiter = waiter }
                    return state.outcome.take()
                }
                if let outcome { waiter.resume(with: outcome) }
            }
        } onCancel: {
            self.cancel()
        }
    }

    func cancel() { settle(.failure(RPCError(code: .cancelled, message: "the request was cancelled"))) }

    private func call(_ method: MethodDescriptor, _ connection: ConnectionPool.Connection, _ options: CallOptions) async
    {
        var options = options
        options.timeout = nil
        let outgoing = StreamingClientRequest<Request> { writer in
            for await _ in self.signals {
                // Under the lock: a request that has failed as not sent must never leave.
                let request = self.state.withLock { state -> Request? in
                    state.unsent?.sent.set()
                    return state.unsent.take()?.request
                }
                if let request { try await writer.write(request) }
            }
        }
        do {
            try await connection.bidirectionalStreaming(
                request: outgoing, descriptor: method, serializer: ProtobufSerializer<Request>(),
                deserializer: ProtobufDeserializer<Response>(), options: options
            ) { response in
                for try await message in response.messages { self.settle(.success(message)) }
            }
            settle(.failure(RPCError(code: .unavailable, message: "the call ended without an answer")))
        } catch {
            settle(.failure(error))
        }
    }

    /// Ends the call when its request is overdue, or when it has been idle for too long.
    private func watch() async {
        let overdue = RPCError(code: .deadlineExceeded, message: "no answer came in time")
        while !Task.isCancelled {
            let soon = ContinuousClock.now + Self.watchInterval
            try? await Task.sleep(until: min(state.withLock { $0.due } ?? soon, soon), clock: .continuous)
            settle(.failure(overdue)) { $0.due.map { $0 <= .now } ?? false }
        }
    }

    /// Ends the request, if there is one. A failure also ends the call.
    private func settle(_ outcome: Result<Response, any Error>, if condition: (State) -> Bool = { _ in true }) {
        var ended: Task<Void, Never>?
        let waiter = state.withLock { state -> CheckedContinuation<Response, any Error>? in
            guard !state.isEnded, condition(state) else { return nil }
            if case .failure = outcome { (state.isEnded, ended) = (true, state.task.take()) }
            (state.unsent, state.due) = (nil, .now + idleMax)
            guard exchange(&state.isBusy, with: false) else { return nil }
            if state.waiter == nil { state.outcome = outcome }
            return state.waiter.take()
        }
        waiter?.resume(with: outcome)
        ended?.cancel()
    }
}
