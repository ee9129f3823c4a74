// Tests that comparisons, branches and ranges have etcd's meaning, and that their work is bounded.
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct KeyComparisonTests {
    @Test func eachTargetIsComparedInEachRelation() throws {
        let keys = try MemoryKeyspace(["other": "x", "k": "a"])
        try keys.run(.putting("other", "y"))
        try keys.run(.putting("k", "m", lease: 7))
        let targets: [[KeyComparison.Target]] = [
            [.value("l".asKey), .value("m".asKey), .value("ma".asKey)],
            [.modRevision(3), .modRevision(4), .modRevision(5)], [.lastChange(3), .lastChange(4), .lastChange(5)],
            [.createRevision(1), .createRevision(2), .createRevision(3)], [.version(1), .version(2), .version(3)],
            [.lease(-1), .lease(7), .lease(8)],
        ]
        for around in targets {
            #expect(try around.map { try keys.holds("k".asRange, .greater, $0) } == [true, false, false])
            #expect(try around.map { try keys.holds("k".asRange, .equal, $0) } == [false, true, false])
            #expect(try around.map { try keys.holds("k".asRange, .less, $0) } == [false, false, true])
            #expect(try around.map { try keys.holds("k".asRange, .notEqual, $0) } == [true, false, true])
        }
    }

    @Test(arguments: ["k".asRange, KeyRange.prefix("k".asKey)])
    func aMissingKeyHasZerosAndNoValue(range: KeyRange) throws {
        let keys = try MemoryKeyspace(["other": "x"])
        #expect(try keys.holds(range, .equal, .modRevision(0)))
        #expect(try keys.holds(range, .less, .version(1)))
        #expect(try !keys.holds(range, .equal, .value([])))
        #expect(try !keys.holds(range, .notEqual, .value([1])))
    }

    @Test func everyKeyOfARangeMustSatisfyAComparison() throws {
        let keys = try MemoryKeyspace(["a": "1", "b": "1", "c": "2"])
        #expect(try keys.holds(.span(from: [], to: "c".asKey), .equal, .value("1".asKey)))
        #expect(try !keys.holds(.all, .equal, .value("1".asKey)))
    }

    @Test func theLastChangeNoticesAKeyThatCameAndWent() throws {
        let keys = try MemoryKeyspace(["k": "1"])
        try keys.run(.delete("k".asRange))
        #expect(try keys.holds("k".asRange, .equal, .modRevision(0)))
        #expect(try keys.holds("k".asRange, .equal, .lastChange(2)))
        try keys.run(.putting("k", "1", .after(milliseconds: 5)))
        keys.now += 6
        #expect(try keys.holds("k".asRange, .greater, .lastChange(3)))
    }

    @Test func oneBranchRunsUnderOneRevision() throws {
        let keys = try MemoryKeyspace(["k": "1"])
        let transaction = KeyTransaction(
            if: [KeyComparison("k".asRange, .equal, .modRevision(1))], then: [.putting("k", "2"), .putting("j", "2")],
            else: [.increment(key: "lost".asKey, by: 1)])
        try keys.apply(transaction)
        #expect(keys["k"]?.modRevision == 2 && keys["j"]?.modRevision == 2 && keys["lost"] == nil)
        #expect(try keys.apply(transaction) == .transaction(succeeded: false, results: [.number(1)]))
    }

    @Test func nestedComparisonsSeeEarlierStepsOnlyOnRequest() throws {
        let exists = KeyComparison("k".asRange, .greater, .modRevision(0))
        let early = TransactionStep.transaction(KeyTransaction(if: [exists], then: []))
        let late = TransactionStep.transaction(KeyTransaction(if: [exists], then: [early], seesEarlierSteps: true))
        let wrapped = TransactionStep.transaction(KeyTransaction(then: [early]))
        let failed = StepResult.transaction(succeeded: false, results: [])
        let held = StepResult.transaction(succeeded: true, results: [])
        let results = try MemoryKeyspace().run(.putting("k", "1"), early, late, wrapped)
        #expect(results[1] == failed)
        #expect(results[2] == .transaction(succeeded: true, results: [held]))
        #expect(results[3] == .transaction(succeeded: true, results: [failed]))
    }

    @Test func whatNeedsHistoryIsRefusedWithoutIt() throws {
        let keys = try MemoryKeyspace(["k": "1"])
        keys.hasHistory = false
        var query = RangeQuery(.all)
        query.revision = 1
        #expect(try keys.apply(KeyTransaction(then: [.range(query)])) == .refused(.historyIsOff))
        let comparison = KeyComparison("k".asRange, .equal, .version(1))
        #expect(try keys.apply(KeyTransaction(if: [comparison], then: [])) == .refused(.historyIsOff))
    }
}

