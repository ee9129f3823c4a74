// What a transactional producer sends, and what it tells its caller, when requests fail or their answers are lost.
import GRPCCore
import Records
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import Testing

@testable import StrataClient

/// Notes its calls, and refuses those that a test names.
private final class FakeTransactions: Strata_V1_Transactions.SimpleServiceProtocol {
    /// The errors of the next calls, by the first word of the call.
    let errors: Mutex<[String: [Strata_V1_GroupError]]> = Mutex([:])
    /// Each ends the stream of the next step, in place of its answer.
    let breaks: Mutex<[RPCError]> = Mutex([])
    let streamCount: Mutex<Int> = Mutex(0)
    let listing: Mutex<Strata_V1_ListTransactionsResponse> = Mutex(.init())
    private let log: Mutex<[String]> = Mutex([])

    var calls: [String] { log.withLock { $0 } }

    private func refusal(of call: String, _ detail: String = "") -> Strata_V1_GroupError? {
        log.withLock { $0.append(call + detail) }
        return errors.withLock { $0[call]?.isEmpty == false ? $0[call]?.removeFirst() : nil }
    }

    func initTransactions(
        request: Strata_V1_InitTransactionsRequest, context: ServerContext
    ) -> Strata_V1_InitTransactionsResponse {
        if let error = refusal(of: request.hasFormer ? "raise" : "init") { return .with { $0.error = error } }
        // The fake broker tells sequences apart by the producer id alone.
        let epoch = request.hasFormer ? request.former.producerEpoch + 1 : 0
        return .with {
            $0.producer.transactionalID = request.transactionalID
            ($0.producer.producerID, $0.producer.producerEpoch) = (Int64(epoch), epoch)
        }
    }

    func addParticipants(
        request: RPCAsyncSequence<Strata_V1_AddParticipantsRequest, any Error>,
        response: RPCWriter<Strata_V1_AddParticipantsResponse>, context: ServerContext
    ) async throws {
        try await serve(request, response) { _ in
            .with { if let error = refusal(of: "add") { $0.error = error } else { $0.number = 7 } }
        }
    }

    func commitTransactionOffsets(
        request: RPCAsyncSequence<Strata_V1_CommitTransactionOffsetsRequest, any Error>,
        response: RPCWriter<Strata_V1_CommitTransactionOffsetsResponse>, context: ServerContext
    ) async throws {
        try await serve(request, response) { request in
            let detail = " \(request.commit.offsets.map(\.offset)) epoch \(request.commit.memberEpoch)"
            return .with { if let error = refusal(of: "offsets", detail) { $0.error = error } }
        }
    }

    func endTransaction(
        request: RPCAsyncSequence<Strata_V1_EndTransactionRequest, any Error>,
        response: RPCWriter<Strata_V1_EndTransactionResponse>, context: ServerContext
    ) async throws {
        try await serve(request, response) { request in
            #expect(request.number == 7)
            return .with { if let error = refusal(of: request.commit ? "commit" : "abort") { $0.error = error } }
        }
    }

    private func serve<Request: Sendable, Response: Sendable>(
        _ requests: RPCAsyncSequence<Request, any Error>, _ writer: RPCWriter<Response>, _ answer: (Request) -> Response
    ) async throws {
        streamCount.withLock { $0 += 1 }
        for try await request in requests {
            let response = answer(request)
            if let status = breaks.withLock({ $0.popLast() }) { throw status }
            try await writer.write(response)
        }
    }

    func listTransactions(
        request: Strata_V1_ListTransactionsRequest, context: ServerContext
    ) -> Strata_V1_ListTransactionsResponse {
        listing.withLock { $0 }
    }

    func describeTransaction(
        request: Strata_V1_DescribeTransactionRequest, context: ServerContext
    ) -> Strata_V1_DescribeTransactionResponse {
        .init()
    }
}

@Suite(.exclusive) struct TransactionalProducerTests {
    private struct Mistake: Error {}

    private static let record: OutgoingRecord = OutgoingRecord(value: "x")
    private static let lost: Strata_V1_GroupError = .with { $0.code = .groupErrorRequestTimedOut }
    private static let fenced: Strata_V1_GroupError = .with {
        ($0.code, $0.transactionCode) = (.groupErrorInvalidRequest, .transactionErrorFenced)
    }

