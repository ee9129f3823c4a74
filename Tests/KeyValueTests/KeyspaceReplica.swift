// A state machine over a store, fed entry by entry with chosen clocks. It keeps its log, so that it can crash.
import Raft
import SegmentedLog
import SimulatedIO
import Storage
import Testing

@testable import Cluster
@testable import KeyValue

/// One replica of the keys.
final class KeyspaceReplica {
    static let marker: UInt64 = 0x51A7_A000_1234_5678

    private let fileSystem = SimulatedFileSystem(seed: 1)
    private let engine: StorageEngineKind
    private let limits: ApplyLimits
    private var log: [[UInt8]] = []
    let store: SwitchableStore
    private(set) var machine: KeyValueMachine
    /// The cluster time and the Unix time of the next entries.
    var time: UInt64 = 0
    var now: Int64 = 1_000_000

    init(_ engine: StorageEngineKind = .lsm, limits: ApplyLimits = ApplyLimits()) throws {
        self.engine = engine
        self.limits = limits
        try fileSystem.createDirectory("kv")
        store = SwitchableStore(try Self.open(engine, fileSystem))
        machine = try Self.machine(store, limits)
    }

    private static func open(
        _ engine: StorageEngineKind, _ system: SimulatedFileSystem
    ) throws(StorageError) -> any StorageEngine {
        var options = StoreOptions()
        options.lsm.memtableBytes = 256 << 10
        return try openStore(kind: engine, directory: "kv", fileSystem: system, options: options)
    }

    private static func machine(_ store: SwitchableStore, _ limits: ApplyLimits) throws -> KeyValueMachine {
        let machine = try KeyValueMachine(
            store: store, clock: { 0 }, wallClock: AgreedClock(of: nil, wall: { 77 }), seed: 1)
        machine.limits = limits
        return machine
    }

    /// Reopens the store and applies the entries that its files lack.
    func restart(flush: Bool) throws {
        if flush { try store.flush() }
        try store.replace { () throws(StorageError) in try Self.open(engine, fileSystem) }
        machine = try Self.machine(store, limits)
        for index in Int(store.applied.index)..<log.count { _ = try machine.apply(entry(log[index], at: index + 1)) }
    }

    /// Takes over another replica's store, as after a snapshot.
    func receive(from other: KeyspaceReplica, beforeTheHostKnows: () -> Void = {}) throws {
        try store.replace { other.store.current }
        log = other.log
        beforeTheHostKnows()
        machine.didInstallSnapshot(through: store.applied.index)
    }

    func entry(_ payload: [UInt8], at index: Int) -> CommittedEntry {
        let header = FrameHeader(
            kind: .command, payloadCount: UInt32(payload.count), recordCount: 0, index: UInt64(index), term: 1,
            baseOffset: 0)
        return CommittedEntry(header: header, payload: payload[...])
    }

    func apply(payload: [UInt8]) throws -> [Result<UInt64, RequestError>] {
        log.append(payload)
        let result = try machine.apply(entry(payload, at: log.count))
        return machine.answers.isEmpty ? [result] : machine.answers
    }

    /// A stamped list of the second form.
    func payload(_ commands: [KeyValueCommand]) -> [UInt8] {
        var payload = CommandList.encode(commands)
        CommandList.stamp(&payload, time: time, keyspace: .init(unixMilliseconds: now, marker: Self.marker))
        return payload
    }

    @discardableResult
    func apply(_ actions: KeyValueCommand.Action...) throws -> [Result<UInt64, RequestError>] {
        try apply(payload: payload(actions.map { KeyValueCommand(action: $0) }))
    }

    /// The answer to a request of the last entry.
    func answer(_ place: Int = 0) throws -> KeyspaceAnswer {
        try #require(place < machine.answerBytes.count)
        return try #require(KeyspaceAnswer.decode(machine.answerBytes[place][...]))
    }

    @discardableResult
    func perform(_ request: KeyspaceRequest) throws -> KeyspaceAnswer.Outcome {
        try apply(.request(request))
        return try answer().outcome
    }

    @discardableResult
    func run(_ steps: [TransactionStep]) throws -> KeyspaceAnswer.Outcome {
        try perform(.transaction(KeyTransaction(then: steps)))
    }

    func keys() throws -> StoredKeyspace<StoreRows> { try #require(try StoredKeyspace(rows: StoreRows(store))) }

    func records(at revision: UInt64? = nil) throws -> [KeyRecord] {
        var records: [KeyRecord] = []
        try keys().forEachRecord(from: [], to: nil, at: revision, withValues: true) { (record) throws(KeyspaceError) in
            records.append(record)
            return true
        }
        return records
    }

    /// The ring's events from a revision on; nil if it does not reach back so far.
    func events(from revision: UInt64) -> [KeyEvent]? {
        machine.changes.slice(from: revision, bytesMax: .max)?.lists.flatMap { list in
            var events: [KeyEvent] = []
            list.forEach { change in
                if change.revision >= revision { events.append(list.event(at: change.offset)) }
                return true
            }
            return events
        }
    }

    /// The number of reserved rows whose names begin with `name`.
    func rowCount(_ name: String) throws -> Int {
        let prefix = KeyValueLimits.reservedPrefix + Array(name.utf8)
        return try store.scan(from: prefix, to: prefix + [0xFF, 0xFF], limit: 1_000_000).count
    }

    /// Proposes what a keeper would, until nothing is due.
    func keepUp() throws {
        for _ in 0..<1000 {
            var round = machine.status.leaseMaintenance(at: time, limit: 8)
            if let sweep = machine.status.nextSweep, sweep <= time { round.append(.sweepHistory) }
            if let first = machine.status.state?.firstDue, first.deadline < now {
                round.append(.expire(try keys().dueKeys(before: now, limit: 8)))
            }
            guard !round.isEmpty else { return }
            _ = try apply(payload: payload(round.map { KeyValueCommand(action: .maintenance($0)) }))
        }
        Issue.record("the upkeep never ends")
    }
}

extension WriteBatch {
    /// Puts, and for a nil value a delete.
    init(writing writes: [(key: [UInt8], value: [UInt8]?)]) throws {
        self.init()
        for (key, value) in writes {
            if let value { try put(key: key, value: value) } else { try delete(key: key) }
        }
    }
}
