// A clock for tests that stands still until the test moves it. Time limits on it never expire by themselves, however
// slow the machine is.
import Synchronization

/// A clock that a test moves.
public final class ManualClock: Clock {
    public struct Instant: InstantProtocol {
        fileprivate let elapsed: Duration

        public func advanced(by duration: Duration) -> Self { Self(elapsed: elapsed + duration) }
        public func duration(to other: Self) -> Duration { other.elapsed - elapsed }
        public static func < (left: Self, right: Self) -> Bool { left.elapsed < right.elapsed }
    }

    private struct Sleeper {
        var end: Duration
        var continuation: CheckedContinuation<Void, Never>
    }

    private struct State {
        var elapsed = Duration.zero
        var sleepers: [Int: Sleeper] = [:]
    }

    private let pause: Duration?
    private let state = Mutex(State())
    private let sleeps = Atomic<Int>(0)

    /// - Parameter pause: a sleep of exactly this length moves the clock to its end. So one request at a time can pause
    ///   between its attempts, while no time passes during an attempt.
    public init(skipping pause: Duration? = nil) {
        self.pause = pause
    }

    public var now: Instant { Instant(elapsed: elapsed) }
    public var minimumResolution: Duration { .zero }

    /// The time since the clock was made.
    public var elapsed: Duration { state.withLock { $0.elapsed } }

    /// When each sleeping task wakes up, as values of `elapsed`, the earliest first.
    public var wakeUps: [Duration] { state.withLock { $0.sleepers.values.map(\.end).sorted() } }

    public func advance(by duration: Duration) { advance(to: elapsed + duration) }

    /// Moves the clock forward to `time`, and wakes the tasks whose sleep is over.
    public func advance(to time: Duration) {
        let woken = state.withLock { state in
            state.elapsed = max(state.elapsed, time)
            let woken = state.sleepers.filter { $0.value.end <= time }
            for id in woken.keys { state.sleepers[id] = nil }
            return woken
        }
        for sleeper in woken.values { sleeper.continuation.resume() }
    }

    public func sleep(until deadline: Instant, tolerance: Duration?) async throws {
        try Task.checkCancellation()
        if deadline.elapsed - elapsed == pause {
            advance(to: deadline.elapsed)
            return await Task.yield()
        }
        let id = sleeps.add(1, ordering: .relaxed).newValue
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isOver = state.withLock { state in
                    if Task.isCancelled || deadline.elapsed <= state.elapsed { return true }
                    state.sleepers[id] = Sleeper(end: deadline.elapsed, continuation: continuation)
                    return false
                }
                if isOver { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.sleepers.removeValue(forKey: id) }?.continuation.resume()
        }
        try Task.checkCancellation()
    }
}
