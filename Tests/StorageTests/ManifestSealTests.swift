// A seal becomes durable only with the next edit, so a power cut may lose the seal and keep that edit.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct ManifestSealTests {
    private let whole: [UInt8]
    /// The position of the seal between the two edits.
    private let seal: Int

    init() throws {
        let system = SimulatedFileSystem(seed: 1)
        try system.createDirectory("m")
        var manifest = try Manifest(creating: 3, state: ManifestState(store: 7), directory: "m", fileSystem: system)
        var edit = VersionEdit()
        edit.lastSequence = 1
        try manifest.append(edit)
        seal = Int(manifest.position) - Manifest.headerBytes
        edit.lastSequence = 2
        try manifest.append(edit)
        whole = try system.bytes("m/" + Manifest.name(3))
    }

    /// Loads the manifest with zeros in `lost`, which is relative to the seal between the edits.
    private func load(losing lost: Range<Int>, hasLastSeal: Bool) throws -> ManifestState {
        var content = Array(whole.dropLast(hasLastSeal ? 0 : Manifest.headerBytes))
        for offset in lost { content[seal + offset] = 0 }
        return try Manifest.load(content, number: 3, path: "m")
    }

    @Test(arguments: [0..<16, 0..<8, 8..<16]) func anEditOutlivesTheSealBeforeIt(lost: Range<Int>) throws {
        #expect(try load(losing: lost, hasLastSeal: false).lastSequence == 2)
    }

    @Test func aBrokenSealThatWasSyncedIsDamage() {
        #expect(throws: StorageError.self) { try load(losing: 0..<16, hasLastSeal: true) }
    }

    @Test func aLostSealDoesNotHideABrokenEdit() {
        #expect(throws: StorageError.self) { try load(losing: -8..<16, hasLastSeal: false) }
        #expect(throws: StorageError.self) { try load(losing: 0..<24, hasLastSeal: true) }
    }
}
