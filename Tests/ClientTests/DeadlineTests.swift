// One deadline covers all attempts, pauses, look-ups and sessions of a request. The client runs on a manual clock, so
// a deadline of 400 ms is checked to be 400 ms.
import GRPCCore
import NIOCore
import NIOPosix
import StrataProtocol
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

/// A kind of request, and one of the methods that it calls.
struct RequestKind: Sendable, CustomTestStringConvertible {
    let name: String
    let method: MethodDescriptor
    /// The error if the method takes the request and does not answer.
    let code: ClientError.Code
    let run: @Sendable (StrataClient) async throws -> Void

    init(
        _ name: String, _ method: MethodDescriptor, _ code: ClientError.Code,
        _ run: @escaping @Sendable (StrataClient) async throws -> Void
    ) {
        (self.name, self.method, self.code, self.run) = (name, method, code, run)
    }

    var testDescription: String { "\(name) in \(method.method)" }

    static let all = keys + records + topics + groups

    private typealias Keys = Strata_V1_KeyValue.Method
    private typealias Broker = Strata_V1_LogBroker.Method
    private typealias Admin = Strata_V1_Admin.Method
    private typealias Groups = Strata_V1_ConsumerGroups.Method

    private static let keys: [Self] = [
        Self("put", Keys.OpenSession.descriptor, .unavailable) { try await $0.put([1], [2]) },
        Self("put", Keys.Put.descriptor, .unknown) { try await $0.put([1], [2]) },
        Self("idempotent put", Keys.Put.descriptor, .unknown) { try await $0.put([1], [2], isIdempotent: true) },
        Self("delete", Keys.Delete.descriptor, .unknown) { try await $0.delete([1]) },
        Self("increment", Keys.Increment.descriptor, .unknown) { try await $0.increment([1]) },
        Self("get", Keys.Get.descriptor, .unavailable) { _ = try await $0.get([1]) },
    ]

    private static let records: [Self] = [
        Self("produce", Broker.FetchMetadata.descriptor, .unavailable) { try await produce($0, isIdempotent: false) },
        Self("produce", Broker.Produce.descriptor, .unknown) { try await produce($0, isIdempotent: false) },
        Self("idempotent produce", Broker.Produce.descriptor, .unknown) {
            try await produce($0, isIdempotent: true)
        },
        Self("a producer", Broker.FetchMetadata.descriptor, .unavailable) { try await send($0) },
        Self("a producer", Broker.InitProducer.descriptor, .unavailable) { try await send($0) },
        Self("a producer", Broker.ProduceStream.descriptor, .unknown) { try await send($0) },
        Self("records", Broker.FetchMetadata.descriptor, .unavailable) {
            for try await _ in $0.records(of: "events", from: .latest) {}
        },
        Self("consumeBatches", Broker.FetchMetadata.descriptor, .unavailable) {
            try await $0.consumeBatches(topic: "events", partition: 0, from: .latest) { _ in nil }
        },
    ]

    private static let topics: [Self] = [
        Self("members", Broker.FetchMetadata.descriptor, .unavailable) { _ = try await $0.members() },
        Self("topics", Broker.FetchMetadata.descriptor, .unavailable) { _ = try await $0.topics() },
        Self("describeTopics", Broker.FetchMetadata.descriptor, .unavailable) { _ = try await $0.describeTopics() },
        Self("createTopic", Broker.CreateTopic.descriptor, .unknown) {
            try await $0.createTopic("events", partitions: 1)
        },
        Self("createTopic that must be new", Broker.CreateTopic.descriptor, .unknown) {
            try await $0.createTopic("events", partitions: 1, failIfExists: true)
        },
        Self("deleteTopic", Admin.DeleteTopic.descriptor, .unknown) { try await $0.deleteTopic("events") },
        Self("addPartitions", Admin.AddPartitions.descriptor, .unknown) {
            try await $0.addPartitions(to: "events", count: 2)
        },
        Self("changeTopic", Admin.ChangeTopic.descriptor, .unknown) { try await $0.changeTopic("events") },
        Self("deleteRecords", Admin.DeleteRecords.descriptor, .unknown) {
            try await $0.deleteRecords(of: "events", partition: 0, before: 1)
        },
        Self("place", Admin.PlacePartition.descriptor, .unknown) {
            try await $0.place(topic: "events", partition: 0, on: ["node1"])
        },
        Self("balanceReplicas", Admin.BalanceReplicas.descriptor, .unavailable) {
            _ = try await $0.balanceReplicas(isDryRun: true)
        },
    ]

