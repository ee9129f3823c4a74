// The rows of the skip list: each variant finds all of its entries again, under the allocator that was asked for.
import LabKit
import Memory
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

@Suite(.shared) struct SkipListScenarioTests {
    private static let headline = ["skiplist_hash_put_random", "skiplist_hash_get_random", "skiplist_free"]

    @Test func everyVariantHasItsRows() throws {
        let live = LiveCounters()
        let rows = try SkipListScenario.run(allocator: "arena", seconds: 0, isHeadlineOnly: false, seed: 1, live: live)
        let names = rows.map(\.scenario)
        #expect(names.starts(with: Self.headline) && Set(names).count == 9)
        #expect(names.contains("skiplist_put") && names.contains("skiplist_get_random"))
        #expect(live.counts.ok == 8 * UInt64(SkipListScenario(allocator: .arena).entries))
    }

    @Test func theLeadingRowsLastAsLongAsAsked() throws {
        let rows = try SkipListScenario.run(
            allocator: "system", seconds: 0.05, isHeadlineOnly: true, seed: 1, live: LiveCounters())
        try #require(rows.map(\.scenario) == Self.headline)
        #expect(rows[0].windowSeconds >= 0.05 && rows[1].windowSeconds >= 0.05)
        let lists = rows[0].counts.ok / UInt64(SkipListScenario(allocator: .system).entries)
        #expect(rows[2].service?.count == lists && rows[2].counts.ok == lists)
    }

    /// In its own process, where no other test has used an allocator.
    @Test func theRowsObeyTheAllocator() async {
        await #expect(processExitsWith: .success) {
            _ = try SkipListScenario.run(
                allocator: "jemalloc", seconds: 0, isHeadlineOnly: false, seed: 1, live: LiveCounters())
            #expect(Set(MemoryStatistics.all.map(\.allocator)) == [.jemalloc])
            #expect(MemoryStatistics.all.allSatisfy { $0.liveBytes == 0 })
        }
    }

    @Test func anUnknownAllocatorIsRefused() {
        let error = #expect(throws: LoadGenError.self) {
            try SkipListScenario.run(
                allocator: "tcmalloc", seconds: 1, isHeadlineOnly: true, seed: 1, live: LiveCounters())
        }
        #expect(error?.description == "'tcmalloc' is not a value of --allocator; use one of arena, jemalloc, system")
    }

    @Test func aRandomOrderHasEachEntryOnce() {
        let list = SkipListScenario(allocator: .arena, isRandom: true, entries: 100)
        let order = list.order(seed: 1, stream: 0)
        #expect(order.sorted() == SkipListScenario(allocator: .arena, entries: 100).order(seed: 1, stream: 0))
        #expect(order != order.sorted() && order != list.order(seed: 1, stream: 1))
    }
}
