// A restarted member's port stays closed until the node can serve it, but not for ever.
import SuiteTraits
import Synchronization
import Testing

@testable import ServerRuntime

@Suite(.exclusive) struct LateListenerTests {
    private final class Steps: Sendable {
        let taken = Mutex<[String]>([])

        func add(_ step: String) { taken.withLock { $0.append(step) } }
    }

    @Test func itListensAfterItIsOpenedAndBeforeThatReturns() async throws {
        let steps = Steps()
        let late = LateListener(delay: .seconds(3600)) { listening in
            try await Task.sleep(for: .milliseconds(10))
            steps.add("bound")
            listening()
        }
        let running = Task { try await late.run() }
        try await Task.sleep(for: .milliseconds(50))
        steps.add("opening")
        await late.open()
        steps.add("open")
        try await running.value
        let taken = steps.taken.withLock { $0 }
        #expect(taken == ["opening", "bound", "open"])
    }

    @Test func itListensAfterTheDelayIfTheNodeDoesNotStart() async throws {
        let steps = Steps()
        try await LateListener(delay: .milliseconds(5)) { _ in steps.add("bound") }.run()
        let taken = steps.taken.withLock { $0 }
        #expect(taken == ["bound"])
    }
}
