// The rows of the skip list: each variant finds all of its entries again and has a name of its own.
import LabKit
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

@Suite(.shared) struct SkipListScenarioTests {
    @Test func everyVariantHasTwoRows() throws {
        let live = LiveCounters()
        var names: [String] = []
        for var list in SkipListScenario.all(isShort: true) {
            list.entries = 2000
            names += try list.run(seed: 1, live: live).map(\.scenario)
        }
        #expect(names.starts(with: ["skiplist_put", "skiplist_get"]) && names.last == "skiplist_hash_get_random")
        #expect(Set(names).count == 8)
        #expect(live.snapshot.counts.ok == 16_000)
    }

    @Test func aRandomOrderHasEachEntryOnce() {
        let list = SkipListScenario(entries: 100, isRandom: true)
        let order = list.order(seed: 1, stream: 0)
        #expect(order.sorted() == SkipListScenario(entries: 100).order(seed: 1, stream: 0))
        #expect(order != order.sorted() && order != list.order(seed: 1, stream: 1))
    }
}
