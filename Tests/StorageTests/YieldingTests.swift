// What a store offers an owner whose log shares the disk: tables that are synced in steps, and how urgent its work is.
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct YieldingTests {
    private func write(_ store: LSMStore, keys: Int, valueBytes: Int) throws {
        var batch = WriteBatch()
        for key in 0..<keys { try batch.put(key: paddedKey(key), value: [UInt8](repeating: 1, count: valueBytes)) }
        _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
    }

    @Test func aTableIsSyncedInSteps() throws {
        let syncs = try [nil, UInt64(1 << 20)].map { step in
            let disk = SimulatedFileSystem(seed: 1)
            let options = LSMStoreTests.options { $0.tableSyncBytes = step }
            let store = try LSMStoreTests.open(disk, options)
            try write(store, keys: 56, valueBytes: 64 << 10)
            try store.flush()
            return disk.counters.syncs
        }
        #expect(syncs[1] - syncs[0] == 3)
    }

    @Test func slackShrinksAsLevel0GrowsAndEndsWhileAFlushIsDue() throws {
        let options = LSMStoreTests.options { ($0.level0Trigger, $0.memtableBytes) = (2, 16 << 10) }
        let store = try LSMStoreTests.open(SimulatedFileSystem(seed: 1), options)
        let slack = try (1...8).map { _ in
            try write(store, keys: 2, valueBytes: 10)
            try store.flush()
            return store.maintenanceSlack
        }
        #expect(slack == [1, 1, 1, 1, 0.75, 0.5, 0.25, 0])
        while try store.performMaintenance() {}
        #expect(store.maintenanceSlack == 1)
        for _ in 0..<2 { try write(store, keys: 1, valueBytes: 12 << 10) }
        #expect(store.maintenanceSlack == 0)
    }
}
