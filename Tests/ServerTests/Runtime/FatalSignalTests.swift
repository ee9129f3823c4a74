// Only the first fatal error is reported, and the process ends even if its services don't stop.
import Logging
import SuiteTraits
import Synchronization
import Testing

@testable import ServerConfig
@testable import ServerRuntime

@Suite(.exclusive) struct FatalSignalTests {
    @Test func theFirstReasonEndsTheProcessWhoeverStillWaits() async {
        let (ends, end) = AsyncStream<String>.makeStream()
        let signal = FatalSignal(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }, timeout: 20) {
            end.yield($0.description)
        }
        signal.fail(.refused("first"))
        signal.fail(.storageFailed("second"))
        #expect(await signal.wait()?.description == "first")
        var iterator = ends.makeAsyncIterator()
        #expect(await iterator.next() == "first", "nobody has stopped, and it ends all the same")
    }
}
