// When the watches of an event loop may write again.
import SuiteTraits
import Testing

@testable import FrontEndKit

@Suite(.shared) struct WatchQuotaTests {
    @Test func aQuotaBeginsOnlyAfterAPauseWithoutWrites() {
        var quota = WatchQuota()
        let granted = [100, 100].map { quota.grantSmallWrites(upTo: $0) }
        #expect(granted == [100, WatchQuota.writesMax - 100] && !quota.allowsSmallWrite && quota.allowsLargeWrite)
        let begun = [quota.beginAfterPause(), quota.beginAfterPause()]
        #expect(begun == [false, true] && quota.allowsSmallWrite)
    }

    @Test func arrivingBatchesExtendThePauseButNotForEver() {
        var quota = WatchQuota()
        let first = (0..<100).first { _ in
            quota.noteBatch()
            return quota.beginAfterPause()
        }
        #expect(first == WatchQuota.extraPausesMax)
    }
}