    private let coordinator: FakeTransactions = FakeTransactions()

    private func withProducer(
        script: @escaping @Sendable (Int) -> FakeCluster.Step = { _ in .honest },
        _ body: @Sendable (TransactionalProducer, FakeCluster, StrataClient) async throws -> Void
    ) async throws {
        let services: [any RegistrableRPCService] = [coordinator, FakeCoordinator()]
        try await FakeCluster.with(nodes: 1, script: script, services: services) { cluster, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            // Only the commit ends this linger.
            var options = ProducerOptions()
            options.linger = .seconds(3600)
            let producer = try await client.transactionalProducer(id: "t", options: options)
            try await body(producer, cluster, client)
            await producer.close()
            await client.close()
        }
    }

    private static func write(_ producer: TransactionalProducer) async -> ClientError? {
        do {
            try await producer.withTransaction { _ = try await $0.enqueue(record, to: "events") }
            return nil
        } catch {
            return error as? ClientError ?? ClientError(.invalid, "\(error)")
        }
    }

    /// The epoch and the sequence of each stored batch.
    private static func numbers(_ cluster: FakeCluster) -> [[Int]] {
        cluster.state.withLock { $0.batches }.map { data in
            guard let batch = try? RecordBatchView(validating: Array(data)) else { return [] }
            #expect(batch.isTransactional)
            return [Int(batch.producer.epoch), Int(batch.producer.baseSequence)]
        }
    }

