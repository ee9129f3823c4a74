// Ranges behind many writes of the same command or entry.
import Base
import Storage
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct WritesByKeyTests {
    @Test func aGrowingListGivesItsSpansWithoutAPassForEach() {
        var (index, random) = (WritesByKey(), SeededRandom(seed: 1))
        var (keys, looks): ([[UInt8]], Int) = ([], 0)
        for round in 0..<300 {
            for _ in 0..<(round == 0 ? 400 : random.below(3)) {
                keys.append([UInt8(random.below(256)), UInt8(keys.count >> 8), UInt8(keys.count & 255)])
            }
            let first = UInt8(random.below(256))
            let (from, to): ([UInt8], [UInt8]?) = ([first], first < 250 ? [first + 2] : nil)
            let places = index.places(from: from, to: to, among: keys.count) { place in
                looks += 1
                return keys[place]
            }
            let expected = keys.filter(KeyRange.span(from: from, to: to).contains)
            #expect(places.map { keys[$0] } == expected.sorted { $0.lexicographicallyPrecedes($1) })
        }
        #expect(looks < 100 * 400)
    }

    @Test(arguments: [false, true]) func noIndexOutlivesItsWrites(inOneCommand: Bool) throws {
        let replica = try KeyspaceReplica()
        for (prefix, count) in [("b", 90), ("a", 70)] {
            let keys = (0..<count).map { "\(prefix)\(100 + $0 * 37 % count)" }
            let puts: [TransactionStep] = keys.map { .putting($0, "v") }
            let ranges: [TransactionStep] = keys.map { .range(RangeQuery(.prefix($0.asKey))) }
            let (first, second) = inOneCommand ? ([puts[0]], puts + ranges) : (puts, ranges)
            _ = try replica.apply(
                .request(.transaction(KeyTransaction(then: first))),
                .request(.transaction(KeyTransaction(then: second))))
            guard case .transaction(_, let results) = try replica.answer(1).outcome else { throw CancellationError() }
            let found = results.flatMap { if case .range(let page) = $0 { page.records } else { [KeyRecord]() } }
            #expect(found.map(\.key) == keys.map(\.asKey))
        }
    }

    @Test func largeAnswersAreFreedAfterARunOfEntries() throws {
        let replica = try KeyspaceReplica()
        try replica.run([.putting("k", String(repeating: "v", count: 20_000)), .range(RangeQuery("k".asRange))])
        #expect(!replica.machine.answerBytes.isEmpty)
        replica.machine.didApply(through: replica.store.applied.index)
        #expect(replica.machine.answerBytes.isEmpty)
    }
}
