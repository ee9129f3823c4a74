// Real threads for tests that spin: the task pool has one thread per core, and a spinning reader would starve the
// writer that it waits for.
import Base
import Synchronization

/// Runs all bodies at the same time, each on its own thread, and waits for them.
func runThreads(_ bodies: [@Sendable () -> Void]) {
    _ = WorkerThread.runAll(bodies.count, name: "test") { bodies[$0]() }
}

/// Collects failures from other threads, where `#expect` has no test to report to.
final class Failures: Sendable {
    private let messages = Mutex<[String]>([])
    func add(_ message: String) { messages.withLock { $0.append(message) } }
    func check(_ good: Bool, _ message: @autoclosure () -> String) { if !good { add(message()) } }
    func check(_ message: String, _ body: () throws -> Bool) {
        do { check(try body(), message) } catch { add("\(message): \(error)") }
    }
    var all: [String] { messages.withLock { $0 } }
}
