// Keys in memory, with every past state, for tests of the evaluation of transactions.
import Testing

@testable import KeyValue

final class MemoryKeyspace: KeyspaceWriter {
    var hasHistory = true
    var oldestRevision: UInt64 = 0
    var now: Int64 = 1000
    private(set) var reads = 0
    private(set) var records: [[UInt8]: KeyRecord] = [:]
    /// The state after each revision.
    private var states: [[[UInt8]: KeyRecord]] = [[:]]
    private var deletions: [[UInt8]: UInt64] = [:]
    private var sortedKeys: [[UInt8]]?
    private var hasWritten = false

    var revision: UInt64 { UInt64(states.count - 1) }

    /// Each key is written under a revision of its own.
    init(_ pairs: KeyValuePairs<String, String> = [:]) throws {
        for (key, value) in pairs { try run(.putting(key, value)) }
    }

    /// Applies a transaction as the state machine does: whole or not at all.
    @discardableResult
    func apply(_ transaction: KeyTransaction) throws -> KeyspaceAnswer.Outcome {
        let before = (records, deletions)
        hasWritten = false
        do {
            let outcome = try transaction.apply(to: self, time: KeyTime(now))
            if hasWritten { states.append(records) }
            return outcome
        } catch {
            guard case .refused(let refusal) = error else { throw error }
            (records, deletions) = before
            sortedKeys = nil
            return .refused(refusal)
        }
    }

    @discardableResult
    func run(_ steps: TransactionStep...) throws -> [StepResult] { try run(all: steps) }

    @discardableResult
    func run(all steps: [TransactionStep]) throws -> [StepResult] {
        let outcome = try apply(KeyTransaction(then: steps))
        guard case .transaction(true, let results) = outcome else { throw Unexpected(outcome: outcome) }
        return results
    }

    func page(_ range: KeyRange = .all, _ change: (inout RangeQuery) -> Void = { _ in }) throws -> RangePage {
        var query = RangeQuery(range)
        change(&query)
        let results = try run(.range(query))
        guard case .range(let page) = results[0] else { throw Unexpected(outcome: .done) }
        return page
    }

    func holds(_ range: KeyRange, _ relation: KeyComparison.Relation, _ target: KeyComparison.Target) throws -> Bool {
        let outcome = try apply(KeyTransaction(if: [KeyComparison(range, relation, target)], then: []))
        guard case .transaction(let succeeded, _) = outcome else { throw Unexpected(outcome: outcome) }
        return succeeded
    }

    /// Stores many records at once.
    func fill(count: Int, value: [UInt8] = [], deadline: Int64? = nil) {
        for number in 0..<count {
            let key = "key\(1_000_000 + number)".asKey
            records[key] = KeyRecord(key: key, value: value, modRevision: revision + 1, deadline: deadline)
        }
        sortedKeys = nil
        states.append(records)
    }

    subscript(key: String) -> KeyRecord? { records[key.asKey] }

    struct Unexpected: Error { let outcome: KeyspaceAnswer.Outcome }

    func record(of key: UnsafeRawBufferPointer, withValue: Bool) throws(KeyspaceError) -> HeldRecord? {
        reads += 1
        return records[Array(key)].map(HeldRecord.init)
    }

    func record(of key: [UInt8], at revision: UInt64) throws(KeyspaceError) -> KeyRecord? {
        reads += 1
        return state(at: revision)[key]
    }

    func forEachRecord(
        from: [UInt8], to: [UInt8]?, at revision: UInt64?, withValues: Bool,
        _ body: (KeyRecord) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        let state = state(at: revision)
        if revision == nil, sortedKeys == nil { sortedKeys = records.keys.sorted { $0.lexicographicallyPrecedes($1) } }
        let keys = revision == nil ? sortedKeys! : state.keys.sorted { $0.lexicographicallyPrecedes($1) }
        var (low, high) = (0, keys.count)
        while low < high {
            let middle = (low + high) / 2
            if keys[middle].lexicographicallyPrecedes(from) { low = middle + 1 } else { high = middle }
        }
        for key in keys[low...] {
            if let to, !key.lexicographicallyPrecedes(to) { return }
            var record = state[key]!
            if !withValues { record.value = [] }
            reads += 1
            guard try body(record) else { return }
        }
    }

    func count(from: [UInt8], to: [UInt8]?, at revision: UInt64?, limit: Int) throws(KeyspaceError) -> Int {
        var count = 0
        try forEachRecord(from: from, to: to, at: revision, withValues: false) { (_) throws(KeyspaceError) in
            count += 1
            return count < limit
        }
        return count
    }

    func lastDeletion(of key: [UInt8]) throws(KeyspaceError) -> UInt64 { deletions[key] ?? 0 }

    func put(key: UnsafeRawBufferPointer, value: HeldBytes, lease: Int64, deadline: Int64?) throws(KeyspaceError) {
        let (key, value) = (Array(key), value.array)
        let old = records[key]
        records[key] = KeyRecord(
            key: key, value: value, modRevision: revision + 1, createRevision: old?.createRevision ?? revision + 1,
            version: (old?.version ?? 0) + 1, lease: lease, deadline: deadline)
        (hasWritten, sortedKeys) = (true, nil)
    }

    func delete(key: UnsafeRawBufferPointer, _ held: HeldRecord) throws(KeyspaceError) {
        let record = held.named(Array(key))
        let stored = records.removeValue(forKey: record.key)
        if hasHistory, stored != record { Issue.record("history needs the whole record that is deleted") }
        deletions[record.key] = revision + 1
        (hasWritten, sortedKeys) = (true, nil)
    }

    func charge(rows: Int, bytes: Int) {}

    func pendingBytes(of key: UnsafeRawBufferPointer) -> Int? {
        records[Array(key)].flatMap { $0.modRevision > revision ? key.count + $0.value.count : nil }
    }

    func releaseValue(of key: UnsafeRawBufferPointer) -> Int {
        guard let bytes = pendingBytes(of: key) else { return 0 }
        records[Array(key)]?.value = []
        return bytes - key.count
    }

    func deleteAll(in database: KeyDatabase, countsValuesOnce: Bool) throws(KeyspaceError) {
        for record in Array(records.values) where KeyDatabase(ofRow: record.key) == database { try delete(record) }
    }

    private func state(at revision: UInt64?) -> [[UInt8]: KeyRecord] { revision.map { states[Int($0)] } ?? records }
}

extension String {
    var asKey: [UInt8] { Array(utf8) }
    var asRange: KeyRange { .key(asKey) }
}

extension TransactionStep {
    static func putting(
        _ key: String, _ value: String, _ expiry: KeyExpiry = .never, lease: Int64? = 0,
        if condition: KeyCondition = .always
    ) -> TransactionStep {
        .put(KeyPut(key: key.asKey, value: value.asKey, expiry: expiry, lease: lease, condition: condition))
    }

    static func getting(_ key: String) -> TransactionStep { .range(RangeQuery(key.asRange)) }
}

extension RangePage {
    /// The keys, one after the other.
    var joinedKeys: String { String(decoding: records.flatMap(\.key), as: UTF8.self) }
}

extension KeyspaceAnswer.Outcome {
    var isRefusedAsTooLarge: Bool {
        if case .refused(.tooLarge) = self { true } else { false }
    }
}
