// Tests the rows of keys with revisions against a model that remembers every revision, on both engines.
import SimulatedIO
import Storage
import SuiteTraits
import Testing

@testable import KeyValue

/// Writes rows as the format describes them, and remembers what readers must see.
private final class RowBench {
    let store: any StorageEngine
    var state = KeyspaceState(marker: 0x1122_3344_5566_7788, base: 5)
    var newest: [[UInt8]: KeyRecord] = [:]
    var past: [UInt64: [KeyRecord]] = [:]
    var events: [KeyEvent] = []

    init(_ engine: StorageEngineKind, old: [[UInt8]] = []) throws {
        var options = StoreOptions()
        options.lsm.memtableBytes = 64 << 10
        store = try openStore(kind: engine, directory: "kv", fileSystem: SimulatedFileSystem(seed: 1), options: options)
        state.hasHistory = true
        try write { batch in
            for key in old {
                batch.putRow(key: key, value: [9, 9])
                newest[key] = KeyRecord(key: key, value: [9, 9], modRevision: 5, createRevision: 5, version: 1)
            }
        }
        remember()
    }

    func keyspace() throws -> StoredKeyspace<StoreRows> { try #require(try StoredKeyspace(rows: StoreRows(store))) }

    func write(_ fill: (inout WriteBatch) throws -> Void) throws {
        var batch = WriteBatch()
        try fill(&batch)
        state.put(into: &batch)
        _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
        while try store.performMaintenance() {}
    }

    /// One revision. Each key is named once; a nil value deletes it.
    func change(_ changes: [(key: [UInt8], value: [UInt8]?)]) throws {
        let changes = changes.filter { $0.value != nil || newest[$0.key] != nil }
        guard !changes.isEmpty else { return }
        state.revision += 1
        let revision = state.revision
        try write { batch in
            var row = ChangesRow(time: revision)
            for (key, value) in changes {
                let previous = newest[key]
                if let stored = try store.get(key) {
                    batch.putRow(key: KeyspaceRows.old(key, endedBy: revision), value: stored)
                }
                newest[key] = value.map {
                    KeyRecord(
                        key: key, value: $0, modRevision: revision,
                        createRevision: previous?.createRevision ?? revision, version: (previous?.version ?? 0) + 1)
                }
                if let record = newest[key] {
                    batch.putRow(key: key, value: ValueHeader(record).stored(record.value, marker: state.marker))
                } else {
                    batch.deleteRow(key: key)
                }
                let kind: KeyEvent.Kind = value == nil ? .delete : .put
                row.changes.append(ChangesRow.Change(revision: revision, kind: kind, key: key))
                events.append(
                    KeyEvent(kind, newest[key] ?? KeyRecord(key: key, modRevision: revision), previous: previous))
            }
            batch.putRow(key: KeyspaceRows.changes(through: revision), value: row.encoded)
        }
        remember()
    }

    private func remember() {
        past[state.revision] = newest.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }
}

/// Counts the rows that walks visit, and notes where they begin.
final class CountedRows: RowSource {
    let rows: StoreRows
    var visited = 0
    var starts: [[UInt8]] = []

    init(_ store: any StorageEngine) { rows = StoreRows(store) }

    func withRow(
        _ key: UnsafeRawBufferPointer, isCopied: Bool, _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(KeyspaceError) { try rows.withRow(key, isCopied: isCopied, body) }

    func forEachRow(
        from: [UInt8], to: [UInt8]?,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        starts.append(from)
        try rows.forEachRow(from: from, to: to) { (key, value) throws(KeyspaceError) in
            visited += 1
            return try body(key, value)
        }
    }

    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(KeyspaceError) -> [UInt8] {
        visited += count
        return try rows.start(ofLast: count, from: from, to: to)
    }
}

private struct RowRandom: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        let mixed = (state ^ (state >> 30)) &* 0xbf58_476d_1ce4_e5b9
        return mixed ^ (mixed >> 27)
    }
}

private func page(
    _ keys: some KeyspaceReader, from: [UInt8] = [], to: [UInt8]? = nil, at revision: UInt64?, limit: Int = .max
) throws -> [KeyRecord] {
    var found: [KeyRecord] = []
    try keys.forEachRecord(from: from, to: to, at: revision, withValues: true) { (record) throws(KeyspaceError) in
        found.append(record)
        return found.count < limit
    }
    return found
}

@Suite(.shared) struct StoredKeyspaceTests {
    /// Keys that are prefixes of each other, full of the bytes that escaping uses, on both sides of the reserved rows.
    private static let keys: [[UInt8]] = {
        let letters: [[UInt8]] = [[0], [1], [0x61], [0xFE], [0xFF]]
        let pairs: [[UInt8]] = letters.flatMap { first in letters.map { first + $0 } }
        let triples: [[UInt8]] = pairs.flatMap { first in letters.map { first + $0 } }
        return letters + pairs + triples + [Array(ReservedKeys.prefix.dropLast()), ReservedKeys.end]
    }()