    @Test func aTransactionTakesThreeRequestsAndAnEmptyOneNone() async throws {
        try await withProducer { producer, cluster, _ in
            for _ in 0..<2 { #expect(await Self.write(producer) == nil) }
            let value = try await producer.withTransaction { _ in 5 }
            #expect(value == 5)
            #expect(coordinator.calls == ["init", "add", "commit", "add", "commit"])
            #expect(Self.numbers(cluster) == [[0, 0], [0, 1]])
        }
    }

    @Test func aPartOfTheListServesOnlyForUnfinishedTransactions() async throws {
        try await withProducer { _, _, client in
            coordinator.listing.withLock { listing in
                (listing.coordinators, listing.coordinatorCount) = ([0], 1)
                listing.transactions = [
                    .with { $0.producer.transactionalID = "idle" },
                    .with { ($0.producer.transactionalID, $0.ageMs) = ("open", 5) },
                ]
            }
            let all = try await client.listTransactions()
            #expect(all.map(\.id) == ["idle", "open"])
            coordinator.listing.withLock { $0.error.code = .groupErrorPolicyViolation }
            await #expect(throws: ClientError.self) { try await client.listTransactions() }
            let unfinished = try await client.listTransactions(onlyUnfinished: true)
            #expect(unfinished.map(\.id) == ["open"])
            coordinator.listing.withLock { $0 = .with { $0.error.code = .groupErrorPolicyViolation } }
            await #expect(throws: ClientError.self) { try await client.listTransactions(onlyUnfinished: true) }
        }
    }

    @Test func transactionsShareTheirCalls() async throws {
        try await withProducer { producer, _, _ in
            for _ in 0..<20 { #expect(await Self.write(producer) == nil) }
            #expect(coordinator.streamCount.withLock { $0 } == 2)
        }
    }

    /// Only a broken call leaves a doubt. The others say that the request was not carried out.
    @Test(arguments: [
        (RPCError(code: .unavailable, message: "broken"), true),
        (RPCError(code: .unavailable, message: "stopping", metadata: ["strata-error": "19"]), false),
        (RPCError(code: .unauthenticated, message: "signed in long ago"), false),
    ])
    func aStepIsRepeatedWhenItsCallEnds(status: RPCError, isInDoubt: Bool) async throws {
        try await withProducer { producer, _, _ in
            #expect(await Self.write(producer) == nil)
            coordinator.breaks.withLock { $0 = [status] }
            for _ in 0..<2 { #expect(await Self.write(producer) == nil) }
            let calls = ["init", "add", "commit", "add", "add", "commit"] + (isInDoubt ? ["raise"] : [])
            #expect(coordinator.calls == calls + ["add", "commit"])
        }
    }

    @Test func aFailedBatchAbortsAlthoughNobodyAwaitsIt() async throws {
        try await withProducer(script: { $0 == 2 ? .failAfterwards(.errorStorage) : .honest }) { producer, cluster, _ in
            #expect(await Self.write(producer) == nil)
            let error = await Self.write(producer)
            #expect(error?.code == .storage && error?.reason == .aborted)
            #expect(await Self.write(producer) == nil)
            #expect(coordinator.calls == ["init", "add", "commit", "add", "raise", "add", "commit"])
            #expect(Self.numbers(cluster) == [[0, 0], [0, 1], [1, 0]])
        }
    }

    @Test func aFailureThatTheBodyCatchesAborts() async throws {
        try await withProducer { producer, _, _ in
            let error = await #expect(throws: ClientError.self) {
                try await producer.withTransaction { _ = try? await $0.enqueue(Self.record, to: "missing") }
            }
            #expect(error?.code == .unknownTopic && error?.reason == .aborted)
            #expect(!coordinator.calls.contains("commit"))
        }
    }

    @Test func aRequestThatMayStillArriveEndsTheEpoch() async throws {
        coordinator.errors.withLock { $0 = ["add": [Self.lost]] }
        try await withProducer { producer, cluster, _ in
            for _ in 0..<2 { #expect(await Self.write(producer) == nil) }
            #expect(coordinator.calls == ["init", "add", "add", "commit", "raise", "add", "commit"])
            #expect(Self.numbers(cluster) == [[0, 0], [1, 0]])
        }
    }

    @Test(arguments: [false, true]) func aFencedCommitIsUnknownOnlyAfterALostAnswer(isLost: Bool) async throws {
        coordinator.errors.withLock {
            $0 = ["commit": (isLost ? [Self.lost] : []) + [Self.fenced], "raise": [Self.fenced]]
        }
        try await withProducer { producer, cluster, _ in
            let error = await Self.write(producer)
            #expect(error?.code == (isLost ? .unknown : .sessionExpired))
            #expect(error?.reason == (isLost ? .commitUnknown : .fenced))
            #expect(await Self.write(producer)?.reason == .fenced)
            #expect(Self.numbers(cluster).count == 1)
        }
    }

    @Test func aCancelledTaskDoesNotCommit() async throws {
        try await withProducer { producer, _, _ in
            let task = Task {
                try await producer.withTransaction { transaction in
                    try await transaction.enqueue(Self.record, to: "events")
                    withUnsafeCurrentTask { $0?.cancel() }
                }
            }
            await #expect(throws: CancellationError.self) { try await task.value }
            #expect(coordinator.calls == ["init", "raise"])
        }
    }

    @Test func transactionsNeitherOverlapNorOutliveTheirBodies() async throws {
        try await withProducer { producer, cluster, _ in
            let over = try await producer.withTransaction { transaction in
                #expect(await Self.write(producer)?.code == .invalid)
                return transaction
            }
            try await producer.withTransaction { transaction in
                try await transaction.enqueue(Self.record, to: "events")
                let error = await #expect(throws: ClientError.self) {
                    try await over.enqueue(Self.record, to: "events")
                }
                #expect(error?.code == .closed)
            }
            #expect(cluster.state.withLock { $0.end(0) } == 1)
        }
    }

    @Test func aConsumerReadsAgainAfterAnAbort() async throws {
        try await withProducer { producer, _, client in
            _ = try await client.produce(topic: "events", partition: 0, batch: [1])
            var options = ConsumerOptions()
            options.sessionTimeout = .seconds(600)
            try await client.withConsumer(group: "g", topics: ["events"], options: options) { automatic in
                let error = await #expect(throws: ClientError.self) {
                    try await producer.withTransaction(consuming: automatic) { _ in }
                }
                #expect(error?.code == .invalid)
            }
            options.commitInterval = nil
            try await client.withConsumer(group: "g", topics: ["events"], options: options) { consumer in
                #expect(try await consumer.nextRecords()?.map(\.offset) == [0])
                await #expect(throws: Mistake.self) {
                    try await producer.withTransaction(consuming: consumer) { _ in throw Mistake() }
                }
                #expect(try await consumer.nextRecords()?.map(\.offset) == [0])
                try await producer.withTransaction(consuming: consumer) { _ in }
            }
            #expect(coordinator.calls == ["init", "add", "offsets [1] epoch 1", "commit"])
        }
    }
}
