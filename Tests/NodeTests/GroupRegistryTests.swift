// The registry of a node's groups survives a power cut. A lost or damaged registry is never mistaken for an empty one.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import StrataNode

@Suite(.shared) struct GroupRegistryTests {
    private let disk = SimulatedFileSystem(seed: 1)
    private static let path = "data/node/raft/registry"

    init() throws {
        try GroupOpener.prepare("data", disk)
        try disk.syncDirectory("")
    }

    private func open(mustExist: Bool = true) throws -> GroupRegistry {
        try GroupRegistry.open(directory: "data", mustExist: mustExist, fileSystem: disk)
    }

    @Test func whatIsNotedSurvivesAPowerCut() throws {
        let registry = try open(mustExist: false)
        try registry.note(["keyvalue", "controller", "events-3@21"])
        try registry.forget(["keyvalue"])
        disk.crash()
        let again = try open()
        #expect(again.names == ["controller", "events-3@21"] && again.contains("controller"))
        #expect(!again.contains("keyvalue"))
        // As in Docs/Formats/segmented-log.md.
        let head = Array("SGR1".utf8) + [2, 0, 0, 0]
        let names = [10, 0, 0, 0] + Array("controller".utf8) + [11, 0, 0, 0] + Array("events-3@21".utf8)
        #expect(try disk.readFile(Self.path) == head + names + [0x8d, 0x89, 0xf7, 0xb3])
    }

    @Test func oneThatIsDamagedOrGoneIsRefused() throws {
        try open(mustExist: false).note(["controller"])
        let whole = try #require(try disk.readFile(Self.path))
        for place in whole.indices {
            var bytes = whole
            bytes[place] ^= 1
            try disk.replaceFile(Self.path, with: bytes)
            #expect(throws: NodeError.self, "byte \(place)") { try open() }
            try disk.replaceFile(Self.path, with: Array(whole[..<place]))
            #expect(throws: NodeError.self, "cut at \(place)") { try open() }
        }
        try disk.remove(Self.path)
        #expect(throws: NodeError.self) { try open() }
        #expect(try open(mustExist: false).names.isEmpty, "a folder that is older than registries")
    }
}
