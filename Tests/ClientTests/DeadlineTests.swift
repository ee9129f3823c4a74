// One deadline covers all attempts, pauses, look-ups and sessions of a request. The tests' bound is far above the
// deadlines, to allow for busy machines, and far below the delay of a hanging server.
import GRPCCore
import NIOCore
import NIOPosix
import StrataProtocol
import Testing

@testable import StrataClient

@Suite struct DeadlineTests {
    private static let bound = Duration.seconds(120)

    private func options() -> ClientOptions {
        var options = ClientOptions.patient
        options.requestTimeout = .milliseconds(400)
        return options
    }

    /// Every kind of request fails in time.
    private func everyRequestEndsInTime(_ endpoints: [String]) async throws {
        let client = try StrataClient(endpoints: endpoints, options: options())
        let requests: [(String, @Sendable () async throws -> Void)] = [
            ("put", { try await client.put([1], [2]) }),
            ("put, idempotent", { try await client.put([1], [2], isIdempotent: true) }),
            ("increment", { try await client.increment([1]) }), ("get", { _ = try await client.get([1]) }),
            ("produce", { _ = try await client.produce(topic: "events", partition: 0, batch: [1]) }),
            ("createTopic", { try await client.createTopic("events", partitions: 1) }),
        ]
        for (name, request) in requests {
            let begun = ContinuousClock.now
            await #expect(throws: ClientError.self, "\(name)") { try await request() }
            #expect(ContinuousClock.now - begun < Self.bound, "\(name)")
        }
        let begun = ContinuousClock.now
        await client.close()
        #expect(ContinuousClock.now - begun < Self.bound, "close")
    }

    @Test func aServerThatNeverAnswers() async throws {
        try await FakeCluster.with(nodes: 2, script: { _ in .hang }) { _, addresses in
            try await everyRequestEndsInTime(addresses)
        }
    }

    /// The kernel accepts the connection, but the listener never speaks HTTP/2.
    @Test func aListenerThatNeverSpeaks() async throws {
        let silent = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelOption(.autoRead, value: false)
            .bind(host: "127.0.0.1", port: 0).get()
        let port = silent.localAddress?.port ?? 0
        try await everyRequestEndsInTime(["127.0.0.1:\(port)"])
        let client = try StrataClient(endpoints: ["127.0.0.1:\(port)"], options: options())
        let begun = ContinuousClock.now
        await #expect(throws: ClientError.self) {
            for try await _ in client.records(of: "events", from: .latest) {}
        }
        #expect(ContinuousClock.now - begun < Self.bound)
        await client.close()
        try await silent.close()
    }

    @Test func nobodyListens() async throws {
        try await everyRequestEndsInTime(["127.0.0.1:1"])
    }

    /// The creation is not idempotent, but its outcome is known: the request never left this process.
    @Test func aTopicThatNobodyWasAskedForWasNotCreated() async throws {
        let client = try StrataClient(endpoints: ["127.0.0.1:1"], options: options())
        let error = await #expect(throws: ClientError.self) {
            try await client.createTopic("events", partitions: 1, failIfExists: true)
        }
        #expect(error?.code == .unavailable)
        await client.close()
    }

    /// Every second call hangs. The client retries the requests that are safe to repeat, and they succeed.
    @Test func aServerThatNeverAnswersIsLeftForTheNext() async throws {
        try await FakeCluster.with(nodes: 2, script: { $0 % 2 == 1 ? .hang : .honest }) { _, addresses in
            var options = ClientOptions.patient
            options.requestTimeout = .seconds(60)
            options.attemptTimeout = .seconds(1)
            let client = try StrataClient(endpoints: addresses, options: options)
            for _ in 0..<3 { #expect(try await client.get([1]) == nil) }
            #expect(try await client.increment([1]) == 1)
            await client.close()
        }
    }

    /// A pipelined batch fails at its own deadline, without waiting for a leader look-up to end.
    @Test func aPipelinedBatchIsGivenUpAtItsDeadline() async throws {
        try await FakeCluster.with(nodes: 1, script: { _ in .fail(.errorNotEnoughReplicas) }) { _, addresses in
            let client = try StrataClient(endpoints: addresses, options: options())
            let begun = ContinuousClock.now
            let failures = Counter()
            let producer = PartitionProducer(client, topic: "events", partition: 0) { _, result in
                if case .failure(let error) = result, [.unavailable, .unknown].contains(error.code) { failures.add() }
            }
            await withTaskGroup(of: Void.self) { group in
                group.addTask { await producer.run() }
                for id in 0..<3 as Range<UInt64> { try? await producer.send([1], id: id) }
                producer.finish()
            }
            #expect(failures.value == 3)
            #expect(ContinuousClock.now - begun < Self.bound)
            await client.close()
        }
    }
}
