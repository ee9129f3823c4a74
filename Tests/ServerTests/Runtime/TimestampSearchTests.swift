// A search finds records by their own times, in any order.
import Broker
import Cluster
import Records
import SuiteTraits
import Testing

@testable import FrontEndKit

@Suite(.exclusive) struct TimestampSearchTests {
    /// The records have the times 50, 10, 20, 90, 30, 90, 40 and 90.
    private func search() -> TimestampSearch {
        let broker = FakeBroker()
        broker.createTopic(NewTopic(name: "t", partitions: 1), ifNotExists: true) { _ in }
        for times in [[50, 10], [20, 90, 30, 90], [40, 90]] as [[Int64]] {
            var batch = RecordBatch()
            for time in times { batch.append(key: nil, value: [1], timestamp: time) }
            broker.store(batch.encoded(), count: UInt64(times.count), in: "t")
        }
        return TimestampSearch(
            broker: broker, topic: "t", partition: 0, from: .leader, until: StreamEnd())
    }

    private func offsets(from start: UInt64) -> PartitionOffsets {
        PartitionOffsets(logStartOffset: start, highWatermark: 8)
    }

    @Test func theFirstRecordThatIsNewEnoughIsFound() async throws {
        let search = search()
        for (time, offset) in [(10, 0), (51, 3), (91, nil)] as [(Int64, UInt64?)] {
            #expect(try await search.first(atOrAfter: time, in: offsets(from: 0))?.offset == offset)
        }
        #expect(try await search.first(atOrAfter: 15, in: offsets(from: 1))?.timestamp == 20)
    }

    @Test func theFirstOfTheNewestRecordsIsFound() async throws {
        let search = search()
        for (start, offset) in [(0, 3), (4, 5), (6, 7), (8, nil)] as [(UInt64, UInt64?)] {
            #expect(try await search.newest(in: offsets(from: start))?.offset == offset)
        }
    }
}
