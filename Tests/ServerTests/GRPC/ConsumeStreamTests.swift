// Hard cases of consuming: unreadable batches, compressed batches, a node that is not ready, and a node that stops. A
// following stream always ends with a status that gives the reason.
import Broker
import Cluster
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2
import Logging
import NIOPosix
import Records
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd
@testable import ServerConfig

@Suite(.exclusive) struct ConsumeStreamTests {
    private typealias Client = Strata_V1_LogBroker.Client<LoopbackTransport>

    /// The values that a stream delivered, and its error.
    private struct Outcome: Sendable {
        var values: [String] = []
        var error: RPCError?
    }

    private static func consume(
        _ client: Strata_V1_LogBroker.Client<LoopbackTransport>, from offset: UInt64, follow: Bool = false,
        _ seen: @escaping @Sendable (Int) -> Void = { _ in }
    ) async throws -> Outcome {
        let request = Strata_V1_ConsumeRequest.with {
            $0.topic = "events"
            $0.offset = offset
            $0.follow = follow
        }
        return try await client.consume(request) { response in
            var outcome = Outcome()
            do {
                for try await entry in response.messages {
                    outcome.values.append(String(decoding: entry.value, as: UTF8.self))
                    seen(outcome.values.count)
                }
            } catch let error as RPCError {
                outcome.error = error
            }
            return outcome
        }
    }

    private func withTopic(
        _ body: @escaping @Sendable (Strata_V1_LogBroker.Client<LoopbackTransport>, FakeBroker) async throws -> Void
    ) async throws {
        let broker = FakeBroker()
        try await withGRPCServices(broker) { port in
            try await withLoopbackClient(port: port) { client in
                let client = Client(wrapping: client)
                _ = try await client.createTopic(.with { $0.name = "events" })
                try await body(client, broker)
            }
        }
    }

    private static func batch(_ values: [String]) -> [UInt8] {
        var batch = RecordBatch()
        for value in values { batch.append(key: nil, value: Array(value.utf8), timestamp: 1) }
        return batch.encoded()
    }

    /// A batch with a valid checksum that claims five records and holds one. Version 21de153 accepted such batches.
    private static var lying: [UInt8] {
        var bytes = batch(["good, but one of five"])
        bytes.replaceSubrange(23..<27, with: [0, 0, 0, 4])
        bytes.replaceSubrange(57..<61, with: [0, 0, 0, 5])
        return sealed(bytes)
    }

    private static func sealed(_ batch: [UInt8]) -> [UInt8] {
        var checksum: UInt32 = 0xFFFF_FFFF
        for byte in batch[21...] {
            checksum ^= UInt32(byte)
            for _ in 0..<8 { checksum = checksum & 1 == 1 ? (checksum >> 1) ^ 0x82F6_3B78 : checksum >> 1 }
        }
        var bytes = batch
        withUnsafeBytes(of: (checksum ^ 0xFFFF_FFFF).bigEndian) { bytes.replaceSubrange(17..<21, with: $0) }
        return bytes
    }

    @Test func aBatchThatLiesAboutItsRecordsIsRefusedAtProduce() async throws {
        try await withTopic { client, broker in
            var claims = Self.lying
            claims.removeSubrange(61...)
            claims.replaceSubrange(8..<12, with: [0, 0, 0, 49])
            claims.replaceSubrange(23..<27, with: [0x7F, 0xFF, 0xFF, 0xFE])
            claims.replaceSubrange(57..<61, with: [0x7F, 0xFF, 0xFF, 0xFF])
            var control = Self.batch(["x"])
            control[22] = 0x20
            var transactional = Self.batch(["x"])
            transactional[22] = 0x10
            var unknownCodec = Self.batch(["x"])
            unknownCodec[22] = 5
            for bytes in [Self.lying, claims, control, transactional, unknownCodec] {
                let answer = try await client.produce(
                    .with {
                        $0.topic = "events"
                        $0.recordBatch = Data(Self.sealed(bytes))
                    })
                #expect(answer.error == .errorInvalidRecord, "\(answer.errorMessage)")
                #expect(answer.errorMessage.contains("record batch"))
            }
            #expect(broker.describe().topics[0].partitions[0].highWatermark == 0)
        }
    }

    @Test func whatStandsBeforeABatchThatCannotBeReadIsDelivered() async throws {
        try await withTopic { client, broker in
            broker.store(Self.batch(["a", "b"]), count: 2, in: "events")
            broker.store(Self.lying, count: 5, in: "events")
            broker.store(Self.batch(["c"]), count: 1, in: "events")
            var outcome = try await Self.consume(client, from: 0)
            #expect(outcome.values == ["a", "b"])
            for offset in 2..<7 as Range<UInt64> {
                if offset > 2 { outcome = try await Self.consume(client, from: offset) }
                #expect(outcome.error?.code == .dataLoss, "not a failure of the storage")
                #expect(outcome.error?.message.contains("offset 2 of events-0") == true)
                let metadata = outcome.error?.metadata ?? [:]
                #expect(Array(metadata[stringValues: StatusMetadata.nextOffset]) == ["7"])
                #expect(Array(metadata[stringValues: StatusMetadata.errorCode]) == ["2"])
            }
            outcome = try await Self.consume(client, from: 7)
            #expect(outcome.values == ["c"] && outcome.error == nil)
        }
    }

