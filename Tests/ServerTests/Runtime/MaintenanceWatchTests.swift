import Base
import SuiteTraits
import Testing

@testable import ServerRuntime

@Suite(.shared) struct MaintenanceWatchTests {
    /// The host asks on every tick for the node's lifetime. The test's thread has the same stack size as the host's.
    @Test func itMayBeAskedForEver() {
        let answers = WorkerThread.runAll(1, name: "asks") { _ in
            let watch = MaintenanceWatch()
            watch.begin { true }
            return (0..<1_000_000).allSatisfy { _ in watch.stuckSince() != nil }
        }
        #expect(answers == [true])
    }

    @Test func nobodyIsWaitedForUntilTheWorkBegins() {
        let watch = MaintenanceWatch()
        #expect(watch.stuckSince() == nil)
        watch.begin { false }
        #expect(watch.stuckSince() == nil)
    }
}
