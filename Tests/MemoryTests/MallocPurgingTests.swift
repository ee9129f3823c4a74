// jemalloc's background thread can be started while the process runs.
import SuiteTraits
import Testing

@testable import Memory

@Suite(.shared) struct MallocPurgingTests {
    @Test func itStartsAndASecondStartDoesNoHarm() {
        MallocPurging.start()
        #expect(MallocPurging.isRunning)
        MallocPurging.start()
        #expect(MallocPurging.isRunning)
    }
}
