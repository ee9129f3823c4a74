// How the client's tests wait: for conditions, and for times of a clock that they move. Real time only ends a test
// that hangs.
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

/// Waits until `condition` holds.
func waitUntil(
    _ what: String, sourceLocation: SourceLocation = #_sourceLocation, _ condition: () -> Bool
) async throws {
    let deadline = ContinuousClock.now + .seconds(30)
    while !condition() {
        try #require(ContinuousClock.now < deadline, "in vain: waited until \(what)", sourceLocation: sourceLocation)
        try await Task.sleep(for: .milliseconds(1))
    }
}

/// A call that runs beside the test.
final class Pending<Value: Sendable>: Sendable {
    private let outcome = Mutex<Result<Value, any Error>?>(nil)

    init(_ body: @escaping @Sendable () async throws -> Value) {
        Task {
            let result: Result<Value, any Error>
            do { result = .success(try await body()) } catch { result = .failure(error) }
            self.outcome.withLock { $0 = result }
        }
    }

    var hasEnded: Bool { outcome.withLock { $0 != nil } }

    func result(sourceLocation: SourceLocation = #_sourceLocation) async throws -> Result<Value, any Error> {
        try await waitUntil("the call ends", sourceLocation: sourceLocation) { hasEnded }
        return try #require(outcome.withLock { $0 })
    }

    /// Requires that the call still waits a millisecond before `time`, and ends at `time`. It must be waiting already.
    func end(
        at time: Duration, of clock: ManualClock, sourceLocation: SourceLocation = #_sourceLocation
    ) async throws -> Result<Value, any Error> {
        try await waitUntil("a timer runs", sourceLocation: sourceLocation) { hasEnded || !clock.wakeUps.isEmpty }
        clock.advance(to: time - .milliseconds(1))
        try await waitUntil("a timer is set for \(time)", sourceLocation: sourceLocation) {
            hasEnded || clock.wakeUps.contains(time)
        }
        try #require(!hasEnded, "the call ended before \(time)", sourceLocation: sourceLocation)
        clock.advance(to: time)
        return try await result(sourceLocation: sourceLocation)
    }
}

extension Result {
    /// The code of the client's error; nil after a success or another error.
    var code: ClientError.Code? {
        guard case .failure(let error) = self else { return nil }
        return (error as? ClientError)?.code
    }
}

/// A task that runs only during `step()`.
final class SteppedTask<Value: Sendable>: TaskExecutor {
    private let jobs = Mutex<[UnownedJob]>([])
    private let returned = Mutex<Value?>(nil)

    init(_ body: @escaping @Sendable () async -> Value) {
        Task.detached(executorPreference: self) {
            let value = await body()
            self.returned.withLock { $0 = value }
        }
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        jobs.withLock { $0.append(job) }
    }

    /// Runs the task until it waits or ends.
    /// - Returns: its value; nil while it waits.
    func step() -> Value? {
        while let job = jobs.withLock({ $0.popLast() }) { job.runSynchronously(on: asUnownedTaskExecutor()) }
        return returned.withLock { $0 }
    }
}

/// Its timers wake nobody, like a timer that fires before its waiter is registered.
struct LostTimerClock: Clock {
    private let clock = ManualClock()

    var now: ManualClock.Instant { clock.now }
    var minimumResolution: Duration { .zero }

    func sleep(until deadline: ManualClock.Instant, tolerance: Duration?) async throws {
        try await clock.sleep(until: now.advanced(by: .seconds(1)), tolerance: nil)
    }
}

extension StrataClient {
    /// A client with a deadline of 400 ms unless `change` sets another, on a clock that skips its pauses of 50 ms.
    static func onManualClock(
        _ endpoints: [String], change: (inout ClientOptions) -> Void = { _ in }
    ) throws -> (client: StrataClient, clock: ManualClock) {
        var options = ClientOptions.patient
        options.requestTimeout = .milliseconds(400)
        options.retryPause = .milliseconds(50)
        change(&options)
        let clock = ManualClock(skipping: options.retryPause)
        return (try StrataClient(endpoints: endpoints, options: options, clock: clock), clock)
    }
}