    private static let groups: [Self] = [
        Self("groups", Groups.ListGroups.descriptor, .unavailable) { _ = try await $0.groups() },
        Self("describeGroup", Groups.DescribeGroup.descriptor, .unavailable) { _ = try await $0.describeGroup("g") },
        Self("committedOffsets", Groups.FetchOffsets.descriptor, .unavailable) {
            _ = try await $0.committedOffsets(of: "g")
        },
        Self("a commit", Groups.CommitMany.descriptor, .unknown) {
            try await $0.commit(Strata_V1_CommitOffsetsRequest(), until: $0.newDeadline)
        },
        Self("resetOffsets", Groups.ResetOffsets.descriptor, .unknown) {
            try await $0.resetOffsets(of: "g", to: [])
        },
        Self("deleteGroup", Groups.DeleteGroup.descriptor, .unknown) { try await $0.deleteGroup("g") },
    ]

    private static func produce(_ client: StrataClient, isIdempotent: Bool) async throws {
        _ = try await client.produce(topic: "events", partition: 0, batch: [1], isIdempotent: isIdempotent)
    }

    private static func send(_ client: StrataClient) async throws {
        _ = try await client.withProducer { try await $0.send(OutgoingRecord(value: "1"), to: "events") }
    }
}

@Suite(.exclusive) struct DeadlineTests {
    private let deadline = Duration.milliseconds(400)

