// Tests damage below the cache, read errors that pass, and what the simulated disk tells an oracle about them.
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@Suite(.shared) struct DamageTests {
    private let disk: SimulatedFileSystem = SimulatedFileSystem(seed: 1)
    private let file: any File

    init() throws {
        try disk.createDirectory("data")
        try disk.syncDirectory(".")
        try disk.replaceFile("data/table", with: [UInt8](repeating: 8, count: 3_000))
        file = try disk.open("data/table", .readWrite)
    }

    private func byte(at position: Int, _ caching: FileCaching, on disk: SimulatedFileSystem) throws -> UInt8 {
        let size = FileCaching.alignmentBytes
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: size)
        defer { buffer.deallocate() }
        #expect(try disk.open("data/table", .read, caching).read(into: buffer, at: 0) == 3_000)
        return buffer[position]
    }

    @Test(arguments: [false, true]) func theCacheHidesDamageUntilItIsLost(cutsPower: Bool) throws {
        try disk.damage("data/table", at: 700, mask: 1, isBelowCache: true, mark: 5)
        #expect(try byte(at: 700, .direct, on: disk) == 9)
        #expect(try byte(at: 700, .buffered, on: disk) == 8)
        if cutsPower { disk.crash() } else { disk.evictCache() }
        #expect(try byte(at: 700, .direct, on: disk) == 9)
        #expect(try byte(at: 700, .buffered, on: disk) == 9)
        #expect(disk.flaws(below: "data").map { "\($0.path) \($0.mark)" } == ["data/table 5"])
    }

    @Test func aDirectReadSeesUnsyncedWritesWhichMendTheirSectors() throws {
        try disk.damage("data/table", at: 700, mask: 1, isBelowCache: true, mark: 1)
        try disk.damage("data/table", at: 710, mask: 1, isBelowCache: false, mark: 2)
        try file.write(bytes: [3], at: 600)
        try disk.damage("data/table", at: 720, mask: 1, isBelowCache: true, mark: 3)
        #expect(try [600, 700, 710, 720].map { try byte(at: $0, .direct, on: disk) } == [3, 8, 9, 8])
        #expect(disk.flaws(below: "data").map(\.mark) == [2])
        try file.write(bytes: [8], at: 710)
        #expect(disk.flaws(below: "data") == [])
    }

    @Test(arguments: [.device, .other] as [FileIOError.Reason]) func readErrorsPass(reason: FileIOError.Reason) throws {
        try disk.replaceFile("data/log", with: [1])
        disk.failReads(2, reason: reason, pathSuffixes: ["table"])
        #expect(try disk.readFile("data/log") == [1])
        for _ in 0..<2 {
            #expect(#expect(throws: FileIOError.self) { try file.read(count: 1, at: 0) }?.reason == reason)
        }
        #expect(try file.read(count: 1, at: 0) == [8])
        disk.failReads(.max)
        #expect(throws: FileIOError.self) { try disk.readFile("data/log") }
        disk.failReads(0)
        #expect(try disk.readFile("data/log") == [1])
    }

    @Test func aCopyHasOnlyTheChosenDamage() throws {
        try disk.damage("data/table", at: 1, mask: 1, isBelowCache: true, mark: 1)
        try disk.damage("data/table", at: 2, mask: 1, isBelowCache: false, mark: 2)
        let counters = disk.counters
        #expect(try disk.copy(withFlaws: [1]).readFile("data/table")?.prefix(3) == [8, 9, 8])
        #expect(disk.counters == counters)
        #expect(try file.read(count: 3, at: 0) == [8, 8, 9])
    }

    @Test func anObserverSeesFaultyReadsAndNamesBeforeTheyGo() throws {
        let events = Mutex<[SimulatedEvent]>([])
        try disk.damage("data/table", at: 5, mask: 1)
        disk.observe { [unowned disk] event in
            #expect(disk.flaws(below: "data").count == 1)
            events.withLock { $0.append(event) }
        }
        _ = try file.read(count: 5, at: 0)
        _ = try file.read(count: 6, at: 0)
        try disk.rename("data/table", to: "data/old")
        try disk.removeTree("missing")
        try disk.removeTree("data")
        #expect(
            events.withLock { $0 } == [
                .faultyRead("data/table"), .willRename("data/table", to: "data/old"), .willRemove("data"),
            ])
    }
}