    @Test func theCountsOfAListInPagesWalkEachKeyOnlyAFewTimes() throws {
        let names = (0..<2000).map { [0x61, UInt8($0 >> 8), UInt8($0 & 0xFF)] }
        let bench = try RowBench(.lsm)
        try bench.change(names.map { ($0, [1]) })
        let listed = bench.state.revision
        let (counts, end) = (RangeCounts(), [UInt8]?([0x62]))
        var visited = 0
        for first in stride(from: 0, to: names.count, by: 50) {
            let rows = CountedRows(bench.store)
            var keys = try #require(try StoredKeyspace(rows: rows))
            keys.counts = counts
            let found = try keys.count(from: names[first], to: end, at: first == 0 ? nil : listed, limit: .max)
            #expect(found == names.count - first)
            visited += rows.visited
            try bench.change([(names[first + 49], nil), (names[first + 20] + [0], [2])])
        }
        #expect(visited < 3 * names.count)

        var keys = try bench.keyspace()
        keys.counts = counts
        var random = RowRandom(state: 3)
        for _ in 0..<200 {
            let (from, to) = (
                names.randomElement(using: &random)!, [end, nil, names[900]].randomElement(using: &random)!
            )
            let revision = listed + UInt64.random(in: 0..<3, using: &random)
            let limit = Bool.random(using: &random) ? Int.max : 300
            let expected = bench.past[revision]!.count { KeyRange.span(from: from, to: to).contains($0.key) }
            #expect(try keys.count(from: from, to: to, at: revision, limit: limit) == min(expected, limit))
        }
    }

    @Test(arguments: StorageEngineKind.allCases, [1, 2] as [UInt64])
    func everyRevisionReadsAsItWas(engine: StorageEngineKind, seed: UInt64) throws {
        var random = RowRandom(state: seed)
        let bench = try RowBench(engine, old: Array(Self.keys.shuffled(using: &random).prefix(40)))
        for step in 0..<150 {
            let chosen = [[0x61]] + Self.keys.shuffled(using: &random).prefix(4).filter { $0 != [0x61] }
            try bench.change(chosen.map { ($0, Int.random(in: 0..<3, using: &random) == 0 ? nil : [UInt8(step)]) })
        }
        let keys = try bench.keyspace()
        #expect(try page(keys, at: nil) == bench.past[keys.revision])
        #expect(try keys.count(from: [], to: nil, at: nil, limit: .max) == bench.newest.count)
        #expect(try keys.record(of: KeyspaceRows.state) == nil)
        for revision in stride(from: keys.oldestRevision, through: keys.revision, by: 7) {
            let all = try #require(bench.past[revision])
            #expect(try page(keys, at: revision) == all)
            let ends = Self.keys.shuffled(using: &random).prefix(2).sorted { $0.lexicographicallyPrecedes($1) }
            let part = all.filter { KeyRange.span(from: ends[0], to: ends[1]).contains($0.key) }
            #expect(try page(keys, from: ends[0], to: ends[1], at: revision, limit: 9) == Array(part.prefix(9)))
            #expect(try keys.count(from: ends[0], to: ends[1], at: revision, limit: 50) == min(part.count, 50))
            #expect(try Self.keys.compactMap { try keys.record(of: $0, at: revision) }.count == all.count)
            #expect(try all.map { try keys.record(of: $0.key, at: revision) } == all.map(Optional.some))
        }
        for range in [KeyRange.all, .prefix([0]), .key([0x61])] {
            var events: [KeyEvent] = []
            var next = keys.oldestRevision
            while next <= keys.revision {
                let batch = try keys.events(in: range, from: next, withPrevious: true, bytesMax: 20, changesMax: 30)
                try #require(batch.revision >= next)
                events += batch.events
                next = batch.revision + 1
            }
            #expect(events == bench.events.filter { range.contains($0.record.key) })
        }
        #expect(throws: KeyspaceError.self) { try keys.events(in: .all, from: 4, withPrevious: false, bytesMax: 1) }
    }