@Suite(.shared) struct KeyRangeQueryTests {
    @Test func theCountIgnoresTheLimitAndTheFilters() throws {
        let keys = try MemoryKeyspace(["a": "1", "b": "2", "c": "3", "d": "4"])
        let page = try keys.page { query in
            query.limit = 1
            query.countsAll = true
            query.modRevisions = 2...3
        }
        #expect(page.joinedKeys == "b" && page.count == 4 && page.next == "c".asKey)
        #expect(try keys.page { $0.content = .count } == RangePage(count: 4))
        #expect(try keys.page("a".asRange) { $0.content = .count } == RangePage(count: 1))
        #expect(try keys.page { $0.limit = 4 }.next == nil)
        #expect(try keys.page { $0.content = .keys }.records.allSatisfy { $0.value.isEmpty })
        #expect(try keys.page(.span(from: "c".asKey, to: "a".asKey)) == RangePage())
    }

    @Test func theOrderAppliesBeforeTheLimit() throws {
        let keys = try MemoryKeyspace(["c": "2", "a": "3", "b": "1"])
        try keys.run(.putting("c", "2"))
        let orders: [(RangeQuery.SortTarget, Bool, String)] = [
            (.key, true, "cb"), (.value, false, "bc"), (.createRevision, false, "ca"), (.modRevision, true, "cb"),
            (.version, false, "ab"), (.version, true, "ca"),
        ]
        for (target, isDescending, expected) in orders {
            let page = try keys.page { query in
                (query.sortTarget, query.isDescending, query.limit, query.content) = (target, isDescending, 2, .keys)
            }
            #expect(page.joinedKeys == expected && page.next != nil, "\(target)")
        }
    }

    @Test func aRangeLargerThanAnAnswerIsSorted() throws {
        let keys = try MemoryKeyspace()
        keys.fill(count: 100, value: Array(repeating: 1, count: 1 << 20))
        let page = try keys.page { ($0.isDescending, $0.limit) = (true, 2) }
        #expect(page.joinedKeys == "key1000099key1000098" && page.next == "key1000097".asKey)
    }

    @Test func anOldRevisionIsReadBetweenTheFloorAndTheNewest() throws {
        let keys = try MemoryKeyspace(["a": "1", "b": "2", "c": "3"])
        keys.oldestRevision = 2
        #expect(try keys.page { $0.revision = 2 }.joinedKeys == "ab")
        for (revision, refusal) in [(UInt64(1), KeyspaceRefusal.compacted(oldestRevision: 2)), (4, .futureRevision)] {
            var query = RangeQuery(.all)
            query.revision = revision
            #expect(try keys.apply(KeyTransaction(then: [.range(query)])) == .refused(refusal))
        }
    }

    @Test func pagesOfLargeValuesCoverTheRangeOnce() throws {
        let keys = try MemoryKeyspace()
        keys.fill(count: 10, value: Array(repeating: 1, count: 1 << 20))
        var (next, sizes): ([UInt8]?, [Int]) = ([], [])
        while let from = next {
            let page = try keys.page(.span(from: from, to: nil))
            sizes.append(page.records.count)
            next = page.next
        }
        #expect(sizes == [3, 3, 3, 1])
    }

