// Adding or dropping a flag never hides a node's data: the node finds it, or refuses.
import ArgumentParser
import FileIO
import SimulatedIO
import Storage
import SuiteTraits
import Testing

@testable import ServerConfig

@Suite(.shared) struct StoredDataSettingsTests {
    private let disk: SimulatedFileSystem = SimulatedFileSystem(seed: 1)

    private func makeNode(_ name: String, in path: String) throws {
        try DataFolder(path: path, name: name, fileSystem: disk).release()
    }

    private func settled(_ line: String) throws -> ServerConfiguration {
        let options = try NodeOptions.parse(line.split(separator: " ").map(String.init))
        var configuration = try options.sources(environment: [:]).effective().configuration()
        try configuration.settleStoredData(on: disk)
        return configuration
    }

    private func refusal(_ line: String) -> String {
        #expect(throws: ServerError.self, "\(line)") { try settled(line) }?.description ?? ""
    }

    @Test func aNodeThatGetsItsNameKeepsItsFolder() throws {
        #expect(try settled("--id one").data == "data/one")
        try makeNode("one", in: "data")
        let named = try settled("--id one --auth-mode optional")
        #expect(named.data == "data" && named.access.auditFile == "data/audit.log")
        #expect(try settled("--id one --address :7001 --peers :7002").data == "data")
        #expect(try settled("--id one --data elsewhere").data == "elsewhere")
    }

    @Test func anotherNameIsRefusedUnlessItBeginsACluster() throws {
        try makeNode("one", in: "data")
        let path = try settled("--id two").data
        let error = #expect(throws: ServerError.self) { try DataFolder(path: path, name: "two", fileSystem: disk) }
        #expect(error?.description.contains("belongs to the node one") == true)
        #expect(try settled("--id two --address :7001 --peers :7002").data == "data/two")
        try makeNode("two", in: "data/two")
        #expect(try settled("--id two").data == "data/two")
        #expect(try settled("").data == "data")
    }

    @Test func noNodeIsMadeAboveAnother() throws {
        try makeNode("one", in: "data/one")
        #expect(try settled("--id one").data == "data/one")
        for line in ["", "--data data", "--id one --data data"] { #expect(refusal(line).contains("--data data/one")) }
    }

    @Test func twoFoldersOfOneNameAreRefused() throws {
        try makeNode("one", in: "data")
        try makeNode("one", in: "data/one")
        #expect(refusal("--id one").contains("choose one of them"))
        #expect(try settled("--id one --data data/one").data == "data/one")
    }

    @Test func aFolderKeepsItsEngine() throws {
        try makeNode("one", in: "data")
        #expect(try settled("").runtimeOptions.engine == .lsm)
        try disk.createDirectory("data/node/keyvalue/hashlog")
        #expect(try settled("").runtimeOptions.engine == .hashlog)
        #expect(refusal("--engine lsm").contains("leave out --engine lsm"))
        #expect(refusal("--history on").contains("leave out --history on"))
    }
}
