// Walks that begin behind remembered deletes find the same rows as any other, and don't pass those deletes again.
import Base
import SimulatedIO
import SuiteTraits
import Testing

@testable import Storage

@Suite(.shared) struct KeyGapsTests {
    private let store: LSMStore

    init() throws {
        store = try #require(
            try openStore(kind: .lsm, directory: "kv", fileSystem: SimulatedFileSystem(seed: 1)) as? LSMStore)
    }

    private func key(_ number: Int) -> [UInt8] { Array("k\(100_000 + number)".utf8) }

    private func write(puts: some Sequence<Int> = [Int](), deletes: some Sequence<Int> = [Int]()) throws {
        var batch = WriteBatch()
        for number in deletes { batch.deleteRow(key: key(number)) }
        for number in puts { batch.putRow(key: key(number), value: [1]) }
        _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
    }

    private func page(of view: any StoreView, from number: Int = 0) throws -> [[UInt8]] {
        var found: [[UInt8]] = []
        try view.forEach(from: key(number), to: nil) { key, _ in
            found.append([UInt8](key))
            return found.count < 3
        }
        return found
    }

    @Test func aQueueIsNotWalkedFromItsStartAgain() throws {
        try write(puts: 0..<3000)
        for first in stride(from: 0, to: 3000, by: 100) {
            let view = store.view()
            // A producer writes between a walk's moment and its end.
            try write(puts: [3000 + first])
            #expect(try page(of: view).first == key(first))
            try write(deletes: first..<first + 100)
        }
        let start = store.tree.walkStart(from: key(0), at: store.lastSequence)
        #expect(key(3000 - 2 * KeyGaps.deletesMin).lexicographicallyPrecedes(start))
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>) func oldAndNewViewsSeeEveryKey(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var (live, skips) = (Set(0..<4000), 0)
        try write(puts: 0..<4000)
        var views: [(view: any StoreView, keys: [Int])] = []
        for _ in 0..<150 {
            let deleted = live.sorted().prefix(random.below(60))
            let put = (0..<random.below(3)).map { _ in random.below(4000) }
            try write(puts: put, deletes: deleted)
            live = live.subtracting(deleted).union(put)
            views = views.suffix(3) + [(store.view(), live.sorted())]
            for _ in 0..<3 {
                let (old, from) = (views[random.below(views.count)], random.below(3) * random.below(500))
                #expect(try page(of: old.view, from: from) == old.keys.drop { $0 < from }.prefix(3).map(key))
                if store.tree.walkStart(from: key(from), at: store.lastSequence) != key(from) { skips += 1 }
            }
        }
        #expect(skips > 30)
    }
}