    @Test func compressedRecordsAreDelivered() async throws {
        try await withTopic { client, broker in
            // One record in a raw snappy block, written by hand: 13 literal bytes that end with the first "Hello, ", a
            // copy of 19 from 7 back, and two literal bytes, "!" and the count of headers.
            let value = Array("Hello, Hello, Hello, Hello!".utf8)
            let record: [UInt8] = [66, 0, 0, 0, 1, 54] + value + [0]
            var block: [UInt8] = [34, 48]
            block += record[..<13]
            block += [74, 7, 0, 4]
            block += record[32...]
            var batch = Self.batch(["x"])
            batch.removeSubrange(61...)
            batch += block
            batch[11] = UInt8(batch.count - 12)
            batch[22] = 2
            let answer = try await client.produce(
                .with {
                    $0.topic = "events"
                    $0.recordBatch = Data(Self.sealed(batch))
                })
            #expect(answer.error == .errorNone, "\(answer.errorMessage)")
            let outcome = try await Self.consume(client, from: 0)
            #expect(outcome.values == ["Hello, Hello, Hello, Hello!"] && outcome.error == nil)
        }
    }

    @Test func recordsWithManyHeadersAreWrittenAFewAtATime() async throws {
        final class Counts: RPCWriterProtocol {
            let entries = Mutex<[Int]>([])
            func write(_ element: Strata_V1_LogEntry) { entries.withLock { $0.append(1) } }
            func write(contentsOf elements: some Sequence<Strata_V1_LogEntry>) {
                let count = Array(elements).count
                entries.withLock { $0.append(count) }
            }
        }
        // Such a header takes two bytes in the batch, and dozens when it is decoded.
        let headers = Array(repeating: RecordHeader(key: "", value: nil), count: 40_000)
        var batch = RecordBatch()
        for _ in 0..<3 { batch.append(key: nil, value: [1], headers: headers, timestamp: 1) }
        var reader = try RecordBatchView(validating: batch.encoded()).reader()
        let counts = Counts()
        try await BrokerGRPCService.write(&reader, from: 0, highWatermark: 3, to: RPCWriter(wrapping: counts))
        #expect(counts.entries.withLock { $0 } == [1, 1, 1])
    }

    @Test func aNodeThatIsNotReadyYetIsWaitedFor() async throws {
        try await withTopic { client, broker in
            broker.store(Self.batch(["a"]), count: 1, in: "events")
            var outcome = Outcome()
            for error in [RequestError.unavailable("the partition is just being opened"), .notLeader(leader: nil)] {
                // The node rightly gives up if the machine stalls for its whole wait. Only such an attempt is repeated.
                for _ in 0..<3 {
                    broker.failFetches(with: error, times: 5)
                    let deadline = ContinuousClock.now + .milliseconds(BrokerLimits.readyWaitMilliseconds)
                    outcome = try await Self.consume(client, from: 0)
                    if outcome.error == nil || ContinuousClock.now < deadline { break }
                }
                #expect(outcome.values == ["a"] && outcome.error == nil)
            }
            broker.fail(with: .unavailable("no quorum"))
            outcome = try await Self.consume(client, from: 0)
            #expect(outcome.error?.code == .unavailable)
        }
    }