    @Test func aPageReadsOneKeyMoreThanItsLimit() throws {
        let keys = try MemoryKeyspace()
        keys.fill(count: 1000)
        #expect(try keys.page { $0.limit = 10 }.count == 10)
        #expect(keys.reads == 11)
    }

    @Test func theLargestValueFitsAnAnswerButNotTwice() throws {
        let keys = try MemoryKeyspace()
        keys.fill(count: 1, value: Array(repeating: 1, count: KeyValueLimits.valueBytesMax))
        #expect(try keys.page().records.count == 1)
        let get = TransactionStep.getting("key1000000")
        #expect(try keys.apply(KeyTransaction(then: [.putting("k", "1"), get, get])).isRefusedAsTooLarge)
        #expect(keys["k"] == nil)
    }

    @Test func workBeyondTheLimitsIsRefused() throws {
        let keys = try MemoryKeyspace()
        keys.fill(count: KeyspaceLimits.keysDeletedMax + 1)
        #expect(try keys.apply(KeyTransaction(then: [.delete(.all)])).isRefusedAsTooLarge)
        let counts = KeyTransaction(then: Array(repeating: .range(RangeQuery(.all, content: .count)), count: 4))
        #expect(try keys.apply(counts).isRefusedAsTooLarge)
        guard case .answered(.transaction) = try counts.read(from: keys, now: 0) else {
            Issue.record("a read outside the log may count more keys")
            return
        }
        let large = TransactionStep.overwrite(key: [1], offset: KeyValueLimits.valueBytesMax - 1, bytes: [1])
        #expect(try keys.apply(KeyTransaction(then: Array(repeating: large, count: 5))).isRefusedAsTooLarge)
    }

    @Test func aRangeDeleteCountsLiveKeys() throws {
        let keys = try MemoryKeyspace(["a": "1", "b": "2", "c": "3"])
        try keys.run(.putting("ab", "4", .after(milliseconds: 1)))
        let previous = [try #require(keys["a"]), try #require(keys["b"])]
        keys.now += 2
        let delete = TransactionStep.delete(.span(from: [], to: "c".asKey), returnsPrevious: true)
        #expect(try keys.run(delete) == [.deleted(count: 2, previous: previous)])
        let revision = keys.revision
        #expect(try keys.run(delete) == [.deleted(count: 0, previous: [])])
        #expect(keys.revision == revision && keys.records.count == 1)
    }

    @Test func aReadReportsExpiredKeysAndACommandDeletesThem() throws {
        let keys = try MemoryKeyspace(["z": "1"])
        keys.fill(count: KeyspaceLimits.expiredKeysMax + 5, deadline: 999)
        let list = KeyTransaction(then: [.range(RangeQuery(.all, limit: 10, content: .keys))])
        guard case .metExpired(let expired) = try list.read(from: keys, now: 1000) else {
            Issue.record("expired keys were hidden")
            return
        }
        #expect(expired.count == KeyspaceLimits.expiredKeysMax)
        let first = try keys.page { $0.limit = 10 }
        #expect(first.records.isEmpty && first.next != nil && keys.records.count == 6)
        #expect(try keys.page { $0.content = .keys }.joinedKeys == "z")
        #expect(keys.records.count == 1)
    }

    @Test func anyKeyReachesAllPartsOfALargeStoreCheaply() throws {
        let keys = try MemoryKeyspace()
        #expect(try keys.run(.anyKey(seed: 1)) == [.bytes(nil)])
        try keys.run(.putting("key1", "a prefix of the others"))
        keys.fill(count: 10_000)
        var chosen: Set<[UInt8]> = []
        for seed in 0..<UInt64(40) {
            if case .bytes(let key?) = try keys.run(.anyKey(seed: seed))[0] { chosen.insert(key) }
        }
        #expect(chosen.count > 10 && chosen.allSatisfy { keys.records[$0] != nil })
        #expect(chosen.contains("key1".asKey) && chosen.contains { "key1005".asKey.lexicographicallyPrecedes($0) })
        #expect(keys.reads < 40 * 3000)
    }
}
