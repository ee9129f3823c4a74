// `node/starts.json`: each start counts one more, and a lost or damaged count never falls below what peers remember.
import Cluster
import FileIO
import Raft
import SimulatedIO
import SuiteTraits
import Testing

@testable import ServerConfig

@Suite(.shared) struct StartRecordTests {
    private static let path = "data/node/starts.json"

    private func disk() throws -> SimulatedFileSystem {
        let disk = SimulatedFileSystem(seed: 1)
        try disk.createDirectory("data/node")
        return disk
    }

    @Test func eachStartCountsOneMoreAndRemembersTheOthers() throws {
        let disk = try disk()
        let first = try StartRecord(folder: "data", fileSystem: disk)
        let peers = KnownRuns([NodeID(7): NodeRun(number: 3, nonce: .max)])
        try first.store(peers)
        let second = try StartRecord(folder: "data", fileSystem: disk)
        #expect(second.run.follows(first.run) == true && second.run.nonce != first.run.nonce)
        #expect(second.peers == peers)
        #expect(try StartRecord(folder: "data", fileSystem: disk).peers == peers)
    }

    /// The file is missing, empty, malformed, or has one changed digit.
    @Test(arguments: [nil, "", "{", "digit"])
    func aLostCountGoesOnAboveWhatPeersRemember(content: String?) throws {
        let disk = try disk()
        let before = try StartRecord(folder: "data", fileSystem: disk, seconds: 1_000)
        _ = try StartRecord(folder: "data", fileSystem: disk, seconds: 1_001)
        if content == "digit" {
            let bytes = try #require(try disk.readFile(Self.path))
            let text = String(decoding: bytes, as: UTF8.self).replacing("1002", with: "1001")
            #expect(Array(text.utf8) != bytes)
            try disk.replaceFile(Self.path, with: Array(text.utf8))
        } else if let content {
            try disk.replaceFile(Self.path, with: Array(content.utf8))
        } else {
            try disk.remove(Self.path)
        }
        let after = try StartRecord(folder: "data", fileSystem: disk, seconds: 1_060)
        #expect(after.run.number > before.run.number + 1)
    }

    @Test func aNewerFormatIsLeftAlone() throws {
        let disk = try disk()
        let newest = "{\"number\":1,\"nonce\":1}"
        let newer = Array("{\"format\":2,\"newest\":\(newest),\"earlier\":[],\"members\":[],\"copies\":[]}".utf8)
        try disk.replaceFile(Self.path, with: newer)
        #expect(throws: ServerError.self) { try StartRecord(folder: "data", fileSystem: disk) }
        #expect(try disk.readFile(Self.path) == newer)
    }
}
