// Ranges of a draft that also writes: they must show what a store would, and a loop over them must be linear.
import Base
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct DraftRangeTests {
    private func draft(on keys: MemoryKeyspace) -> KeyDraft {
        KeyDraft(on: keys, now: keys.now, bytesMax: 1 << 24) { true }
    }

    private func scan(from: [UInt8], limit: Int) -> TransactionStep {
        var query = RangeQuery(.span(from: from, to: nil), limit: limit, content: .keys)
        query.usedNames = "*".asKey
        return .range(query)
    }

    @discardableResult
    private func run(_ step: TransactionStep, on draft: KeyDraft) throws -> RangePage {
        guard case .transaction(true, let results) = try draft.run(KeyTransaction(then: [step])),
            case .range(let page) = results[0]
        else { return RangePage() }
        return page
    }

    @Test(arguments: 0..<6 as Range<UInt64>) func rangesShowWhatAStoreWould(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let (below, model) = (try MemoryKeyspace(), try MemoryKeyspace())
        for keys in [below, model] { keys.fill(count: 20) }
        let draft = draft(on: below)
        for _ in 0..<300 {
            let (key, database) = ("key\(1_000_000 + random.below(30))", KeyDatabase.all[random.below(4) / 3])
            let step: TransactionStep =
                switch random.below(100) {
                case 0: .deleteAll
                case 1..<20: .putting(key, "new")
                case 20..<55: .delete(key.asRange)
                case 55..<65: .range(RangeQuery(.all, content: .count))
                default: scan(from: random.below(2) == 0 ? [] : key.asKey, limit: 1 + random.below(4))
                }
            let found = try run(step.inside(database), on: draft)
            guard case .range(let page) = try model.run(step.inside(database))[0] else { continue }
            // The model has all databases in one table.
            guard database != .zero || model.records.keys.allSatisfy({ KeyDatabase(ofRow: $0) == .zero }) else {
                try #require(found.records.allSatisfy { KeyDatabase(ofRow: $0.key) == .zero })
                continue
            }
            try #require(found.joinedKeys == page.joinedKeys && found.count == page.count && found.next == page.next)
        }
    }

    @Test func aLoopThatDeletesTheFirstKeysReadsEachOnceAndNoticesANewOne() throws {
        let keys = try MemoryKeyspace()
        keys.fill(count: 600)
        let draft = draft(on: keys)
        var deleted = 0
        while case let page = try run(scan(from: [], limit: 5), on: draft), !page.records.isEmpty {
            for record in page.records { try run(.delete(.key(record.key)), on: draft) }
            deleted += page.records.count
        }
        #expect(deleted == 600 && keys.reads < 5 * 600)
        let conditions = KeyTransaction(if: draft.effects.comparisons, then: [])
        #expect(try keys.apply(conditions) == .transaction(succeeded: true, results: []))
        try keys.run(.putting("key1000300x", "new"))
        #expect(try keys.apply(conditions) == .transaction(succeeded: false, results: []))
    }

    @Test func countsBetweenWritesWalkOnce() throws {
        let keys = try MemoryKeyspace()
        keys.fill(count: 300)
        let draft = draft(on: keys)
        for number in 0..<300 {
            #expect(try run(.range(RangeQuery(.all, content: .count)), on: draft).count == 300 + number)
            try run(.putting("new\(number)", "v"), on: draft)
        }
        #expect(keys.reads < 5 * 300)
    }

    @Test func aPageLooksOnlyAtItsOwnWrites() throws {
        let rows = DraftRows(base: try MemoryKeyspace(), now: 0, bytesMax: 1 << 24)
        let names = (0..<1000).map { "key\(1000 + $0 * 7 % 1000)".asKey }
        var seen: [[UInt8]] = []
        for (number, name) in names.enumerated() {
            try name.lend { try rows.put(key: $0, value: .empty, lease: 0, deadline: nil) }
            try rows.forEachRecord(from: name, to: nil, at: nil, withValues: false) { (record) throws(KeyspaceError) in
                seen.append(record.key)
                return false
            }
            if number % 3 == 0 { try rows.delete(KeyRecord(key: name)) }
        }
        #expect(seen == names && rows.searchCount <= 3 * names.count)
        #expect(try rows.count(from: [], to: nil, at: nil, limit: .max) == 666)
    }
}
