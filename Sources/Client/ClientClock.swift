// The time of a client's deadlines, pauses, lingers and heartbeats. Tests replace it with a clock that they move. The
// timers of a connection (connecting, pings, closing) belong to the transport and always run in real time.
internal import GRPCCore

/// The continuous clock, or a substitute. Reading the continuous clock costs one more branch, and no indirect call.
struct ClientClock: Sendable {
    /// Its own type, so that a time from the continuous clock can't be compared with it by mistake.
    struct Instant: Comparable, Sendable {
        fileprivate let base: ContinuousClock.Instant

        static func < (left: Self, right: Self) -> Bool { left.base < right.base }
        static func + (instant: Self, duration: Duration) -> Self { Self(base: instant.base + duration) }
        static func - (instant: Self, duration: Duration) -> Self { Self(base: instant.base - duration) }
        static func - (end: Self, start: Self) -> Duration { end.base - start.base }
    }

    private final class Substitute: Sendable {
        let now: @Sendable () -> Instant
        let sleep: @Sendable (Instant) async throws -> Void

        init(_ clock: some Clock<Duration>) {
            let (start, origin) = (clock.now, Instant(base: .now))
            now = { origin + start.duration(to: clock.now) }
            sleep = { try await clock.sleep(until: start.advanced(by: $0 - origin), tolerance: nil) }
        }
    }

    private let substitute: Substitute?

    init(_ clock: some Clock<Duration>) {
        substitute = clock is ContinuousClock ? nil : Substitute(clock)
    }

    var now: Instant { substitute?.now() ?? Instant(base: .now) }

    /// - Throws: when the task is cancelled.
    func sleep(until deadline: Instant) async throws {
        guard let substitute else { return try await Task.sleep(until: deadline.base, clock: .continuous) }
        try await substitute.sleep(deadline)
    }

    /// - Throws: when the task is cancelled.
    func sleep(for duration: Duration) async throws { try await sleep(until: now + duration) }

    /// Makes one gRPC call, which is cancelled after `timeout`.
    ///
    /// gRPC's own time-out also tells the server when to give up, but it knows only the continuous clock. With a
    /// substitute, a timer on that clock takes its place.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func call<Value: Sendable>(
        within timeout: Duration, _ options: CallOptions, _ body: @escaping @Sendable (CallOptions) async -> Value
    ) async -> Value {
        guard substitute != nil else {
            var options = options
            options.timeout = timeout
            return await body(options)
        }
        let deadline = now + timeout
        let call = Task { await body(options) }
        let timer = Task {
            try await sleep(until: deadline)
            call.cancel()
        }
        defer { timer.cancel() }
        return await withTaskCancellationHandler {
            await call.value
        } onCancel: {
            call.cancel()
        }
    }

    /// The same as `call(within:_:_:)`, for a body that throws.
    func throwingCall<Value: Sendable>(
        within timeout: Duration, _ options: CallOptions,
        _ body: @escaping @Sendable (CallOptions) async throws -> Value
    ) async throws -> Value {
        try await call(within: timeout, options) { options -> Result<Value, any Error> in
            do { return .success(try await body(options)) } catch { return .failure(error) }
        }.get()
    }
}
