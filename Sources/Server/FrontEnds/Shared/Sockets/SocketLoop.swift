// The event loop of accepted connections. It is an `EventLoop` of SwiftNIO, so handlers, futures and TLS run on it as
// on that library's own, but a pass allocates nothing and counts few references. See decision 35.
//
// A pass handles the sockets that are ready, then the timers that are due, then the tasks.
import Base
import CLinux
package import Dispatch
import Glibc
package import NIOCore
import Synchronization

/// Runs until the process ends. Unchecked: what is neither atomic nor in `shared` belongs to the loop's thread.
package final class SocketLoop: EventLoop, @unchecked Sendable {
    /// A bare closure in an array would be wrapped in another. Unchecked: it is Sendable, or stays on the thread.
    private struct Job: @unchecked Sendable {
        let run: () -> Void
    }

    private struct Shared {
        /// The jobs that other threads have submitted.
        var jobs: [Job] = []
        var timers: TimerQueue<Job> = TimerQueue()
        /// Whether the next thread that brings work must wake the loop.
        var isAsleep: Bool = false
    }

    /// The rounds of tasks that add tasks in one pass. Further tasks run in the next pass, so that sockets are served.
    private static let roundsMax: Int = 64
    /// The list of tasks gives back the memory of a longer burst.
    private static let idleJobsMax: Int = 4096
    /// As for a thread by default. Scripts and the decoders of nested messages run here.
    private static let stackBytes: Int = 8 << 20

    let poller: SocketPoller = SocketPoller()
    private let shared: Mutex<Shared> = Mutex(Shared())
    private let thread: Atomic<pthread_t> = Atomic(0)
    private var jobs: [Job] = []
    /// When the poller's alarm goes off. It may be that of a timer which was cancelled since.
    private var alarm: NIODeadline = .distantFuture
    private var channels: [ObjectIdentifier: PolledChannel] = [:]
    private var succeeded: EventLoopFuture<Void>?

    /// Starts the thread.
    init(name: String) {
        WorkerThread(name: name, stackBytes: Self.stackBytes) { self.run() }
    }

    package var inEventLoop: Bool { thread.load(ordering: .relaxed) == pthread_self() }

    package func makeSucceededVoidFuture() -> EventLoopFuture<Void> {
        if inEventLoop, let succeeded { return succeeded }
        let promise = makePromise(of: Void.self)
        promise.succeed()
        return promise.futureResult
    }

    package func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        queue.async { callback(EventLoopError.unsupportedOperation) }
    }

    // MARK: Tasks and timers

    package func execute(_ task: @escaping @Sendable () -> Void) {
        if inEventLoop { return jobs.append(Job(run: task)) }
        let wasAsleep = shared.withLock {
            $0.jobs.append(Job(run: task))
            return exchange(&$0.isAsleep, with: false)
        }
        if wasAsleep { poller.ring() }
    }

    package func _executeIsolatedUnsafeUnchecked(_ task: @escaping () -> Void) { jobs.append(Job(run: task)) }

    @discardableResult
    package func scheduleTask<Value>(
        deadline: NIODeadline, _ task: @escaping @Sendable () throws -> Value
    ) -> Scheduled<Value> {
        let promise = makePromise(of: Value.self)
        // The job runs on this loop.
        let job = Job { promise.assumeIsolatedUnsafeUnchecked().completeWith(Result(catching: task)) }
        let (id, mustWake) = shared.withLock {
            let mustWake = deadline < $0.timers.next && exchange(&$0.isAsleep, with: false)
            return ($0.timers.add(job, at: deadline), mustWake)
        }
        if mustWake { poller.ring() }
        // The job is freed outside of the lock, because what it refers to may cancel other timers then.
        return Scheduled(promise: promise) { _ = self.shared.withLock { $0.timers.remove(id) } }
    }

    @discardableResult
    package func scheduleTask<Value>(
        in delay: TimeAmount, _ task: @escaping @Sendable () throws -> Value
    ) -> Scheduled<Value> {
        scheduleTask(deadline: now + delay, task)
    }

    // MARK: Channels

    /// Keeps the channel, and tells it of its socket's events.
    func add(_ channel: PolledChannel) throws(IOError) {
        try poller.add(channel)
        channels[ObjectIdentifier(channel)] = channel
    }

    /// The pass may still have an event for the channel, so a task lets go of it.
    func remove(_ channel: PolledChannel) {
        poller.remove(channel)
        execute { self.channels[ObjectIdentifier(channel)] = nil }
    }

    // MARK: The thread

    private func run() -> Never {
        thread.store(pthread_self(), ordering: .relaxed)
        succeeded = makeSucceededVoidFuture()
        // Unsafe: only the poller writes it, and it lives as long as the loop.
        let buffer = UnsafeMutablePointer<epoll_event>.allocate(capacity: SocketPoller.eventsMax)
        var (own, foreign): ([Job], [Job]) = ([], [])
        while true {
            let events = poller.wait(buffer, maySleep: prepareToSleep())
            shared.withLock { $0.isAsleep = false }
            if SocketPoller.deliver(events) { runTimers() }
            for _ in 0..<Self.roundsMax {
                // The jobs of other threads are taken last and run first, so none runs after a task that it has caused.
                swap(&own, &jobs)
                shared.withLock { swap(&foreign, &$0.jobs) }
                if own.isEmpty, foreign.isEmpty { break }
                Self.drain(&foreign)
                Self.drain(&own)
            }
        }
    }

    /// Returns false if tasks wait.
    private func prepareToSleep() -> Bool {
        let isIdle = jobs.isEmpty
        let (maySleep, deadline) = shared.withLock {
            $0.isAsleep = isIdle && $0.jobs.isEmpty
            return ($0.isAsleep, $0.timers.next)
        }
        if deadline < alarm {
            alarm = deadline
            poller.setAlarm(deadline)
        }
        return maySleep
    }

    private func runTimers() {
        alarm = .distantFuture
        let now = now
        while let job = shared.withLock({ $0.timers.removeFirst(dueAt: now) }) { job.run() }
    }

    private static func drain(_ jobs: inout [Job]) {
        guard !jobs.isEmpty else { return }
        jobs.withUnsafeBufferPointer { for index in $0.indices { $0[index].run() } }
        jobs.removeAll(keepingCapacity: jobs.count <= idleJobsMax)
    }
}

/// Loops that take turns in getting a listener's connections.
package final class SocketLoopGroup: EventLoopGroup {
    private let loops: [SocketLoop]
    private let nextIndex: Atomic<UInt> = Atomic(0)

    /// - Parameters:
    ///   - name: of the threads, which add their numbers.
    ///   - count: by default as many as `--threads`.
    package init(name: String, count: Int = NIOSingletons.groupLoopCountSuggestion) {
        loops = (0..<count).map { SocketLoop(name: "\(name)-\($0)") }
    }

    func nextLoop() -> SocketLoop {
        loops[Int(nextIndex.wrappingAdd(1, ordering: .relaxed).oldValue % UInt(loops.count))]
    }

    package func next() -> any EventLoop { nextLoop() }

    /// The caller's own loop if that is in the group.
    package func any() -> any EventLoop { loops.first { $0.inEventLoop } ?? nextLoop() }

    package func makeIterator() -> EventLoopIterator { EventLoopIterator(loops) }

    package func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        nextLoop().shutdownGracefully(queue: queue, callback)
    }
}
