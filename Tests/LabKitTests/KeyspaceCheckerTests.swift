// Histories with one planted fault each, beside the same history without it. Times are in milliseconds.
import LabKit
import SuiteTraits
import Testing

private typealias Write = KeyspaceHistory.Write
private typealias Anomaly = KeyspaceVerdict.Anomaly

extension KeyspaceHistory {
    fileprivate mutating func call(_ request: Request, _ outcome: Outcome, at time: UInt64, until end: UInt64? = nil) {
        calls.append(Call(request, outcome, start: time * 1_000_000, end: (end ?? time + 1) * 1_000_000))
    }

    fileprivate mutating func commit(_ writes: Write..., revision: UInt64, at time: UInt64) {
        call(.transaction(writes), .done(revision: revision), at: time)
    }

    /// A read of the key "k".
    fileprivate mutating func read(_ found: (String, UInt64)?, revision: UInt64, at time: UInt64) {
        let records = found.map { [Record("k", $0.0, revision: $0.1)] } ?? []
        call(.read(["k"]), .found(records, revision: revision), at: time)
    }

    /// A watcher of the key "k", from revision 1.
    fileprivate mutating func watch(_ events: [(String?, UInt64)], through revision: UInt64, at time: UInt64 = 9000) {
        var watcher = KeyspaceWatcher(from: 1)
        watcher.receive(events.map { .init("k", $0.0, revision: $0.1, time: time * 1_000_000) }, through: revision)
        watchers.append(watcher)
    }

    fileprivate var anomalies: Set<Anomaly> { Set(KeyspaceChecker.check(self).anomalies.keys) }
}

@Suite(.shared) struct KeyspaceCheckerTests {
    /// "k" is "a" at revision 1 and "b" at revision 2.
    private var twoWrites: KeyspaceHistory {
        var history = KeyspaceHistory()
        history.commit(Write("k", "a", expected: 0), revision: 1, at: 0)
        history.commit(Write("k", "b", expected: 1), revision: 2, at: 10)
        return history
    }

    /// "k" is written at time 0 for 500 ms.
    private var expiring: KeyspaceHistory {
        var history = KeyspaceHistory()
        history.commit(Write("k", "a", lifetime: .milliseconds(500)), revision: 1, at: 0)
        return history
    }

    /// "k" has a lease of a second, which was renewed at time 600.
    private var leased: KeyspaceHistory {
        var history = KeyspaceHistory()
        history.call(.grant(lease: 7, seconds: 1), .done(revision: 0), at: 0)
        history.commit(Write("k", "a", lifetime: .lease(7)), revision: 1, at: 10)
        history.call(.renew(lease: 7), .done(revision: 1), at: 600)
        return history
    }