    /// Runs `call` against a node that never answers `method`, and requires that it ends at `time`.
    private func end<Value: Sendable>(
        at time: Duration, silencing method: MethodDescriptor,
        _ call: @escaping @Sendable (StrataClient) async throws -> Value
    ) async throws -> Result<Value, any Error> {
        let silent = SilentService(method)
        return try await FakeCluster.with(nodes: 1, services: [silent]) { _, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses)
            let pending = Pending { try await call(client) }
            try await waitUntil("the request arrives") { pending.hasEnded || !silent.calls.isEmpty }
            let result = try await pending.end(at: time, of: clock)
            await client.close()
            return result
        }
    }

    @Test(arguments: RequestKind.all)
    func aRequestWithoutAnAnswerEndsAtItsDeadline(kind: RequestKind) async throws {
        #expect(try await end(at: deadline, silencing: kind.method, kind.run).code == kind.code)
    }

    @Test func aPipelinedBatchWithoutAnAnswerEndsAtItsDeadline() async throws {
        let result = try await end(at: deadline, silencing: Strata_V1_LogBroker.Method.ProduceStream.descriptor) {
            let (results, completed) = AsyncStream<Result<BatchReceipt, ClientError>>.makeStream()
            let producer = PartitionProducer($0, topic: "events", partition: 0) { _, result in completed.yield(result) }
            try await producer.send([1], id: 0)
            producer.finish()
            await producer.run()
            completed.finish()
            for await result in results { _ = try result.get() }
        }
        #expect(result.code == .unknown)
    }

    @Test func aDescriptionOfANodeHasItsOwnTimeLimit() async throws {
        let result = try await end(at: .milliseconds(70), silencing: Strata_V1_Admin.Method.DescribeNode.descriptor) {
            try await $0.describeNode(at: $0.endpoints[0], within: .milliseconds(70))
        }
        #expect(throws: (any Error).self) { try result.get() }
    }

    @Test func closingWaitsForTheSessionsUntilTheDeadline() async throws {
        try await end(at: deadline, silencing: Strata_V1_KeyValue.Method.CloseSession.descriptor) { client in
            try await client.put([1], [2])
            await client.close()
        }.get()
    }

    /// The kernel accepts the connection, but the listener never speaks HTTP/2. So no request is sent.
    @Test func aListenerThatNeverSpeaks() async throws {
        let silent = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelOption(.autoRead, value: false)
            .bind(host: "127.0.0.1", port: 0).get()
        let (client, clock) = try StrataClient.onManualClock(["127.0.0.1:\(silent.localAddress?.port ?? 0)"])
        for kind in RequestKind.all {
            let end = clock.elapsed + deadline
            let result = try await Pending { try await kind.run(client) }.end(at: end, of: clock)
            #expect(result.code == .unavailable, "\(kind.name)")
        }
        await client.close()
        try await silent.close()
    }

    /// The attempts are 50 ms apart, and none begins in the last quarter of the time. No request left this process, so
    /// every outcome is known.
    @Test func nobodyListens() async throws {
        let (client, clock) = try StrataClient.onManualClock([ClosedPort.address])
        for kind in RequestKind.all {
            let begun = clock.elapsed
            let result = try await Pending { try await kind.run(client) }.result()
            #expect(result.code == .unavailable, "\(kind.name)")
            #expect(clock.elapsed - begun == .milliseconds(250), "\(kind.name)")
        }
        await client.close()
    }

    /// No attempt begins with less than a quarter of the time left, or less than 250 ms of a long time.
    @Test(arguments: [(400, 250), (2000, 1700)])
    func retriesEndBeforeTheDeadline(timeout: Int, lastAttempt: Int) async throws {
        try await FakeCluster.with(nodes: 1, script: { _ in .fail(.errorNotEnoughReplicas) }) { cluster, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses) {
                $0.requestTimeout = .milliseconds(timeout)
            }
            await expect(.unavailable) { _ = try await client.produce(topic: "events", partition: 0, batch: [1]) }
            #expect(clock.elapsed == .milliseconds(lastAttempt))
            #expect(cluster.state.withLock { $0.calls } == lastAttempt / 50 + 1)
            await client.close()
        }
    }

    /// The look-up of the leader or the opening of the session takes 100 ms. Then a refusal causes a pause.
    @Test(arguments: [false, true])
    func allStepsShareTheDeadline(isKey: Bool) async throws {
        let refusal = FakeCluster.Step.status(RPCError(code: .unavailable, message: "not now"))
        try await FakeCluster.with(nodes: 1, script: { $0 == 1 ? refusal : .hang }) { cluster, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses)
            cluster.state.withLock { $0.onPreparation = { clock.advance(by: .milliseconds(100)) } }
            let pending = Pending<Void> {
                if isKey {
                    try await client.put([1], [2])
                } else {
                    _ = try await client.produce(topic: "events", partition: 0, batch: [1], isIdempotent: true)
                }
            }
            try await waitUntil("the second attempt arrives") { cluster.state.withLock { $0.hangingCalls } == 1 }
            #expect(clock.elapsed == .milliseconds(150))
            #expect(try await pending.end(at: deadline, of: clock).code == .unknown)
            await client.close()
        }
    }

    /// The first call hangs. The client repeats a request that is safe to repeat, and the increment counts once.
    @Test(arguments: [false, true])
    func aServerThatNeverAnswersIsLeftAfterOneAttempt(isWrite: Bool) async throws {
        try await FakeCluster.with(nodes: 2, script: { $0 == 1 ? .hang : .honest }) { cluster, addresses in
            let (client, clock) = try StrataClient.onManualClock(addresses) { $0.attemptTimeout = .milliseconds(100) }
            let pending = Pending<Bool> {
                if isWrite { return try await client.increment([1]) == 1 }
                return try await client.get([1]) == nil
            }
            try await waitUntil("the first attempt arrives") { cluster.state.withLock { $0.hangingCalls } == 1 }
            #expect(try await pending.end(at: .milliseconds(100), of: clock).get())
            #expect(cluster.state.withLock { $0.calls } == 2)
            await client.close()
        }
    }

    // MARK: the continuous clock, on which gRPC enforces the time limit

    /// The limit in the call's header is the request's, less the time that has passed.
    @Test func gRPCIsGivenTheTimeThatIsLeft() async throws {
        let silent = SilentService(Strata_V1_Admin.Method.DeleteTopic.descriptor)
        try await FakeCluster.with(nodes: 1, services: [silent]) { _, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            let begun = ContinuousClock.now
            let call = Task { try await client.deleteTopic("events") }
            try await waitUntil("the request arrives") { !silent.calls.isEmpty }
            let passed = ContinuousClock.now - begun
            let header = try #require(silent.calls[0][stringValues: "grpc-timeout"].first { _ in true })
            let units: [Character: Duration] = ["S": .seconds(1), "m": .milliseconds(1), "u": .microseconds(1)]
            let unit = try #require(header.last.flatMap { units[$0] })
            let count = try #require(Int(header.dropLast()))
            let whole = client.options.requestTimeout
            #expect((whole - passed - unit...whole).contains(unit * count))
            call.cancel()
            _ = await call.result
            await client.close()
        }
    }

    @Test func gRPCEndsACallWithoutAnAnswer() async throws {
        let silent = SilentService(Strata_V1_KeyValue.Method.Get.descriptor)
        try await FakeCluster.with(nodes: 1, services: [silent]) { _, addresses in
            var options = ClientOptions.patient
            options.requestTimeout = .milliseconds(100)
            let client = try StrataClient(endpoints: addresses, options: options)
            #expect(try await Pending { try await client.get([1]) }.result().code == .unavailable)
            await client.close()
        }
    }
}