    @Test(arguments: StorageEngineKind.allCases) func theLongestKeysHaveAllRows(engine: StorageEngineKind) throws {
        let bench = try RowBench(engine)
        let long = ([0, 0xFF] as [UInt8]).map { [UInt8](repeating: $0, count: KeyValueLimits.keyBytesMax) }
        for value: UInt8 in [1, 2] { try bench.change(long.map { ($0, [value]) }) }
        try bench.write { batch in
            for key in long {
                batch.putRow(key: KeyspaceRows.due(key, deadline: 7), value: [])
                batch.putRow(key: KeyspaceRows.attached(key, to: -1), value: [])
                bench.state.noteDue(DuePosition(key, deadline: 7))
            }
        }
        try bench.store.flush()
        let keys = try bench.keyspace()
        #expect(try page(keys, at: 6).map(\.value) == [[1], [1]])
        #expect(try keys.dueKeys(before: 8, limit: 9).map(\.key.count) == long.map(\.count))
        var attached: [UInt8] = []
        try keys.forEachAttachedKey(of: -1) { (key) throws(KeyspaceError) in
            attached.append(key[0])
            return true
        }
        #expect(attached == [0, 0xFF])
        try bench.write { batch in
            for span in KeyspaceRows.userSpans { batch.deleteRows(from: span.from, to: span.to) }
        }
        #expect(try page(bench.keyspace(), at: nil).count == 0)
        #expect(try page(keys, at: nil).count == 2)
    }

    @Test func aPageVisitsAsManyRowsInAStoreTenTimesAsLarge() throws {
        var visits: [[Int]] = []
        for size in [200, 2000] {
            let bench = try RowBench(.lsm)
            let names = [[0]] + (0..<size).map { Array("key\(10_000 + $0)".utf8) }
            for value: UInt8 in [1, 2] { try bench.change(names.map { ($0, [value]) }) }
            visits.append(
                try [nil, 6].map { (revision: UInt64?) in
                    let rows = CountedRows(bench.store)
                    let found = try page(StoredKeyspace(rows: rows, state: bench.state), at: revision, limit: 10)
                    #expect(found.map(\.key) == Array(names.prefix(10)))
                    return rows.visited
                })
        }
        #expect(visits[0] == visits[1] && visits[0][0] == 10)
    }

    @Test(arguments: StorageEngineKind.allCases) func aSweepNeverWalksOverItsTombstones(engine: StorageEngineKind)
        throws
    {
        let bench = try RowBench(engine)
        let due = (0..<600).map { DueKey(key: Array("session:\($0)".utf8), deadline: [-3, 50, 100][$0 % 3]) }
        try bench.write { batch in
            for key in due {
                batch.putRow(key: key.row, value: [])
                bench.state.noteDue(key.position)
            }
        }
        var swept: [DueKey] = []
        for _ in 0..<20 {
            let rows = CountedRows(bench.store)
            let found = try StoredKeyspace(rows: rows, state: bench.state).dueKeys(before: 100, limit: 32)
            if let last = swept.last { #expect(rows.starts.allSatisfy { last.row.lexicographicallyPrecedes($0) }) }
            swept += found
            try bench.write { batch in for key in found { batch.deleteRow(key: key.row) } }
            bench.state.firstDue = try bench.keyspace().nextDue()
        }
        #expect(swept == due.filter { $0.deadline < 100 }.sorted { $0.position < $1.position })
        #expect(bench.state.firstDue?.deadline == 100)
    }

    @Test func headersAndRowsDecodeAsTheyWereEncoded() throws {
        let headers = [
            ValueHeader(modRevision: 1), ValueHeader(modRevision: 9, deadline: 0),
            ValueHeader(modRevision: .max, createRevision: 1, version: .max, lease: .min, deadline: -1),
        ]
        for header in headers {
            let stored = header.stored([7], marker: 42)
            let parsed = stored.withUnsafeBytes { ValueHeader.parse($0, marker: 42) }
            #expect(parsed?.header == header && parsed?.valueStart == stored.count - 1)
            let foreign = stored.withUnsafeBytes { ValueHeader.parse($0, marker: 43) }
            #expect(foreign == nil)
            for count in 0..<stored.count - 1 {
                let cut = stored.prefix(count).withUnsafeBytes { ValueHeader.parse($0, marker: 42) }
                #expect(cut == nil)
            }
        }
        let lease = LeaseRow(id: -5, grantedSeconds: 60, deadline: .max, renewal: 3, isEnding: true)
        let bench = try RowBench(.lsm)
        bench.state.clusterTime = .max
        bench.state.noteDue(DuePosition(deadline: .min, hash: .max))
        try bench.write { $0.putRow(key: KeyspaceRows.lease(-5), value: lease.encoded) }
        #expect(try KeyspaceState.read(from: bench.store) == bench.state)
        #expect(try bench.keyspace().leases() == [lease])
        let row = try #require(try bench.store.get(KeyspaceRows.state))
        for count in 0..<row.count {
            #expect(throws: StorageError.self) { try KeyspaceState(row: Array(row.prefix(count))) }
        }
        #expect(ReservedKeys.prefix == KeyValueLimits.reservedPrefix)
        #expect(KeyspaceRows.hash(Array("a".utf8)) == 0xaf63_dc4c_2962_30c0)
    }
}
