// An event loop that its owner runs, in virtual time. `EmbeddedEventLoop` makes a promise for each task, which a
// server's loop does not, and which would be much of a request's count. So that one keeps only the timers.
import Dispatch
import NIOCore
import NIOEmbedded

/// Unchecked: only the main thread uses it.
final class VirtualLoop: EventLoop, @unchecked Sendable {
    /// Timers may be this many nanoseconds late, so that most steps don't look at them.
    private static let timerSlack: UInt64 = 1_000_000

    private let timers: EmbeddedEventLoop = EmbeddedEventLoop()
    private var nextLook: UInt64 = 0
    private var tasks: CircularBuffer<() -> Void> = CircularBuffer()

    var inEventLoop: Bool { true }
    var now: NIODeadline { .uptimeNanoseconds(VirtualClock.now) }

    /// Ends a pass: runs the timers that are due, and all tasks.
    func run() {
        if nextLook <= VirtualClock.now {
            nextLook = VirtualClock.now + Self.timerSlack
            timers.advanceTime(to: now)
        }
        while let task = tasks.popFirst() { task() }
    }

    func execute(_ task: @escaping @Sendable () -> Void) { tasks.append(task) }
    func _executeIsolatedUnsafeUnchecked(_ task: @escaping () -> Void) { tasks.append(task) }
    func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {}

    func scheduleTask<Value>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value>
    {
        timers.scheduleTask(deadline: deadline, task)
    }

    func scheduleTask<Value>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value> {
        timers.scheduleTask(deadline: now + delay, task)
    }
}
