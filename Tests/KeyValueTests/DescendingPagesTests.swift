// A list in descending pages has every key once, and costs about as much as its keys.
import Base
import Storage
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct DescendingPagesTests {
    private func name(_ number: Int) -> [UInt8] { [0x61, UInt8(number >> 8), UInt8(number & 0xFF)] }

    private func put(_ key: [UInt8]) -> TransactionStep { .put(KeyPut(key: key, value: [1])) }

    private func page(
        _ query: RangeQuery, of replica: KeyspaceReplica, counts: RangeCounts? = nil
    ) throws -> (page: RangePage, visited: Int) {
        let rows = CountedRows(replica.store)
        var keys = try #require(try StoredKeyspace(rows: rows))
        keys.counts = counts
        let read = try KeyTransaction(then: [.range(query)]).read(from: keys, now: replica.now)
        guard case .answered(.transaction(_, let results)) = read, case .range(let page)? = results.first else {
            Issue.record("the answer is \(read)")
            return (RangePage(), 0)
        }
        return (page, rows.visited)
    }

    @Test func aListWalksEachKeyOnlyAFewTimes() throws {
        let (replica, total) = (try KeyspaceReplica(), 4000)
        try replica.perform(.setHistory(isOn: true))
        try replica.run((0..<total).map { put(name($0)) })
        let counts = RangeCounts(following: replica.machine.changes)
        var (listed, visited, end) = ([[UInt8]](), 0, [0x62] as [UInt8])
        for _ in 0..<total / 50 {
            var query = RangeQuery(.span(from: [0x61], to: end), limit: 50)
            (query.isDescending, query.countsAll) = (true, true)
            let found = try page(query, of: replica, counts: counts)
            #expect(found.page.count == total - listed.count)
            listed += found.page.records.map(\.key)
            (visited, end) = (visited + found.visited, listed.last ?? end)
        }
        #expect(listed == (0..<total).reversed().map(name))
        #expect(visited < 8 * total)
    }

    /// The newest keys only guide the search: an older revision and a filter may need more or fewer of them.
    @Test(arguments: [1, 2] as [UInt64]) func aPageEqualsTheEndOfTheSortedRange(seed: UInt64) throws {
        let replica = try KeyspaceReplica()
        var random = SeededRandom(seed: seed)
        try replica.perform(.setHistory(isOn: true))
        try replica.run([put([0]), put([0, 0]), put([0xFF, 0xFF])])
        for _ in 0..<12 {
            let first = random.below(300)
            let gap = TransactionStep.delete(
                .span(from: name(first), to: name(first + 40)), ifValue: nil, returnsPrevious: false)
            try replica.run([gap])
            try replica.run(Set((0..<40).map { _ in random.below(300) }).sorted().map { put(name($0)) })
        }
        let newest = try replica.keys().revision
        for _ in 0..<200 {
            let from = random.below(3) == 0 ? [] : name(random.below(150))
            let to = random.below(3) == 0 ? nil : name(150 + random.below(150))
            var query = RangeQuery(.span(from: from, to: to), limit: [0, 1, 7, 60][random.below(4)])
            query.isDescending = true
            query.revision = random.below(2) == 0 ? 0 : newest - UInt64(random.below(10))
            if random.below(3) == 0 { query.modRevisions = 0...newest / 2 }
            let all = try replica.records(at: query.revision == 0 ? nil : query.revision).reversed()
                .filter { query.range.contains($0.key) && query.modRevisions.contains($0.modRevision) }
            let expected = Array(all.prefix(query.limit == 0 ? .max : query.limit))
            let found = try page(query, of: replica).page
            #expect(found.records == expected && found.next == all.dropFirst(expected.count).first?.key, "\(query)")
        }
    }
}