    @Test func aCleanHistoryPassesAndAnEmptyOneIsNotJudged() {
        var history = twoWrites
        history.watch([("a", 1), ("b", 2)], through: 2)
        let verdict = KeyspaceChecker.check(history)
        #expect(verdict.check.passed && verdict.check.check == "keyspace_consistent")
        #expect(
            verdict.line
                == "keyspace: 2 commits, 0 conflicts, 0 keys expired, 0 ended with a lease, 2 events: no anomaly")
        let empty = KeyspaceChecker.check(KeyspaceHistory()).check
        #expect(!empty.passed && !empty.isAboutData)
    }

    @Test(arguments: [UInt64(0), 1, 2])
    func aPlantedStaleCompareIsCaught(expected: UInt64) {
        var history = twoWrites
        history.commit(Write("k", "c", expected: expected), revision: 3, at: 20)
        history.watch([("a", 1), ("b", 2), ("c", 3)], through: 3)
        #expect(history.anomalies.contains(.staleCompare) == (expected != 2))
        #expect(KeyspaceChecker.check(history).check.passed == (expected == 2))
    }

    @Test func aStaleCompareWhoseAnswerWasLostIsCaughtByItsValue() {
        var history = twoWrites
        history.call(.transaction([Write("k", "c", expected: 1)]), .unknown, at: 20)
        #expect(history.anomalies == [])
        history.read(("c", 3), revision: 3, at: 30)
        #expect(history.anomalies == [.staleCompare])
    }

    @Test(arguments: [UInt64(1), 2])
    func aComparisonThatHoldsMustNotFail(expected: UInt64) {
        var history = twoWrites
        let outcome = KeyspaceHistory.Outcome.found([.init("k", "b", revision: 2)], revision: 2)
        history.call(.transaction([Write("k", "c", expected: expected)]), outcome, at: 20)
        #expect(history.anomalies == (expected == 2 ? [.staleCompare] : []))
    }

    @Test func aPlantedDroppedEventIsCaught() {
        var history = twoWrites
        history.watch([("a", 1)], through: 1)
        #expect(history.anomalies == [])
        history.watch([("b", 2)], through: 2)
        #expect(history.anomalies == [.droppedEvent])
        #expect(KeyspaceChecker.check(history).examples == ["dropped event: watcher 1 missed k at 1"])
    }

    @Test func anExpiryThatEveryWatcherMissedIsCaught() {
        var history = expiring
        history.read(nil, revision: 2, at: 600)
        #expect(history.anomalies == [])
        history.watch([("a", 1)], through: 2)
        #expect(history.anomalies == [.droppedEvent])
    }

    @Test(arguments: [[UInt64(2), 1], [1, 1, 2]])
    func eventsComeOnceAndInOrder(revisions: [UInt64]) {
        var history = twoWrites
        history.watch(revisions.map { ($0 == 1 ? "a" : "b", $0) }, through: 2)
        #expect(history.anomalies == [.disorder])
    }

    @Test func aWatcherSkipsOnlyWhatNoMemberHas() {
        var watcher = KeyspaceWatcher(from: 1)
        watcher.noteCompacted(oldestRevision: 3, members: 2)
        #expect(watcher.next == 1)
        watcher.noteCompacted(oldestRevision: 2, members: 2)
        watcher.receive([.init("k", "b", revision: 2, time: 99_000_000)], through: 2)
        var history = twoWrites
        history.watchers = [watcher]
        #expect(watcher.next == 3 && history.anomalies == [])
    }

    @Test func aReadSeesItsRevisionAndWhatWasAnsweredBeforeIt() {
        for (revision, time, isStale) in [(UInt64(1), UInt64(10), false), (1, 20, true), (2, 10, true)] {
            var history = twoWrites
            history.read(("a", 1), revision: revision, at: time)
            #expect(history.anomalies == (isStale ? [.staleRead] : []))
        }
    }

    @Test func aTransactionAppliesOnceAndWhole() {
        var twice = twoWrites
        twice.read(("b", 3), revision: 3, at: 20)
        #expect(twice.anomalies.contains(.inconsistentRevision))
        var torn = twoWrites
        torn.call(.transaction([Write("j", "c"), Write("k", "d")]), .unknown, at: 20)
        torn.call(.list, .found([.init("j", "c", revision: 3), .init("k", "b", revision: 2)], revision: 3), at: 30)
        #expect(torn.anomalies == [.staleRead])
    }

    @Test func aRefusedValueIsNeverSeen() {
        var history = twoWrites
        history.call(.transaction([Write("k", "c")]), .notApplied, at: 20)
        history.watch([("a", 1), ("b", 2), ("c", 3)], through: 3)
        #expect(history.anomalies == [.unexplained])
    }

    @Test func aKeyVanishesOnlyIfSomebodyMayHaveDeletedIt() {
        var history = twoWrites
        history.read(nil, revision: 3, at: 30)
        #expect(history.anomalies == [.lost])
        history.call(.transaction([Write("k", nil, expected: 2)]), .unknown, at: 20)
        #expect(history.anomalies == [])
    }

    @Test func aKeyLastsItsTimeUnlessAClockWasWrong() {
        var (early, late) = (expiring, expiring)
        early.read(nil, revision: 2, at: 300)
        late.read(("a", 1), revision: 1, at: 600)
        #expect(early.anomalies == [.endedEarly] && late.anomalies == [.outlived])
        (early.clockFaults, late.clockFaults) = ([100_000_000...200_000_000], [100_000_000...200_000_000])
        #expect(early.anomalies == [] && late.anomalies == [])
    }

    @Test func aSlowAnswerIsNoAnomaly() {
        var history = KeyspaceHistory()
        let put = Write("k", "a", lifetime: .milliseconds(500))
        history.call(.transaction([put]), .done(revision: 1), at: 0, until: 5000)
        history.call(.read(["k"]), .found([.init("k", "a", revision: 1)], revision: 1), at: 5400, until: 9000)
        history.call(.read(["k"]), .found([], revision: 2), at: 100, until: 9000)
        #expect(history.anomalies == [])
    }

    @Test(arguments: [true, false])
    func anExpiredKeyNeverReturnsWhateverTheClocksDo(hasEvent: Bool) {
        var history = expiring
        history.clockFaults = [0...UInt64.max]
        history.read(nil, revision: hasEvent ? 2 : 1, at: 100)
        if hasEvent { history.watch([("a", 1), (nil, 2)], through: 2) }
        #expect(history.anomalies == [])
        history.read(("a", 1), revision: 2, at: 200)
        #expect(history.anomalies == [.returned])
    }

    @Test(arguments: [UInt64(1200), 1700])
    func aLeaseLastsFromItsLastRenewalWhateverTheClocksDo(time: UInt64) {
        var (watched, renewed) = (leased, leased)
        watched.clockFaults = [0...UInt64.max]
        watched.watch([("a", 1), (nil, 2)], through: 2, at: time)
        renewed.call(.renew(lease: 7), .leaseNotFound, at: time)
        let expected: Set<Anomaly> = time < 1600 ? [.endedEarly] : []
        #expect(watched.anomalies == expected && renewed.anomalies == expected)
    }

    @Test func aRevokedLeaseTakesItsKeysAtOnce() {
        var gone = leased
        gone.call(.revoke(lease: 7), .done(revision: 2), at: 700)
        var kept = gone
        gone.read(nil, revision: 2, at: 710)
        kept.read(("a", 1), revision: 2, at: 710)
        #expect(gone.anomalies == [] && kept.anomalies == [.outlived])
    }

    @Test func inTheEndLeasesAreOverAndWatchersHaveCaughtUp() {
        var history = leased
        history.last = ([.init("k", "a", revision: 1)], 1)
        #expect(history.anomalies == [.outlived])
        history.last = ([], 2)
        history.watch([("a", 1)], through: 1)
        #expect(history.anomalies == [.droppedEvent])
    }
}
