// The index of a search by time rules out only spans whose records are all too old.
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct TimeIndexTests {
    /// Three spans of two batches, with ten records in each batch.
    private static var index: TimeIndex {
        var index = TimeIndex()
        for (number, newest) in [5, 1, 2, 9, 7, 3 as Int64].enumerated() {
            index.append(newest: newest, bytes: TimeIndex.spanBytes / 2, end: UInt64(10 * number + 10))
        }
        return index
    }

    @Test func theFirstSpanWithSuchATimeIsTheCandidate() {
        #expect(Self.index.firstCandidate(from: 0, at: 5) == 0)
        #expect(Self.index.firstCandidate(from: 0, at: 6) == 20)
        #expect(Self.index.firstCandidate(from: 25, at: 6) == 25)
        #expect(Self.index.firstCandidate(from: 40, at: 6) == 40)
        #expect(Self.index.firstCandidate(from: 0, at: 10) == nil)
    }

    @Test func theNewestTimeComesFromWholeSpans() {
        #expect(Self.index.newest(in: 0..<60) == 9)
        #expect(Self.index.newest(in: 21..<60) == 7)
        #expect(Self.index.newest(in: 0..<39) == nil)
    }

    @Test func aBatchCountsOnce() {
        var index = Self.index
        index.append(newest: 99, bytes: 1, end: 30)
        #expect(index.endOffset == 60 && index.firstCandidate(from: 0, at: 10) == nil)
    }

    @Test func theIndexFollowsTheStartOfTheLog() {
        var index = Self.index
        index.discard(before: 45)
        #expect(index.firstCandidate(from: 0, at: 0) == 40)
        index.discard(before: 100)
        index.append(newest: 1, bytes: 1, end: 110)
        #expect(index.firstCandidate(from: 0, at: 0) == 100)
    }
}
