// An element leaves the table once, and one sweep at a time is scheduled while any waits.
import SuiteTraits
import Testing

@testable import FrontEndKit

@Suite(.shared) struct DeadlineTableTests {
    private struct Request: Expiring, Equatable {
        let deadline: UInt64
    }

    @Test func aLateAnswerFindsNothing() {
        var table = DeadlineTable<Request>()
        let (early, late) = (table.insert(Request(deadline: 5)), table.insert(Request(deadline: 6)))
        #expect(table.sweep(now: 5) == [Request(deadline: 5)])
        _ = table.insert(Request(deadline: 7))
        #expect([table.remove(early), table.remove(late), table.remove(late)] == [nil, Request(deadline: 6), nil])
    }

    @Test func sweepsGoOnUntilTheTableIsEmpty() {
        var table = DeadlineTable<Request>()
        var claims = [table.claimSweep()]
        _ = table.insert(Request(deadline: 5))
        claims += [table.claimSweep(), table.claimSweep()]
        for now: UInt64 in [4, 5] {
            _ = table.sweep(now: now)
            claims.append(table.claimSweep())
        }
        #expect(claims == [false, true, false, true, false])
    }
}
