// An event loop whose passes and timers are events of the simulated world. As in the server, a pass reads what has
// arrived, and then runs the tasks. NIO's `EmbeddedEventLoop` does not tell when it has work, so the world would have
// to poll it.
import Dispatch
import NIOCore
import Synchronization

/// Unchecked: the whole world runs on one thread.
final class SimulatedLoop: EventLoop, @unchecked Sendable {
    /// A pass reads no more requests than this, but always one. It stands for the bounds of the front ends, scaled to
    /// the small budgets of the simulation.
    private static let passBytesMax: Int = 32 << 10
    private static let wakeTime: UInt64 = 5_000
    private static let pausePollTime: UInt64 = 10 * SimulatedTime.millisecond

    /// Nil once the loop is closed.
    private var world: SimulatedWorld?
    private let clock: WorldClock
    /// Runs before each pass. It returns false while the process is paused.
    private let wake: () -> Bool
    private var arrivals: CircularBuffer<(bytes: Int, read: () -> Void)> = CircularBuffer()
    private var tasks: [() -> Void] = []
    /// What fails the promise of each timer that has not run.
    private var timers: [Int: () -> Void] = [:]
    private var timerCount: Int = 0
    private var isPassDue: Bool = false
    /// When the loop last had work that a pause kept it from.
    private(set) var lastPause: UInt64 = 0

    init(in world: SimulatedWorld, wake: @escaping () -> Bool) {
        (self.world, clock, self.wake) = (world, world.clock, wake)
    }

    var inEventLoop: Bool { true }
    var now: NIODeadline { .uptimeNanoseconds(clock.now.load(ordering: .relaxed)) }

    /// Lets a later pass read something from a socket.
    func receive(bytes: Int, _ read: @escaping () -> Void) {
        guard world != nil else { return }
        arrivals.append((bytes, read))
        schedulePass(after: Self.wakeTime)
    }

    func execute(_ task: @escaping @Sendable () -> Void) {
        guard world != nil else { return }
        tasks.append(task)
        schedulePass(after: Self.wakeTime)
    }

    @discardableResult
    func scheduleTask<Value>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value>
    {
        scheduleTask(in: deadline - now, task)
    }

    @discardableResult
    func scheduleTask<Value>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value> {
        timerCount += 1
        let (promise, number) = (makePromise(of: Value.self), timerCount)
        timers[number] = { promise.fail(EventLoopError.shutdown) }
        if world == nil { timers.removeValue(forKey: number)?() }
        world?.after(UInt64(max(0, delay.nanoseconds))) { [weak self] in
            self?.execute { [weak self] in
                guard self?.timers.removeValue(forKey: number) != nil else { return }
                promise.assumeIsolated().completeWith(Result(catching: task))
            }
        }
        return Scheduled(promise: promise) { self.timers[number] = nil }
    }

    func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        queue.async { callback(EventLoopError.unsupportedOperation) }
    }

    /// Ends the loop with its process. Close the engine and the connections first: the last tasks still run, so that
    /// they let go of the node's memory.
    func close() {
        arrivals.removeAll()
        runTasks()
        world = nil
        for fail in exchange(&timers, with: [:]).values { fail() }
    }

    private func schedulePass(after delay: UInt64) {
        guard !exchange(&isPassDue, with: true) else { return }
        world?.after(delay) { [weak self] in self?.pass() }
    }

    private func pass() {
        guard let world else { return }
        guard wake() else {
            (isPassDue, lastPause) = (false, world.now)
            return schedulePass(after: Self.pausePollTime)
        }
        var bytes = 0
        while let next = arrivals.first, bytes == 0 || bytes + next.bytes <= Self.passBytesMax {
            bytes += next.bytes
            arrivals.removeFirst().read()
        }
        runTasks()
        isPassDue = false
        if !arrivals.isEmpty { schedulePass(after: Self.wakeTime) }
    }

    private func runTasks() {
        while !tasks.isEmpty {
            for task in exchange(&tasks, with: []) { task() }
        }
    }
}
