// Tests the skip list against a sorted array, with concurrent readers, and when it is full, under every allocator.
import Base
import Memory
import SuiteTraits
import Synchronization
import Testing

@testable import Storage

@Suite(.shared) struct SkipListTests {
    private func makeList(_ allocator: AllocatorKind, capacity: Int = 8 << 20, seed: UInt64 = 1) throws -> SkipList {
        try SkipList(capacity: capacity, source: PageSource(allocator), seed: seed)
    }

    @Test(arguments: [1, 2, 3] as [UInt64], AllocatorKind.allCases)
    func agreesWithASortedArray(seed: UInt64, allocator: AllocatorKind) throws {
        var random = SeededRandom(seed: seed)
        let list = try makeList(allocator, seed: seed)
        var model: [(key: [UInt8], sequence: UInt64, kind: OperationKind, value: [UInt8])] = []
        for sequence in 1...700 as ClosedRange<UInt64> {
            let key = random.key()
            let kind: OperationKind = random.below(5) == 0 ? .delete : .put
            let value = kind == .put ? random.value() : []
            let inserted = insertEntry(list, key, sequence, kind, value)
            try #require(inserted)
            model.append((key, sequence, kind, value))
        }
        model.sort { one, other in
            one.key == other.key ? one.sequence > other.sequence : one.key.lexicographicallyPrecedes(other.key)
        }
        #expect(list.count == model.count)
        checkWalk(list, model.map { ($0.key, $0.sequence, $0.kind, $0.value) }, seed)
        for _ in 0..<500 {
            let key = random.key()
            let limit = random.next() % 800
            let expected = model.first { $0.key == key && $0.sequence <= limit }
            let node = find(list, key, limit)
            #expect((node != 0) == (expected != nil), "seed \(seed)")
            if let expected, node != 0 {
                #expect(list.sequence(of: node) == expected.sequence && list.kind(of: node) == expected.kind)
                #expect(Array(list.value(of: node)) == expected.value, "seed \(seed)")
            }
            let from = seek(list, key)
            let first = model.first { !$0.key.lexicographicallyPrecedes(key) }
            #expect((from == 0) == (first == nil))
            if let first, from != 0 { #expect(Array(list.key(of: from)) == first.key, "seed \(seed)") }
            let before = seekBefore(list, key)
            let last = model.last { $0.key.lexicographicallyPrecedes(key) }
            #expect((before == 0) == (last == nil))
            if let last, before != 0 { #expect(list.sequence(of: before) == last.sequence, "seed \(seed)") }
        }
    }

    private func checkWalk(
        _ list: borrowing SkipList, _ model: [([UInt8], UInt64, OperationKind, [UInt8])], _ seed: UInt64
    ) {
        var node = list.firstNode
        for (key, sequence, kind, value) in model {
            let good =
                node != 0 && Array(list.key(of: node)) == key && list.sequence(of: node) == sequence
                && list.kind(of: node) == kind && Array(list.value(of: node)) == value
            #expect(good, "seed \(seed)")
            if !good { return }
            node = list.node(after: node)
        }
        #expect(node == 0)
        node = list.lastNode
        for (key, sequence, _, _) in model.reversed() {
            let good = node != 0 && Array(list.key(of: node)) == key && list.sequence(of: node) == sequence
            #expect(good, "seed \(seed), backward")
            if !good { return }
            node = list.node(before: node)
        }
        #expect(node == 0)
    }

    /// Inserts sorted runs from random starting keys. Searches that start near the last insert must keep the order.
    @Test(arguments: [1, 2] as [UInt64], AllocatorKind.allCases)
    func nearKeysKeepTheOrder(seed: UInt64, allocator: AllocatorKind) throws {
        var random = SeededRandom(seed: seed)
        let list = try SkipList(capacity: 8 << 20, source: PageSource(allocator), seed: seed)
        var model: Set<Int> = []
        var sequence: UInt64 = 0
        for _ in 0..<200 {
            var number = random.below(1_000_000)
            let step = [1, -1, 3, -7, 1000][random.below(5)]
            for _ in 0..<random.below(40) {
                number += step
                guard number >= 0 else { break }
                sequence += 1
                let fits = paddedKey(number).withUnsafeBytes { key in
                    list.insert(key: key, sequence: sequence, kind: .put, value: key)
                }
                try #require(fits)
                model.insert(number)
            }
        }
        var last: [UInt8] = []
        var seen: Set<[UInt8]> = []
        var node = list.firstNode
        var count = 0
        while node != 0 {
            let key = Array(list.key(of: node))
            #expect(!key.lexicographicallyPrecedes(last), "seed \(seed)")
            last = key
            seen.insert(key)
            count += 1
            node = list.node(after: node)
        }
        #expect(count == Int(sequence) && seen == Set(model.map(paddedKey)), "seed \(seed)")
        for number in model {
            let node = paddedKey(number).withUnsafeBytes { list.find($0) }
            #expect(node != 0, "seed \(seed)")
        }
    }

    @Test(arguments: AllocatorKind.allCases)
    func hintsNeverChangeTheAnswer(allocator: AllocatorKind) throws {
        let list = try makeList(allocator)
        for number in 0..<1000 {
            let inserted = insertEntry(list, paddedKey(number * 2), UInt64(number + 1), .put, [1])
            try #require(inserted)
        }
        var random = SeededRandom(seed: 7)
        var hint: SkipListNode = 0
        var next = 0
        for _ in 0..<4000 {
            next = random.below(8) == 0 ? random.below(2100) : next + 1
            let key = paddedKey(next)
            let plain = find(list, key, SkipList.sequenceMax)
            let hinted = key.withUnsafeBytes { list.find($0, hint: &hint) }
            #expect(plain == hinted, "key \(next)")
        }
    }

    /// Inserts batches of scattered keys into a list large enough for interleaved searches. The keys vary in length,
    /// share prefixes and repeat, and a batch may exceed `prefetchKeysMax`.
    @Test(arguments: [1, 2, 3] as [UInt64], AllocatorKind.allCases)
    func searchesSideBySideFindEachKeysPlace(seed: UInt64, allocator: AllocatorKind) throws {
        let list = try SkipList(capacity: 16 << 20, source: PageSource(allocator), seed: seed)
        var random = SeededRandom(seed: seed)
        var model: [[UInt8]: UInt64] = [:]
        var sequence: UInt64 = 0
        var prefetched = 0
        let walks = SkipListWalks()
        while sequence < 20_000 {
            var batch = WriteBatch()
            for _ in 0...random.below(60) {
                let number = random.below(4000)
                var key = Array("\(number)".utf8)
                if number % 3 == 0 { key = [UInt8](repeating: 7, count: 17) + key }
                if number % 5 == 0 { key += [0] }
                try batch.put(key: key, value: [UInt8](repeating: 1, count: 90))
            }
            batch.bytes.withUnsafeBytes { bytes in
                var cursor = BatchCursor(bytes)
                while !cursor.isAtEnd {
                    // Also for the first keys, which make the list higher within a group.
                    let searched = list.isScattered || sequence < 500 ? list.prefetchInserts(cursor, by: walks) : 0
                    if searched != 0 { prefetched += 1 }
                    for position in 0..<SkipList.prefetchKeysMax {
                        guard let operation = cursor.next() else { break }
                        if searched != 0 { list.arrive(at: position, of: walks) }
                        sequence += 1
                        model[Array(operation.key)] = sequence
                        let fits = list.insert(
                            key: operation.key, sequence: sequence, kind: operation.kind, value: operation.value)
                        precondition(fits)
                    }
                }
            }
        }
        #expect(prefetched > 100 && list.count == Int(sequence))
        var (node, visited) = (list.firstNode, 1)
        while case let following = list.node(after: node), following != 0 {
            let order = compare(list.key(of: node), list.key(of: following))
            let isInOrder = order < 0 || order == 0 && list.sequence(of: node) > list.sequence(of: following)
            let isLinkedBack = list.node(before: following) == node
            try #require(isInOrder && isLinkedBack, "seed \(seed), node \(visited)")
            (node, visited) = (following, visited + 1)
        }
        #expect(visited == Int(sequence))
        for (key, newest) in model {
            let node = find(list, key, SkipList.sequenceMax)
            #expect(node != 0 && list.sequence(of: node) == newest, "seed \(seed), key \(key)")
        }
    }

    @Test(arguments: AllocatorKind.allCases)
    func aFullListRefusesAndStaysWhole(allocator: AllocatorKind) throws {
        let list = try makeList(allocator, capacity: 16 << 10)
        var inserted = 0
        while insertEntry(list, paddedKey(inserted), UInt64(inserted + 1), .put, [UInt8](repeating: 1, count: 40)) {
            inserted += 1
        }
        #expect(inserted > 100 && list.count == inserted)
        let fits = insertEntry(list, paddedKey(0), 1 << 40, .put, [UInt8](repeating: 1, count: 400))
        #expect(!fits)
        for number in 0..<inserted {
            let node = find(list, paddedKey(number), SkipList.sequenceMax)
            #expect(node != 0)
        }
    }

    /// Readers walk and search while one thread inserts. They always see sorted keys and find every published key.
    @Test(arguments: AllocatorKind.allCases)
    func readersNeverSeeHalfANode(allocator: AllocatorKind) throws {
        let shared = try SharedList(allocator)
        let total = 5000
        let failures = Failures()
        let readers: [@Sendable () -> Void] = (0..<2).map { reader in
            { failures.check(shared.readUntilDone(seed: UInt64(reader)), "reader \(reader)") }
        }
        runThreads(readers + [{ failures.check(shared.fill(total), "writer") }])
        #expect(failures.all == [])
        #expect(shared.list.count == total)
    }
}

private final class SharedList: Sendable {
    let list: SkipList
    let done = Atomic<Bool>(false)
    let published = Atomic<Int>(0)

    init(_ allocator: AllocatorKind) throws {
        list = try SkipList(capacity: 16 << 20, source: PageSource(allocator), seed: 3)
    }

    /// Number `n` goes to a scattered key; its value repeats the key.
    static func key(_ number: Int) -> [UInt8] { paddedKey(number &* 7919 % 1_000_003) }

    func fill(_ total: Int) -> Bool {
        defer { done.store(true, ordering: .releasing) }
        for number in 0..<total {
            let key = Self.key(number)
            guard insertEntry(list, key, UInt64(number + 1), .put, key) else { return false }
            published.store(number + 1, ordering: .releasing)
        }
        return true
    }

    func readUntilDone(seed: UInt64) -> Bool {
        var random = SeededRandom(seed: seed)
        repeat {
            let known = published.load(ordering: .acquiring)
            for _ in 0..<50 where known > 0 {
                let key = Self.key(random.below(known))
                let node = find(list, key, SkipList.sequenceMax)
                guard node != 0, Array(list.value(of: node)) == key else { return false }
            }
            var node = seek(list, Self.key(random.below(5000)))
            var previous: [UInt8] = []
            for _ in 0..<100 where node != 0 {
                let key = Array(list.key(of: node))
                guard previous.lexicographicallyPrecedes(key), Array(list.value(of: node)) == key else { return false }
                previous = key
                node = list.node(after: node)
            }
        } while !done.load(ordering: .acquiring)
        return true
    }
}

private func insertEntry(
    _ list: borrowing SkipList, _ key: [UInt8], _ sequence: UInt64, _ kind: OperationKind, _ value: [UInt8]
) -> Bool {
    let key = key.span.bytes
    let value = value.span.bytes
    return key.withUnsafeBytes { key in
        value.withUnsafeBytes { value in list.insert(key: key, sequence: sequence, kind: kind, value: value) }
    }
}

private func find(_ list: borrowing SkipList, _ key: [UInt8], _ sequence: UInt64) -> SkipListNode {
    key.withUnsafeBytes { list.find($0, sequence: sequence) }
}

private func seek(_ list: borrowing SkipList, _ key: [UInt8]) -> SkipListNode {
    key.withUnsafeBytes { list.firstNode(from: $0) }
}

private func seekBefore(_ list: borrowing SkipList, _ key: [UInt8]) -> SkipListNode {
    key.withUnsafeBytes { list.lastNode(before: $0) }
}
