// Expiry yields to clients' writes, but keeps up with the deadlines that they write.
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct ExpiryPaceTests {
    @Test func roundsAreSmallAndApartOnlyWhileClientsWrite() {
        var pace = ExpiryPace()
        pace.observe(clientWrites: 1, deadlines: 0, now: 10)
        #expect(pace.keys(now: 20) == ExpiryPace.busyKeys)
        #expect(pace.rest(afterRoundOf: 1000, now: 20) == 1000 * ExpiryPace.restFactor)
        #expect(pace.rest(afterRoundOf: .max, now: 20) == ExpiryPace.restMax)
        let later = 10 + ExpiryPace.busyTime
        pace.observe(clientWrites: 1, deadlines: 0, now: later)
        #expect(pace.keys(now: later) == KeyMaintenance.keysMax)
        #expect(pace.rest(afterRoundOf: 1000, now: later) == 0)
    }

    @Test func deadlinesWrittenBeforeAnythingIsDueDoNotHurryIt() {
        var pace = ExpiryPace()
        pace.observe(clientWrites: 1_000_000, deadlines: 1_000_000, now: 1)
        pace.noteRound(keys: 0, isLast: true)
        #expect(pace.keys(now: 2) == ExpiryPace.busyKeys)
    }

    @Test(arguments: [UInt64(10), 500, 1000])
    func aBacklogShrinksWhileClientsWriteDeadlines(perRound: UInt64) {
        var (pace, written, deleted) = (ExpiryPace(), UInt64(0), UInt64(0))
        for round in UInt64(1)...100 {
            written += perRound
            pace.observe(clientWrites: written, deadlines: written, now: round)
            let keys = pace.keys(now: round)
            #expect(keys <= KeyMaintenance.keysMax)
            pace.noteRound(keys: keys, isLast: false)
            deleted += UInt64(keys)
        }
        #expect(deleted > written)
    }
}
