// A consume stream starts at an offset, at either end of the log or at a timestamp, and reports its start offset.
import Foundation
import GRPCCore
import Records
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import GRPCFrontEnd

@Suite(.exclusive) struct ReadingStartTests {
    private typealias Client = Strata_V1_LogBroker.Client<LoopbackTransport>

    /// Ten batches of three records. By default, the record at offset n has the time 100 + 10 n.
    private func withRecords(
        time: @escaping @Sendable (Int64) -> Int64 = { 100 + 10 * $0 },
        _ body: @escaping @Sendable (Client) async throws -> Void
    ) async throws {
        let broker = FakeBroker()
        try await withGRPCServices(broker) { port in
            try await withLoopbackClient(port: port) { client in
                let client = Client(wrapping: client)
                _ = try await client.createTopic(.with { $0.name = "events" })
                for first in stride(from: 0, to: 30 as Int64, by: 3) {
                    var batch = RecordBatch()
                    for offset in first..<first + 3 { batch.append(key: nil, value: [], timestamp: time(offset)) }
                    broker.store(batch.encoded(), count: 3, in: "events")
                }
                try await body(client)
            }
        }
    }

    /// The first message of a stream of batches.
    private static func begin(
        _ client: Client, _ start: @Sendable (inout Strata_V1_ConsumeRequest) -> Void
    ) async throws -> Strata_V1_RecordBatches? {
        var request = Strata_V1_ConsumeRequest()
        request.topic = "events"
        start(&request)
        return try await client.consumeBatches(request) { response in
            try await response.messages.reduce(into: [Strata_V1_RecordBatches]()) { $0.append($1) }.first
        }
    }

    @Test func theFirstMessageSaysWhereTheStreamBegins() async throws {
        try await withRecords { client in
            let message = try await Self.begin(client) { $0.offset = 4 }
            #expect(
                message?.hasStartOffset == true && message?.startOffset == 4 && message?.recordBatches.isEmpty == true)
            #expect(message?.highWatermark == 30)
            #expect(try await Self.begin(client) { $0.startFrom = .startEarliest }?.startOffset == 0)
            #expect(try await Self.begin(client) { $0.startFrom = .startLatest }?.startOffset == 30)
        }
    }

    @Test(arguments: [(0, 0), (100, 0), (101, 1), (130, 3), (131, 4), (255, 16), (390, 29), (391, 30), (.max, 30)])
    func aTimeLeadsToTheFirstRecordThatIsNotOlder(time: Int64, offset: UInt64) async throws {
        try await withRecords { client in
            let message = try await Self.begin(client) {
                $0.startFrom = .startTimestamp
                $0.timestampMs = time
            }
            #expect(message?.startOffset == offset)
        }
    }

    @Test func timesMayComeInAnyOrder() async throws {
        let times: [Int64] = (0..<30).map { $0 == 4 ? 500 : $0 == 25 ? 900 : 100 - $0 }
        try await withRecords(time: { times[Int($0)] }) { client in
            for (time, offset) in [(90, 0), (101, 4), (501, 25), (901, 30)] as [(Int64, UInt64)] {
                let message = try await Self.begin(client) {
                    $0.startFrom = .startTimestamp
                    $0.timestampMs = time
                }
                #expect(message?.startOffset == offset)
            }
        }
    }

    @Test func anOffsetThatIsNotThereNamesTheNearestOne() async throws {
        try await withRecords { client in
            let error = await #expect(throws: RPCError.self) { _ = try await Self.begin(client) { $0.offset = 31 } }
            #expect(error?.code == .outOfRange)
            #expect(error.map { Array($0.metadata[stringValues: StatusMetadata.nextOffset]) } == ["30"])
        }
    }

    @Test func aStartThatThisVersionDoesNotKnowIsNoOffset() async throws {
        try await withRecords { client in
            let error = await #expect(throws: RPCError.self) {
                _ = try await Self.begin(client) { $0.startFrom = .UNRECOGNIZED(9) }
            }
            #expect(error?.code == .unimplemented && error?.message.contains("start_from 9") == true)
        }
    }
}
