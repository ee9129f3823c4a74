// Tests which segments expire by age and by size, and the log entry that removes them.
import Cluster
import SegmentedLog
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct RetentionPolicyTests {
    /// Segments of ten records and 100 bytes each; the last one is active.
    private static func log(_ count: UInt64) -> [SegmentedLog.Extent] {
        (0..<count).map {
            SegmentedLog.Extent(
                firstOffset: 10 * $0, endOffset: 10 * $0 + 10, byteCount: 100, isActive: $0 == count - 1)
        }
    }

    /// - Parameter times: the timestamp of each segment's newest batch.
    private static func first(
        milliseconds: UInt64? = nil, bytes: UInt64? = nil, times: [Int64?], highWatermark: UInt64 = .max,
        at time: Int64 = 1_000
    ) -> UInt64? {
        RetentionPolicy(milliseconds: milliseconds, bytes: bytes).firstOffsetKept(
            of: log(UInt64(times.count)), highWatermark: highWatermark, time: time
        ) { times[Int($0.firstOffset / 10)] }
    }

    @Test func segmentsGoOnceTheirNewestBatchIsTooOld() {
        #expect(Self.first(milliseconds: 100, times: [0, 899, 900, 1_000]) == 20)
        #expect(Self.first(milliseconds: 100, times: [900, 950]) == nil)
        #expect(Self.first(milliseconds: 100, times: [0, 1, 2]) == 30, "also the active one")
        #expect(Self.first(milliseconds: 100, times: [950, 0, 0]) == nil, "only from the beginning")
        #expect(Self.first(times: [0, 0]) == nil, "no bound")
    }

    @Test func asManyBytesAsAskedForStay() {
        let times: [Int64?] = [1_000, 1_000, 1_000, 1_000]
        #expect(Self.first(bytes: 100, times: times) == 30)
        #expect(Self.first(bytes: 101, times: times) == 20)
        #expect(Self.first(bytes: 300, times: times) == 10)
        #expect(Self.first(bytes: 301, times: times) == nil)
        #expect(Self.first(bytes: 1, times: [1_000]) == nil, "the active segment never goes by size")
    }

    @Test func anEarlierSegmentWithoutRecordsDoesNotCountAsKept() {
        let empty = SegmentedLog.Extent(firstOffset: 0, endOffset: 0, byteCount: 100, isActive: false)
        let first = RetentionPolicy(milliseconds: nil, bytes: 200).firstOffsetKept(
            of: [empty] + Self.log(3), highWatermark: .max, time: 0
        ) { _ in nil }
        #expect(first == 10)
    }

    @Test func eitherBoundRemoves() {
        #expect(Self.first(milliseconds: 100, bytes: 300, times: [1_000, 0, 1_000, 1_000]) == 20)
    }

    @Test func whatIsNotCommittedStays() {
        #expect(Self.first(milliseconds: 100, times: [0, 0, 0], highWatermark: 29) == 20)
        #expect(Self.first(bytes: 1, times: [0, 0, 0], highWatermark: 9) == nil)
    }

    @Test(arguments: [-1, Int64.min, Int64.max, 1_001, nil])
    func oddTimesRemoveNothing(time: Int64?) {
        #expect(Self.first(milliseconds: 1, times: [time]) == nil)
        #expect(Self.first(milliseconds: 1, times: [time], at: .min) == nil)
    }

    @Test func anEmptyLogIsKept() {
        let empty = SegmentedLog.Extent(firstOffset: 7, endOffset: 7, byteCount: 48, isActive: true)
        let policy = RetentionPolicy(milliseconds: 1, bytes: 1)
        #expect(policy.firstOffsetKept(of: [empty], highWatermark: 7, time: .max, newestTime: { _ in 0 }) == nil)
        #expect(policy.firstOffsetKept(of: [], highWatermark: 0, time: 0, newestTime: { _ in 0 }) == nil)
    }

    @Test func theRemovalIsAnOffsetInLittleEndian() {
        let trim = PrefixTrim(offset: 0x0102_0304_0506_0708)
        #expect(trim.payload == [8, 7, 6, 5, 4, 3, 2, 1])
        #expect(PrefixTrim(payload: trim.payload[...]) == trim)
        #expect(PrefixTrim(payload: [1, 2, 3]) == nil)
    }
}
