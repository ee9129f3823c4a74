// What the soak counts as a node's use of the disk.
import Base
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabScenarios

@Suite(.shared) struct SoakTests {
    @Test(arguments: [("node/journal", false), ("node/journal.new", false), ("node/journal.log", true)])
    func everyFileButTheJournalIsGrowth(path: String, isGrowth: Bool) throws {
        let folder = try TemporaryFolder()
        try FileManager.default.createDirectory(atPath: folder.path + "/node", withIntermediateDirectories: false)
        let before = try #require(NodeHoldings.of(getpid(), folder: folder.path))
        // A file system can't compress these.
        let bytes = (0..<UInt64(65_536)).map { UInt8(truncatingIfNeeded: SeededRandom.mix($0)) }
        try Data(bytes).write(to: URL(fileURLWithPath: "\(folder.path)/\(path)"))
        let after = try #require(NodeHoldings.of(getpid(), folder: folder.path))
        #expect((after.diskBytes > before.diskBytes) == isGrowth)
    }
}
