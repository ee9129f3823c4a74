// Hints spare inserts their search. With any hints, a list gets the same order as without them.
import Base
import Memory
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct SkipListHintTests {
    /// The sequences of the nodes on each level, and then those along the backward links.
    private func links(_ list: borrowing SkipList) -> [[UInt64]] {
        var rows = [[UInt64]](repeating: [], count: SkipList.heightMax + 1)
        for level in 0..<SkipList.heightMax {
            var node = list.head
            while true {
                if let heap = list.heap {
                    node = list.next(node, level, heap)
                } else {
                    node = list.next(node, level, InArena())
                }
                if node == 0 { break }
                rows[level].append(list.sequence(of: node))
            }
        }
        var node = list.lastNode
        while node != 0 {
            rows[SkipList.heightMax].append(list.sequence(of: node))
            node = list.node(before: node)
        }
        return rows
    }

    /// Whether both lists have the same order in both directions, and each level of `other` is a part of the one below.
    private func isSame(_ plain: borrowing SkipList, _ other: borrowing SkipList) -> Bool {
        let (expected, rows) = (links(plain), links(other))
        // A hint lowers a node of an arena by one level.
        guard other.heap == nil else { return rows == expected }
        return rows.first == expected.first && rows.last == expected.last
            && (1..<SkipList.heightMax).allSatisfy { level in
                let own = Set(rows[level])
                return rows[level] == expected[level].filter(own.contains) && own.isSubset(of: rows[level - 1])
                    && (level + 1 == SkipList.heightMax || own.isSuperset(of: expected[level + 1]))
            }
    }

    private func makeTable(_ allocator: AllocatorKind, hasIndex: Bool = false) throws -> MemTable {
        try MemTable(capacity: 16 << 20, source: PageSource(allocator), seed: 7, hasIndex: hasIndex)
    }

    @discardableResult
    private func put(_ number: Int, _ sequence: UInt64, into table: MemTable, hint: SkipListNode = 0) -> SkipListNode {
        paddedKey(number).withUnsafeBytes {
            table.list.insertNode(key: $0, sequence: sequence, kind: .put, value: $0, hint: hint)
        }
    }

    @Test(arguments: [2, 20, 500], AllocatorKind.allCases)
    func rightAndWrongHintsGiveTheSameList(keys: Int, allocator: AllocatorKind) throws {
        let (plain, hinted) = (try makeTable(allocator), try makeTable(allocator))
        var random = SeededRandom(seed: UInt64(keys))
        var (newest, all) = ([SkipListNode](repeating: 0, count: keys), [SkipListNode(0)])
        var withoutSearch = 0
        for sequence in 1...3000 as ClosedRange<UInt64> {
            let number = random.below(keys)
            let hint = random.below(3) == 0 ? all[random.below(all.count)] : newest[number]
            put(number, sequence, into: plain)
            newest[number] = put(number, sequence, into: hinted, hint: hint)
            all.append(newest[number])
            if hinted.list.splice.previous(0) != newest[number] { withoutSearch += 1 }
        }
        let isSame = isSame(plain.list, hinted.list)
        #expect(isSame && withoutSearch > 1000)
    }

    @Test(arguments: AllocatorKind.allCases)
    func theComingHeightsAreKnown(allocator: AllocatorKind) throws {
        let table = try makeTable(allocator)
        let hint = put(1000, 1, into: table)
        var batch = WriteBatch()
        for number in 0..<20 { try batch.put(key: paddedKey(number), value: paddedKey(number)) }
        let isReserved = batch.lend { table.reserve($0) }
        let expected = table.list.comingLowNodes
        var low: UInt32 = 0
        for number in 0..<SkipList.prefetchKeysMax {
            let node = put(number, 1, into: table, hint: hint)
            if table.list.fields(node).levels == 1 { low |= 1 << number }
        }
        #expect(isReserved && low == expected && low != .max)
    }

    @Test(arguments: [30, 5000], AllocatorKind.allCases)
    func batchesThatOverwriteGiveTheSameListAsSingleInserts(keys: Int, allocator: AllocatorKind) throws {
        let (plain, indexed) = (try makeTable(allocator), try makeTable(allocator, hasIndex: true))
        var random = SeededRandom(seed: UInt64(keys))
        var (sequence, scattered) = (UInt64(1), 0)
        for _ in 0..<300 {
            var batch = WriteBatch()
            let first = sequence
            for _ in 0...random.below(80) {
                let number = random.below(keys)
                try batch.put(key: paddedKey(number), value: [UInt8](repeating: 1, count: 400))
                put(number, sequence, into: plain)
                sequence += 1
            }
            if indexed.list.isScattered { scattered += 1 }
            let isInserted = batch.lend { indexed.reserve($0) && indexed.insert($0, firstSequence: first) == 0 }
            try #require(isInserted)
        }
        let isSame = isSame(plain.list, indexed.list) && plain.list.count == indexed.list.count
        #expect(isSame && scattered > 20)
    }
}
