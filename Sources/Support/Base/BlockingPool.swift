// A few threads for tasks that block or run long, such as reading the store, opening partitions or hashing passwords.
import Glibc
import Synchronization

/// Starts closures in FIFO order on a fixed number of threads.
///
/// `offer(_:)` is bounded. `run(_:)` is not, so its callers must limit their tasks themselves.
package final class BlockingPool: Sendable {
    /// A closure that is stored directly in a generic type is wrapped on the heap at each access.
    private struct Work {
        let run: @Sendable () -> Void
    }

    private struct Queue {
        /// Dequeued entries become nil, so that their captures are released even if the queue never empties.
        var work: [Work?] = []
        var head = 0
        var isStopped = false

        mutating func next() -> Work? {
            guard head < work.count else { return nil }
            let next = work[head].take()
            head += 1
            if head == work.count {
                work.removeAll(keepingCapacity: true)
                head = 0
            } else if head >= 1024 {
                work.removeFirst(head)
                head = 0
            }
            return next
        }
    }

    private let queue = Mutex(Queue())
    /// One for each closure in the queue, and one for each thread that shall end.
    private let tokens = Tokens()
    private let threads: Mutex<[WorkerThread]> = Mutex([])

    /// The queue length at which `offer(_:)` refuses further closures.
    package static let queueMax = 65_536

    /// Starts `count` threads named `<name>-<number>`.
    package init(name: String, threads count: Int, niceness: Int32 = 0) {
        let workers = (0..<count).map { number in
            WorkerThread(name: "\(name)-\(number)", niceness: niceness) { [self] in
                while let work = next() { work.run() }
            }
        }
        threads.withLock { $0 = workers }
    }

    package func run(_ work: @escaping @Sendable () -> Void) {
        queue.withLock { $0.work.append(Work(run: work)) }
        tokens.add()
    }

    /// Enqueues `work`, or returns false if the queue is full or the pool has stopped.
    package func offer(_ work: @escaping @Sendable () -> Void) -> Bool {
        let isTaken = queue.withLock { queue in
            guard !queue.isStopped, queue.work.count - queue.head < Self.queueMax else { return false }
            queue.work.append(Work(run: work))
            return true
        }
        if isTaken { tokens.add() }
        return isTaken
    }

    /// The maximum number of temporary threads that `forEach(_:_:)` starts.
    private static let helpers = 4

    /// Calls `body` with each number below `count` and waits for all calls. Several run at once to overlap their I/O.
    package func forEach(_ count: Int, _ body: @escaping @Sendable (Int) -> Void) {
        guard count > 1 else { return (0..<count).forEach(body) }
        let shared = SharedCounter()
        _ = WorkerThread.runAll(min(Self.helpers, count), name: "strata-each") { _ in
            while let number = shared.next(below: count) { body(number) }
        }
    }

    /// Lets the threads drain the queue and exit. Waits at most 5 seconds for each.
    package func stop() {
        stopWithoutWaiting()
        for thread in threads.withLock({ $0 }) { _ = thread.join(seconds: 5) }
    }

    /// Lets the threads drain the queue and exit.
    package func stopWithoutWaiting() {
        queue.withLock { $0.isStopped = true }
        for _ in threads.withLock({ $0 }) { tokens.add() }
    }

    private func next() -> Work? {
        tokens.take()
        return queue.withLock { $0.next() }
    }
}

/// Gives each number once.
private final class SharedCounter: Sendable {
    private let value = Atomic<Int>(0)

    func next(below end: Int) -> Int? {
        let number = value.wrappingAdd(1, ordering: .relaxed).oldValue
        return number < end ? number : nil
    }
}

/// A counting semaphore. It has no time-outs, because `sem_timedwait` uses the wall clock.
private final class Tokens: @unchecked Sendable {
    // Unchecked: the pointer never changes, and semaphores are made for several threads.
    private let semaphore = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)

    init() {
        sem_init(semaphore, 0, 0)
    }

    deinit {
        sem_destroy(semaphore)
        semaphore.deallocate()
    }

    func add() { sem_post(semaphore) }

    func take() {
        while sem_wait(semaphore) != 0 {}
    }
}
