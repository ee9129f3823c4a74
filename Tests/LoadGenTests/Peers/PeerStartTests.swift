// A peer's cluster that does not become ready is replaced by a new one.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabComparison
@testable import LoadCore

@Suite(.shared) struct PeerStartTests {
    @Test func eachStartGetsAnEmptyFolderUntilOneIsReady() throws {
        let folder = try TemporaryFolder()
        var found: [[String]?] = []
        let ready = try PeerServers.firstReady(of: 5, in: folder.path) { own throws(LoadGenError) -> Int in
            found.append(try? FileManager.default.contentsOfDirectory(atPath: own))
            _ = FileManager.default.createFile(atPath: own + "/n1.log", contents: nil)
            guard found.count == 3 else { throw .cluster("no good answer") }
            return found.count
        }
        #expect(ready == 3)
        #expect(found == [[], [], []])
    }

    @Test(arguments: [(LoadGenError.cluster("no good answer"), 5), (.interrupted, 1), (.failed("no space"), 1)])
    func onlyUnreadyServersAreStartedAgain(error: LoadGenError, expected: Int) throws {
        let folder = try TemporaryFolder()
        var starts = 0
        #expect(throws: LoadGenError.self) {
            try PeerServers.firstReady(of: 5, in: folder.path) { _ throws(LoadGenError) -> Int in
                starts += 1
                throw error
            }
        }
        #expect(starts == expected)
    }
}
