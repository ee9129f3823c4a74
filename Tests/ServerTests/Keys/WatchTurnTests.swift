// When the watches of an event loop may write again.
import SuiteTraits
import Testing

@testable import FrontEndKit

@Suite(.shared) struct WatchTurnTests {
    @Test func aTurnBeginsOnlyAfterAPauseWithoutWrites() {
        var turn = WatchTurn()
        let granted = [100, 100].map { turn.grantSmallWrites(upTo: $0) }
        #expect(granted == [100, WatchTurn.writesMax - 100] && !turn.allowsSmallWrite && turn.allowsLargeWrite)
        let begun = [turn.beginAfterPause(), turn.beginAfterPause()]
        #expect(begun == [false, true] && turn.allowsSmallWrite)
    }

    @Test func arrivingBatchesExtendThePauseButNotForEver() {
        var turn = WatchTurn()
        let first = (0..<100).first { _ in
            turn.noteBatch()
            return turn.beginAfterPause()
        }
        #expect(first == WatchTurn.extraPausesMax)
    }
}
