// Threads that may block, for work that must not hold up Swift's cooperative pool. A thread is asked to stop and waited
// for, never killed.
import CEngine
import Glibc
import Synchronization

/// A thread with a name, and a way to wait for its end.
package final class WorkerThread: Sendable {
    private let end = Occurrence()

    /// The niceness of threads for snapshots, state hashes and traces, so that client threads run first. On Linux, the
    /// threads that they start inherit it.
    package static let bulkNiceness: Int32 = 10

    /// Starts the thread.
    /// - Parameters:
    ///   - name: as `top -H`, `perf` and `/proc/<pid>/task/*/comm` show it; the kernel keeps the first 15 bytes.
    ///   - niceness: of this thread alone, as in nice(2): Linux counts it per thread. Applied only if above 0.
    @discardableResult
    package init(name: String, niceness: Int32 = 0, stackBytes: Int = 1 << 20, _ body: @escaping @Sendable () -> Void) {
        let end = end
        let start = Unmanaged.passRetained(
            ThreadStart {
                strata_name_this_thread(name)
                // If the call fails, the thread keeps its inherited priority.
                if niceness > 0 { _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness) }
                body()
                end.happen()
            })
        var attributes = pthread_attr_t()
        pthread_attr_init(&attributes)
        pthread_attr_setstacksize(&attributes, stackBytes)
        pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED))
        var thread = pthread_t()
        let code = pthread_create(
            &thread, &attributes,
            { argument in
                if let argument { Unmanaged<ThreadStart>.fromOpaque(argument).takeRetainedValue().body() }
                return nil
            }, start.toOpaque())
        pthread_attr_destroy(&attributes)
        precondition(code == 0, "the system can't start another thread; raise the limit of processes (ulimit -u)")
    }

    /// Waits for the thread's end; false when it has not ended in time.
    package func join(seconds: Double) -> Bool {
        end.wait(seconds: seconds)
    }

    /// Waits for the thread's end, however long that takes.
    package func join() {
        while !end.wait(seconds: 3600) {}
    }

    /// Calls `body` with each number below `count`, each on a thread of its own, and waits for all.
    /// - Returns: what the calls returned, in the order of the numbers.
    package static func runAll<Value: Sendable>(
        _ count: Int, name: String, _ body: @escaping @Sendable (Int) -> Value
    ) -> [Value] {
        let results = ThreadResults<Value>()
        let threads = (0..<count).map { number in
            WorkerThread(name: "\(name)-\(number)") {
                let value = body(number)
                results.values.withLock { $0[number] = value }
            }
        }
        for thread in threads { thread.join() }
        return results.values.withLock { values in (0..<count).compactMap { values[$0] } }
    }
}

/// Carries a closure across pthread_create.
private final class ThreadStart {
    let body: @Sendable () -> Void

    init(_ body: @escaping @Sendable () -> Void) {
        self.body = body
    }
}

private final class ThreadResults<Value: Sendable>: Sendable {
    let values = Mutex<[Int: Value]>([:])
}
