// The newest records that the console shows: their order, their bounds, and bytes that are no text.
import Broker
import Cluster
import Foundation
import NIOCore
import Records
import SuiteTraits
import Testing

@testable import FrontEndKit
@testable import WebConsole

@Suite(.exclusive) struct RecordPreviewTests {
    private func broker(with batches: [[[UInt8]]], headers: [RecordHeader] = []) -> FakeBroker {
        let broker = FakeBroker()
        broker.createTopic(NewTopic(name: "t", partitions: 1), ifNotExists: false) { _ in }
        for values in batches {
            var batch = RecordBatch()
            for value in values { batch.append(key: nil, value: value, headers: headers, timestamp: 1) }
            broker.store(batch.encoded(), count: UInt64(values.count), in: "t")
        }
        return broker
    }

    private func newest(_ broker: FakeBroker) async throws -> [RecordPreview] {
        try await RecordPreview.newest(of: "t", partition: 0, in: broker, within: 600_000)
    }

    @Test(arguments: [[], [3], [100], [30, 7, 1, 2], Array(repeating: 1, count: 25)] as [[Int]])
    func theNewestComeFirstAcrossBatches(sizes: [Int]) async throws {
        let records = try await newest(broker(with: sizes.map { Array(repeating: [1], count: $0) }))
        let wanted = (0..<UInt64(sizes.reduce(0, +))).reversed().prefix(RecordPreview.recordsMax)
        #expect(records.map(\.offset) == Array(wanted))
    }

    @Test func largeRecordsAreCutAndEndTheListing() async throws {
        let value = Array(String(repeating: "€", count: 300_000).utf8)
        let headers = Array(repeating: RecordHeader(key: "h", value: nil), count: 50)
        let records = try await newest(broker(with: Array(repeating: [value], count: 5), headers: headers))
        #expect(records.map(\.offset) == [4, 3, 2])
        let first = try #require(records.first)
        #expect(first.key == nil && first.value == .init(head: Array(value.prefix(255)), size: 900_000))
        #expect(first.headers.count == RecordPreview.headersMax && first.headerCount == 50)
    }

    @Test func headersCountAgainstTheBytesThatAreRead() async throws {
        let headers = Array(repeating: RecordHeader(key: "", value: nil), count: 60_000)
        let records = try await newest(broker(with: Array(repeating: [[1]], count: 5), headers: headers))
        #expect(records.map(\.offset) == [4, 3, 2])
    }

    @Test func aFailedReadIsNoEmptyPartition() async {
        let broker = broker(with: [[[1]]])
        broker.failFetches(with: .unavailable("behind"), times: 1)
        await #expect(throws: RequestError.self) { try await newest(broker) }
    }

    @Test func partitionsAreMergedByTimeAndKeepTheirOrder() throws {
        func record(_ offset: UInt64, at time: Int64) -> RecordPreview {
            RecordPreview(
                offset: offset, timestamp: time, key: .init([0xFF]), value: .init(ArraySlice("\"\n<b>".utf8)),
                headers: [], headerCount: 0)
        }
        let listing = RecordListing(
            previews: [0: [record(1, at: 5), record(0, at: 9)], 1: (0..<30).reversed().map { record($0, at: 3) }],
            problems: [2: "down"])
        #expect(
            listing.records.prefix(3).map { [UInt64($0.partition), $0.record.offset] } == [[0, 1], [0, 0], [1, 29]])
        struct Answer: Decodable {
            struct Entry: Decodable { let keyBase64, value: String }
            struct Problem: Decodable { let partition: Int }
            let records: [Entry]
            let problems: [Problem]
        }
        let answer = try JSONDecoder().decode(Answer.self, from: Data(listing.json.readableBytesView))
        #expect(answer.records.count == RecordPreview.recordsMax && answer.problems.map(\.partition) == [2])
        #expect(answer.records.allSatisfy { $0.keyBase64 == "/w==" && $0.value == "\"\n<b>" })
    }
}