    /// A stopping node ends following streams at once, with a reason. It does not wait for their fetches to time out.
    @Test func followingEndsWithAReasonWhenTheNodeStops() async throws {
        let broker = FakeBroker()
        let (port, server) = try await bindGRPC([BrokerGRPCService(broker: .running(broker))])
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await server.serve() }
            try await withLoopbackClient(port: port) { client in
                let client = Client(wrapping: client)
                _ = try await client.createTopic(.with { $0.name = "events" })
                broker.store(Self.batch(["a"]), count: 1, in: "events")
                let outcome = try await Self.consume(client, from: 0, follow: true) { _ in
                    server.beginGracefulShutdown()
                }
                #expect(outcome.values == ["a"])
                #expect(outcome.error?.code == .unavailable)
                #expect(
                    outcome.error?.message.contains("shutting down") == true, "\(String(describing: outcome.error))")
            }
            try await group.waitForAll()
        }
    }

    /// A recreated topic has other records. A consumer that continued at its old offset would skip the first ones.
    @Test(arguments: [["c"], ["c", "d", "e"]])
    func aTopicThatIsMadeAnewIsNotReadOn(new: [String]) async throws {
        try await withTopic { client, broker in
            broker.store(Self.batch(["a", "b"]), count: 2, in: "events")
            let outcome = try await Self.consume(client, from: 0, follow: true) { count in
                guard count == 2 else { return }
                broker.makeAnew("events")
                broker.store(Self.batch(new), count: UInt64(new.count), in: "events")
            }
            #expect(outcome.values == ["a", "b"])
            #expect(outcome.error?.code == .notFound && outcome.error?.message.contains("was deleted") == true)
            // The same holds for a stream that resumes an earlier one.
            for (id, isThere) in [(0, true), (1, false), (2, true)] as [(UInt64, Bool)] {
                let request = Strata_V1_ConsumeRequest.with {
                    $0.topic = "events"
                    $0.partitionID = id
                }
                let result = try await client.consumeBatches(request) { response in
                    var ids: [UInt64] = []
                    do {
                        for try await message in response.messages { ids.append(message.partitionID) }
                    } catch let error as RPCError {
                        #expect(error.code == .notFound)
                    }
                    return ids.first
                }
                #expect(result == (isThere ? 2 : nil))
            }
        }
    }

    @Test func fewRecordsWaitForMoreWhereTheClientWantsThat() async throws {
        try await withTopic { client, broker in
            let size = UInt32(Self.batch(["a"]).count)
            broker.store(Self.batch(["a"]), count: 1, in: "events")
            let request = Strata_V1_ConsumeRequest.with {
                $0.topic = "events"
                $0.follow = true
                $0.minBytes = 3 * size
                $0.maxWaitMs = 60_000
            }
            let sizes = try await client.consumeBatches(request) { response in
                var sizes: [Int] = []
                for try await message in response.messages {
                    // The first says where the stream begins.
                    guard !message.recordBatches.isEmpty else {
                        for value in ["b", "c"] { broker.store(Self.batch([value]), count: 1, in: "events") }
                        continue
                    }
                    sizes.append(message.recordBatches.count)
                    break
                }
                return sizes
            }
            #expect(sizes == [3 * Int(size)])
            // The wait ends after `maxWaitMs`.
            let impatient = try await client.consumeBatches(
                .with {
                    $0.topic = "events"
                    $0.follow = true
                    $0.minBytes = .max
                    $0.maxWaitMs = 1
                }
            ) { try await $0.messages.first { !$0.recordBatches.isEmpty }?.recordBatches.count }
            #expect(impatient == 3 * Int(size))
        }
    }

    /// Every following consumer disconnects eventually. The log is only for events that need attention.
    @Test func whoStopsFollowingIsNoFailureInTheLog() async throws {
        let lines = LoggedLines()
        let logger = Logger(label: "test") {
            NodeLogHandler(label: $0, format: .json, control: LogLevelControl(.info)) { lines.add($0) }
        }
        let broker = FakeBroker()
        // Returns after all calls have ended.
        try await withGRPCServices(broker, operations: GRPCOperations(RequestMetrics(logger: logger))) { port in
            try await withLoopbackClient(port: port) { client in
                let client = Client(wrapping: client)
                _ = try await client.createTopic(.with { $0.name = "events" })
                broker.store(Self.batch(["a"]), count: 1, in: "events")
                let request = Strata_V1_ConsumeRequest.with {
                    $0.topic = "events"
                    $0.follow = true
                }
                let first = try await client.consume(request) { try await $0.messages.first { _ in true } }
                #expect(first?.value == Data("a".utf8))
            }
        }
        #expect(lines.all.isEmpty, "\(lines.all)")
    }

    /// A consumer polls at intervals when the list of waiting consumers is full.
    @Test func aConsumerWithoutAPlaceToWaitDoesNotSpin() async throws {
        try await withTopic { client, broker in
            broker.refuseWaiting()
            let start = ContinuousClock.now
            async let late: Void = {
                let hasPolled = try await until { broker.fetchCount >= 6 }
                #expect(hasPolled && ContinuousClock.now - start >= .milliseconds(150), "it pauses between its fetches")
                broker.store(Self.batch(["a"]), count: 1, in: "events")
            }()
            let outcome = try await Self.consume(client, from: 0, follow: true) { _ in
                broker.fail(with: .storage("enough"))
            }
            try await late
            #expect(outcome.values == ["a"])
            // The bound grows with the elapsed time. A spinning consumer would fetch thousands of times.
            let milliseconds = Int((ContinuousClock.now - start) / .milliseconds(1))
            #expect(broker.fetchCount < 10 + milliseconds / 50)
        }
    }

    @Test func theEndOfAStreamWakesWhoWaits() async {
        let pending = PendingRequests(group: MultiThreadedEventLoopGroup.singleton)
        let end = StreamEnd()
        let waiting = Task {
            await pending.run(.read, within: 300_000, until: end) { (_: (Result<Int, RequestError>) -> Void) in }
        }
        end.reach()
        #expect(await waiting.value == .failure(.unavailable("the call is over")))
        #expect(end.isReached)
    }
}
