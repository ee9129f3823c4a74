// Uses the engine as a program for release 21de153 did, with the imports that such a program had. Each test is marked
// deprecated, so that the old names cause no warning. Never update these tests to the current names.
import Cluster
import FileIO
import KeyValue
import Memory
import Raft
import SegmentedLog
import SimulatedIO
import Storage
import SuiteTraits
import Synchronization
import Testing

@Suite(.shared) struct DeprecatedFormTests {
    private let disk = SimulatedFileSystem(seed: 1)

    private func put(_ key: UInt8) throws -> WriteBatch {
        var batch = WriteBatch()
        try batch.put(key: [key], value: [key])
        return batch
    }

    @available(*, deprecated)
    @Test func aStoreIsWrittenFrozenAndSalvaged() throws {
        var wal = WALOptions()
        #expect(wal.fileBytes == 64 << 20 && wal.groupBytesMax == 1 << 20 && wal.waitSecondsMax == 30)
        (wal.fileBytes, wal.groupBytesMax) = (32 << 10, 4096)
        var options = StandaloneOptions()
        options.wal = wal
        options.wal.waitSecondsMax = 5
        #expect(options.wal.fileBytes == 32 << 10 && options.wal.groupBytesMax == 4096)
        #expect(options.wal.waitSecondsMax == 5)
        let store = try StandaloneStore.open(directory: "data", fileSystem: disk, options: options)
        try store.write(put(9), durability: .none)
        let frozen: any FrozenStore = store.engine.freeze()
        for level in Durability.allCases.sorted() {
            let before = disk.counters
            try store.write(put(level.rawValue), durability: level)
            let isSynced = disk.counters.syncs + disk.counters.durableWrites > before.syncs + before.durableWrites
            #expect(isSynced == (level == .power))
        }
        #expect(try frozen.hash(apart: []).count == 1)
        store.close()
        disk.crash()
        #expect(try StorageSalvage.salvage("data", to: "saved", fileSystem: disk, wal: wal).keys == 4)
    }

    @available(*, deprecated)
    @Test func severalThreadsFillASkipListAndAnArena() async throws {
        final class Shared: Sendable {
            let list: SkipList
            let arena: Arena
            init() throws {
                list = try SkipList(capacity: 1 << 20, source: PageSource(.system), seed: 1)
                arena = try Arena(capacity: 64 + 8 * 4000, source: PageSource(.system))
            }
        }
        let shared = try Shared()
        let offsets = await withTaskGroup(of: [UInt32].self) { group in
            for thread in 0..<4 as Range<UInt64> {
                group.addTask {
                    let writer = SkipListWriter(shared.list, seed: thread)
                    var offsets: [UInt32] = []
                    for number in stride(from: thread, to: 4000, by: 4) {
                        let isInserted = withUnsafeBytes(of: number.bigEndian) {
                            shared.list.insertConcurrently(
                                key: $0, sequence: number, kind: .put, value: $0, writer: writer)
                        }
                        if isInserted { offsets.append(shared.arena.allocateConcurrently(bytes: 8)) }
                    }
                    return offsets
                }
            }
            return await group.reduce([], +)
        }
        let overflow = shared.arena.allocateConcurrently(bytes: 8)
        #expect(offsets.sorted() == Array(8..<4008) && overflow == 0)
        var sequences: [UInt64] = []
        var node = shared.list.firstNode
        while node != 0 {
            sequences.append(shared.list.sequence(of: node))
            node = shared.list.node(after: node)
        }
        #expect(sequences == Array(0..<4000))
    }

    @available(*, deprecated)
    @Test func memoryIsAllocated() throws {
        let memory = try MemoryPiece.allocate(bytes: 1000, from: .system)
        defer { MemoryPiece.free(memory) }
        #expect(MemoryPiece.heldBytes(memory) >= 1000 && MemoryPiece.allocator(of: memory) == .system)
    }

    @available(*, deprecated)
    @Test(arguments: [0, 4096] as [UInt64]) func aLogWritesZerosAheadIfAsked(bytes: UInt64) throws {
        var options = SegmentedLog.Options()
        options.preallocateBytes = bytes
        let log = try SegmentedLog.open(directory: "log", fileSystem: disk, options: options)
        var frames = FrameBatch()
        frames.append(kind: .command, index: 1, term: 1, baseOffset: 0, recordCount: 0, payload: [1])
        try log.append(frames, durability: .power)
        let size = try disk.open("log/00000000000000000000.log", .read).size()
        #expect((size > log.byteCount) == (bytes > 0) && (options.preallocateBytes > 0) == (bytes > 0))
        #expect(FrameKind(rawValue: 7) == .mark)
    }

    @Test func diskFaultsComeWithTheSimulatedDisk() {
        #expect(DiskFault.Kind.allCases.allSatisfy { DiskFault(parsing: DiskFault($0).description) == DiskFault($0) })
    }

    /// Implements only the requirements that the protocol had then.
    @available(*, deprecated)
    private final class OwnSnapshots: SnapshotStore {
        let inner: any SnapshotStore
        init(_ inner: any SnapshotStore) { self.inner = inner }
        var fileSystem: any FileSystem { inner.fileSystem }
        var format: String { inner.format }
        var incomingFolder: String { inner.incomingFolder }
        var flushed: SnapshotPoint { inner.flushed }
        var membershipFile: MembershipFile { inner.membershipFile }
        func flush() throws(SnapshotFailure) { try inner.flush() }
        func checkpoint(_ number: UInt64) throws(SnapshotFailure) -> SnapshotCheckpoint { try inner.checkpoint(number) }
        func sending(_ isUnderWay: Bool) { inner.sending(isUnderWay) }
        func install(_ manifest: SnapshotManifest, log: SegmentedLog) throws(SnapshotFailure) {
            try inner.install(manifest, log: log)
        }
    }

    @available(*, deprecated)
    @Test func theKeyValueGroupMakesACheckpoint() throws {
        let store = SwitchableStore(try openStore(kind: .lsm, directory: "keys/lsm", fileSystem: disk))
        defer { store.close() }
        _ = try store.apply(put(1), at: LogPosition(index: 3, term: 2))
        let snapshots: any SnapshotStore = KeyValueSnapshots(
            store: store, membershipFile: MembershipFile(path: "members", fileSystem: disk), directory: "keys",
            kind: .lsm, options: StoreOptions(), fileSystem: disk)
        #expect(try OwnSnapshots(snapshots).checkpoint(1).point == SnapshotPoint(index: 3, term: 2))
    }

    @available(*, deprecated)
    @Test func theHostsCountersAndLimitsAreRead() {
        let inbox = HostInbox {}
        let held = inbox.counters.heldNanoseconds.load(ordering: .relaxed)
        #expect(held == 0 && ClusterHost.momentsMax == 64 && HostInbox.proposalBytesMax >= 64 << 20)
    }
}
