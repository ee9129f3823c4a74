// Tests `ChunkPool`: slots don't overlap, returned slots are reused, and the number of idle slots is bounded.
import FileIO
import Memory
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct ChunkPoolTests {
    private static func range(_ slot: ChunkPool.Slot) -> Range<UInt> {
        let start = UInt(bitPattern: slot.memory.baseAddress)
        return start..<start + UInt(slot.memory.count)
    }

    @Test func noTwoChunksShareMemory() {
        let pool = ChunkPool()
        let counts = [
            4096, 8192, ChunkPool.slotBytes, ChunkPool.slotBytes + 4096, 3 * PageSource.hugePageBytes, 4096, 4096, 4096,
        ]
        let slots = counts.map { pool.take($0) }
        #expect(slots.map(\.memory.count) == counts)
        for slot in slots {
            #expect(Self.range(slot).lowerBound % UInt(FileCaching.alignmentBytes) == 0)
            #expect(slots.filter { Self.range($0).overlaps(Self.range(slot)) }.count == 1)
        }
    }

    @Test func aChunkLiesInOneHugePage() {
        let pool = ChunkPool()
        for slot in (0..<9).map({ _ in pool.take(ChunkPool.slotBytes) }) {
            let range = Self.range(slot)
            let page = UInt(PageSource.hugePageBytes)
            #expect(range.lowerBound / page == (range.upperBound - 1) / page)
        }
    }

    /// A chunk larger than a slot would need a new allocation each time.
    @Test func whatMembersSendFits() {
        #expect(SnapshotSettings().chunkBytes <= ChunkPool.slotBytes)
    }

    @Test func whatComesBackIsUsedAgain() {
        let pool = ChunkPool()
        let first = pool.take(ChunkPool.slotBytes)
        let place = Self.range(first).lowerBound
        pool.give(first)
        let second = pool.take(100)
        #expect(Self.range(second) == place..<place + 100)
    }

    @Test func noMoreIsKeptThanItsBound() {
        let pool = ChunkPool()
        let many = (0..<4 * ChunkPool.keptMax).map { _ in pool.take(4096) }
        let starts = Set(many.map { Self.range($0).lowerBound })
        for slot in many { pool.give(slot) }
        #expect(pool.keptCount == ChunkPool.keptMax)
        let again = (0..<ChunkPool.keptMax).map { _ in pool.take(4096) }
        #expect(Set(again.map { Self.range($0).lowerBound }).isSubset(of: starts))
        #expect(pool.keptCount == 0)
        pool.give(pool.take(ChunkPool.slotBytes + 1))
        #expect(pool.keptCount == 0)
    }

    @Test func itIsCountedAsWhatItIs() {
        let pool = ChunkPool()
        let slot = pool.take(4096)
        #expect(MemoryStatistics.all.contains { $0.use == .snapshot && $0.allocator == .arena })
        pool.give(slot)
    }
}
