// An imported store behaves as if commands had written it: revisions, versions, counts, history and leases go on.
import Cluster
import Storage
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct KeyspaceImportTests {
    private static let records: [KeyRecord] = [
        KeyRecord(key: [0], value: [], modRevision: 2, createRevision: 2, version: 1),
        KeyRecord(key: [1], value: [10], modRevision: 90, createRevision: 7, version: 12),
        KeyRecord(key: [2], value: [20], modRevision: 100, createRevision: 100, version: 1, lease: -5),
        KeyRecord(key: [3], value: [30], modRevision: 100, createRevision: 8, version: 2, lease: -5),
    ]
    private static let lease = LeaseDescription(id: -5, grantedSeconds: 60, remainingMilliseconds: 20_000)

    private let replica: KeyspaceReplica

    init() throws { replica = try KeyspaceReplica() }

    /// Imports revision 100, and returns the machine of a node that starts on the store.
    private func start(_ records: [KeyRecord], _ leases: [LeaseDescription]) throws -> KeyValueMachine {
        var keys = try KeyspaceImport(into: replica.store, revision: 100, marker: KeyspaceReplica.marker)
        for record in records { try keys.add(record) }
        try keys.finish(leases: leases)
        #expect(replica.store.flushed == replica.store.applied)
        return try KeyValueMachine(store: replica.store, clock: { 0 })
    }

    private func apply(_ actions: [KeyValueCommand.Action], to machine: KeyValueMachine) throws {
        let payload = replica.payload(actions.map { KeyValueCommand(action: $0) })
        _ = try machine.apply(replica.entry(payload, at: Int(replica.store.applied.index) + 1)).get()
    }

    /// Ends the leases that are over at a cluster time, and returns the keys that remain.
    private func remainingKeys(at time: UInt64, _ machine: KeyValueMachine) throws -> [[UInt8]] {
        replica.time = time
        let due = machine.status.leaseMaintenance(at: time, limit: 8)
        try apply((due + [.tick]).map { .maintenance($0) }, to: machine)
        return try replica.records().map(\.key)
    }

    @Test func writesGoOnAndHistoryBeginsAboveTheSource() throws {
        let machine = try start(Self.records, [Self.lease])
        #expect(try replica.records() == Self.records)
        let steps: [TransactionStep] = [.put(KeyPut(key: [1], value: [11])), .delete(.key([2]))]
        try apply([.request(.transaction(KeyTransaction(then: steps)))], to: machine)

        let keys = try replica.keys()
        let changed = KeyRecord(key: [1], value: [11], modRevision: 102, createRevision: 7, version: 13)
        #expect(try replica.records() == [Self.records[0], changed, Self.records[3]])
        #expect(try replica.records(at: 101) == Self.records)
        #expect(try keys.count(from: [], to: nil, at: nil, limit: .max) == 3)
        let events = try keys.events(in: .all, from: 101, withPrevious: true, bytesMax: .max).events
        #expect(events.map(\.previous) == [Self.records[1], Self.records[2]])
        // The events of revision 100 are not known.
        #expect(keys.oldestRevision == 101)
        #expect(throws: KeyspaceError.self) { try keys.events(in: .all, from: 100, withPrevious: false, bytesMax: 99) }
    }

    @Test func aLeaseEndsAfterTheTimeThatItHadLeft() throws {
        let machine = try start(Self.records, [Self.lease])
        #expect(try ImportedKeyspace(replica.store).leases() == [Self.lease])
        #expect(try remainingKeys(at: 20_000, machine).count == 4)
        #expect(try remainingKeys(at: 20_001, machine) == [[0], [1]])
        #expect(try replica.keys().state.leaseCount == 0)
    }

    @Test func aRenewalGivesTheGrantedTime() throws {
        let machine = try start(Self.records, [Self.lease])
        replica.time = 1000
        try apply([.request(.renewLease(id: -5))], to: machine)
        #expect(try remainingKeys(at: 61_000, machine).count == 4)
        #expect(try remainingKeys(at: 61_001, machine) == [[0], [1]])
    }

    @Test func theKeysOfAnEndedLeaseGoAtOnce() throws {
        let machine = try start(Self.records, [])
        #expect(try ImportedKeyspace(replica.store).leases().isEmpty)
        #expect(try remainingKeys(at: 0, machine) == [[0], [1]])
        #expect(try replica.keys().state.leaseCount == 0)
    }

    @Test(arguments: [
        KeyRecord(key: KeyValueLimits.reservedPrefix + [1], modRevision: 5, createRevision: 5, version: 1),
        KeyRecord(key: [UInt8](repeating: 1, count: 65_537), modRevision: 5, createRevision: 5, version: 1),
        KeyRecord(key: [1], modRevision: 101, createRevision: 5, version: 1),
        KeyRecord(key: [1], modRevision: 5, createRevision: 6, version: 1),
        KeyRecord(key: [1], modRevision: 5, createRevision: 0, version: 1),
        KeyRecord(key: [1], modRevision: 5, createRevision: 5, version: 0),
    ])
    func aRecordThatNoCommandCouldWriteIsRefused(record: KeyRecord) {
        #expect(throws: KeyspaceImport.Refusal.self) { try start([record], []) }
    }

    @Test func tooManyLeasesAreRefused() {
        let leases = (1...65_537).map { LeaseDescription(id: $0, grantedSeconds: 5, remainingMilliseconds: 1) }
        #expect(throws: KeyspaceImport.Refusal.tooManyLeases(count: 65_537, limit: 65_536)) { try start([], leases) }
    }
}
