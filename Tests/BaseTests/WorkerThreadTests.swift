// Worker threads show their names in /proc and return their results in order.
import Base
import Foundation
import SuiteTraits
import Testing

@Suite(.exclusive) struct WorkerThreadTests {
    /// The names of this process's threads, as the kernel has them.
    private static func names() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: "/proc/self/task").compactMap { thread in
            // A thread may end between the listing and the reading.
            try? String(contentsOfFile: "/proc/self/task/\(thread)/comm", encoding: .utf8)
                .trimmingCharacters(in: .newlines)
        }
    }

    @Test(arguments: [("strata-log-1", "strata-log-1"), ("a-name-of-many-letters", "a-name-of-many-")])
    func theKernelKnowsTheName(given: String, shown: String) throws {
        let (hasBegun, mayEnd) = (Occurrence(), Occurrence())
        let thread = WorkerThread(name: given) {
            hasBegun.happen()
            _ = mayEnd.wait(seconds: 60)
        }
        #expect(hasBegun.wait(seconds: 10))
        #expect(try Self.names().contains(shown))
        mayEnd.happen()
        #expect(thread.join(seconds: 10))
    }

    @Test func resultsComeInTheOrderOfTheNumbers() {
        #expect(WorkerThread.runAll(8, name: "square") { $0 * $0 } == [0, 1, 4, 9, 16, 25, 36, 49])
    }
}
