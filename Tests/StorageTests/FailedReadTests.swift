// A read that fails and then works again leaves no trace in a store. One that keeps failing is reported, and the store
// opens again afterwards.
import FileIO
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct FailedReadTests {
    /// A store with a compaction or a merge to do. An LSM store also has a flush to do, which starts a new manifest.
    private static func busyStore(_ kind: StorageEngineKind) throws -> SmallStore {
        let small = try SmallStore(kind)
        let keys = NumberedKeys(store: small.store)
        for count in [120, 80] {
            try keys.put(0..<count, valueBytes: count / 4)
            try small.store.flush()
        }
        if let store = small.store as? LSMStore {
            try keys.put(0..<20)
            _ = try store.tree.sealAll()
            store.versions.retireManifest()
        }
        return small
    }

    @Test(arguments: StorageEngineKind.allCases, [FileIOError.Reason.device, .other])
    func maintenanceOutlastsEachFailedRead(kind: StorageEngineKind, reason: FileIOError.Reason) throws {
        let model = try Self.busyStore(kind)
        let (hash, before) = (try model.store.stateHash(), model.system.counters.reads)
        while try model.store.performMaintenance() {}
        let reads = model.system.counters.reads - before
        #expect(reads > 2)
        for read in 0..<reads {
            let small = try Self.busyStore(kind)
            small.system.failNext(operation: .read, reason: reason, after: read)
            while try small.store.performMaintenance() {}
            #expect(small.store.activity.fileBytes == model.store.activity.fileBytes, "read \(read)")
            #expect(try small.files.count == model.files.count, "read \(read)")
            try NumberedKeys(store: small.store).delete(999..<1000)
            try small.store.flush()
            small.store.close()
            #expect(try SmallStore.open(kind, small.system).stateHash() == hash, "read \(read)")
        }
    }

    @Test(arguments: StorageEngineKind.allCases, [4, 5])
    func aReadThatKeepsFailingIsReportedAfterPauses(kind: StorageEngineKind, failures: Int) throws {
        let small = try Self.busyStore(kind)
        try small.store.flush()
        let (hash, keys) = (try small.store.stateHash(), NumberedKeys(store: small.store))
        let bytes = small.store.activity.fileBytes
        for _ in 0..<failures { small.system.failNext(operation: .read, reason: .device) }
        #expect(try keys.idle(calls: 100) == 4)
        if failures == 4 {
            try keys.idle()
            #expect(small.store.activity.fileBytes < bytes)
        } else {
            #expect(#expect(throws: StorageError.self) { try keys.idle() }?.isFailedRead == true)
        }
        small.store.close()
        let again = try SmallStore.open(kind, small.system)
        try NumberedKeys(store: again).idle()
        #expect(try again.stateHash() == hash)
    }

    @Test func aCompactionOnRequestThatFailsToReadCanBeRepeated() throws {
        let small = try Self.busyStore(.lsm)
        let store = try #require(small.store as? LSMStore)
        try store.flush()
        small.system.failNext(operation: .read, reason: .device)
        #expect(throws: StorageError.self) { try store.compact() }
        try store.compact()
        #expect(try store.verify().entries == 120)
    }

    @Test(arguments: StorageEngineKind.allCases) func aFailedReadIsNotRemembered(kind: StorageEngineKind) throws {
        let small = try SmallStore(kind)
        try small.write()
        let (store, value) = (small.store, [UInt8](repeating: 7, count: 20))
        small.system.failNext(operation: .read, reason: .device)
        #expect(throws: StorageError.self) { try store.get(paddedKey(299)) }
        #expect(try store.get(paddedKey(299)) == value)
        // Wrong bytes that pass: the first key's record or block.
        let path = try #require(try small.files.first)
        try small.system.damage(path, at: 60, mask: 1)
        store.prefetch([paddedKey(0), paddedKey(1)])
        #expect(throws: StorageError.self) { try store.get(paddedKey(0)) }
        #expect(throws: StorageError.self) { try store.scan(from: [], to: nil, limit: .max) }
        try small.system.damage(path, at: 60, mask: 1)
        #expect(try store.get(paddedKey(0)) == value)
        #expect(try store.scan(from: [], to: nil, limit: .max).count == 300)
    }

    @Test(arguments: StorageEngineKind.allCases) func anOpenThatFailsToReadLosesNothing(kind: StorageEngineKind) throws
    {
        var (read, hasFailed) = (0, true)
        while hasFailed {
            let small = try SmallStore(kind)
            try NumberedKeys(store: small.store).put(0..<50)
            try small.store.flush()
            small.store.close()
            let before = small.system.counters.reads
            small.system.failNext(operation: .read, reason: .device, after: read)
            let first = try? SmallStore.open(kind, small.system)
            hasFailed = small.system.counters.reads - before > read
            if hasFailed {
                let store = try first ?? SmallStore.open(kind, small.system)
                #expect(try store.scan(from: [], to: nil, limit: .max).count == 50, "read \(read)")
            }
            read += 1
        }
        #expect(read > 2)
    }

    @Test func damageIsStatedWithoutAdviceToRemoveTheStore() {
        #expect(
            "\(StorageError.corruption(path: "a/b", position: 7, detail: "why"))" == "a/b is corrupt at byte 7: why")
        #expect("\(StorageError.missingFile(path: "a/b"))" == "a/b is missing")
    }

    @Test func anIteratorThatFailsToReadNeedsASeek() throws {
        let small = try SmallStore(.lsm)
        try small.write()
        let store = try #require(small.store as? LSMStore)
        var iterator = store.makeIterator()
        try iterator.seekToFirst()
        small.system.failNext(operation: .read, reason: .device)
        var hasFailed = false
        while iterator.isValid, !hasFailed { hasFailed = (try? iterator.next()) == nil }
        let isValid = iterator.isValid
        #expect(hasFailed && !isValid)
        var count = 0
        try iterator.seekToFirst()
        while iterator.isValid {
            count += 1
            try iterator.next()
        }
        #expect(count == 300)
    }
}
