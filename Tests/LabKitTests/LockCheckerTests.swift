// A correct history of a lock, and the same history with one planted fault each. Times are in milliseconds.
import LabKit
import SuiteTraits
import Testing

private let millisecond: UInt64 = 1_000_000

private func write(_ outcome: LockHolding.Write.Outcome, at time: UInt64) -> LockHolding.Write {
    LockHolding.Write(outcome, start: time * millisecond, end: (time + 5) * millisecond)
}

/// Holder 0 stalls beyond its lease of a second. Holders 1 to 10 follow at 2100, 2200 and so on, and wait 150 each.
private func history() -> [LockHolding] {
    let stalled = LockHolding(
        token: 10, requested: 1000 * millisecond, acquired: 1010 * millisecond, write: write(.refused, at: 2150))
    return [stalled]
        + (1...10).map { (number: Int) -> LockHolding in
            let time = 2000 + 100 * UInt64(number)
            let token = 10 + 10 * UInt64(number)
            return LockHolding(
                token: token, requested: (time - 150) * millisecond, acquired: time * millisecond,
                released: (time + 50) * millisecond, write: write(.accepted(revision: token + 15), at: time + 10))
        }
}

private func verdict(_ change: (inout [LockHolding]) -> Void = { _ in }) -> LockVerdict {
    var holdings = history()
    change(&holdings)
    return LockChecker.check(holdings, leaseNanoseconds: 1000 * millisecond)
}

@Suite(.shared) struct LockCheckerTests {
    @Test func aCorrectHistoryPassesInAnyOrder() {
        #expect(verdict().line == "locks: 11 holdings, 10 guarded writes, 1 stale holders refused: no anomaly")
        #expect(verdict().check.passed && verdict().check.check == "fencing_tokens_rise")
        #expect(verdict { $0.reverse() } == verdict())
    }

    @Test func aConfirmedRenewalExtendsTheRightToTheLock() {
        #expect(!verdict { $0[0].renewed = 1900 * millisecond }.check.passed)
        #expect(verdict { $0[0].renewed = 1050 * millisecond }.check.passed)
    }

    @Test func twoHoldingsWithOneTokenAreFound() {
        let found = verdict { $0[5].token = $0[4].token }
        #expect(found.anomalies == [.repeatedToken: 1])
        #expect(!found.check.passed && found.check.isAboutData)
        #expect(found.check.detail.hasSuffix("repeated token ×1; first: repeated token: two holders had token 50"))
    }

    @Test func aLaterHolderWithALowerTokenIsFound() {
        let found = verdict {
            $0[10].token = 15
            $0[10].write = nil
        }
        #expect(found.anomalies == [.fallingToken: 1])
    }

    @Test func aTokenThatFallsOnlyInTheRegisterIsFound() {
        let found = verdict { $0[3].write?.outcome = .accepted(revision: 70) }
        #expect(found.examples == ["falling token: the register got token 40 after token 50"])
    }

    @Test func aLockThatPassesOnBeforeItsReleaseIsFound() {
        #expect(verdict { $0[3].released = 2401 * millisecond }.anomalies == [.twoHolders: 1])
        #expect(verdict { $0[3].released = 2400 * millisecond }.isClean)
    }

    @Test func aLockThatPassesOnBeforeItsLeaseEndsIsFound() {
        #expect(verdict { $0[1].acquired = 1960 * millisecond }.anomalies == [.twoHolders: 1])
        #expect(verdict { $0[1].acquired = 2000 * millisecond }.isClean)
    }

    @Test func aHolderMayLearnOfItsLockAfterItHasLostIt() {
        #expect(verdict { $0[0].acquired = 2140 * millisecond }.check.passed)
    }

    @Test func aStaleHolderThatWritesIsFound() {
        #expect(verdict { $0[0].write?.outcome = .accepted(revision: 36) }.anomalies == [.staleWrite: 1])
        // Its lease may have lasted until the next holder came.
        #expect(verdict { $0[0].write = write(.accepted(revision: 21), at: 2090) }.isClean)
    }

    @Test func aHolderThatIsRefusedWithinItsLeaseIsFound() {
        #expect(verdict { $0[3].write?.outcome = .refused }.anomalies == [.refusedHolder: 1])
    }

    @Test func tooLittleIsInconclusiveAndNoDataError() {
        let noStaleWrite = verdict { $0[0].write?.outcome = .unknown }
        for found in [verdict { $0 = [] }, verdict { $0.removeLast() }, noStaleWrite] {
            #expect(found.isClean && found.line.hasSuffix("inconclusive"))
            #expect(!found.check.passed && !found.check.isAboutData)
        }
    }

    @Test func anAnomalyCountsHoweverShortTheHistoryIs() {
        #expect(verdict { $0 = [$0[1], $0[1]] }.check.isAboutData)
    }
}
