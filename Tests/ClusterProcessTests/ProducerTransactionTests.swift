// The Swift client's transactional producer, and readers of what it wrote, on real nodes.
import StrataClient
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct ProducerTransactionTests {
        private struct Mistake: Error {}

        private func start(size: Int, partitions: UInt32) async throws -> (TestCluster, StrataClient) {
            let cluster = try TestCluster(size: size)
            try cluster.start()
            var options = ClientOptions()
            options.requestTimeout = .seconds(60)
            let client = try StrataClient(endpoints: cluster.nodes.map { "127.0.0.1:\($0.grpc)" }, options: options)
            for topic in ["in", "out"] { try await client.createTopic(topic, partitions: partitions) }
            // A new cluster has transactions once it has raised its feature level.
            try #require(try await until { (try? await client.transactionalProducer(id: "first")) != nil })
            return (cluster, client)
        }

        private static func values(
            _ client: StrataClient, of topic: String = "out", readsUncommitted: Bool = false
        ) async throws -> [String] {
            var options = ReadOptions(follows: false)
            options.readsUncommitted = readsUncommitted
            var values: [String] = []
            for try await record in client.records(of: topic, from: .earliest, options: options) {
                values.append(String(decoding: record.value ?? [], as: UTF8.self))
            }
            return values
        }

        @Test func readersSeeOnlyWhatIsCommitted() async throws {
            let (cluster, client) = try await start(size: 1, partitions: 1)
            let producer = try await client.transactionalProducer(id: "t")
            try await producer.withTransaction { transaction in
                for topic in ["in", "out"] { try await transaction.send(OutgoingRecord(value: "a"), to: topic) }
                _ = try await client.produce(topic: "out", partition: 0, records: [OutgoingRecord(value: "plain")])
                #expect(try await Self.values(client).isEmpty)
                #expect(try await Self.values(client, readsUncommitted: true) == ["a", "plain"])
                let open = try await client.describeTransaction("t")
                #expect(open.state == "Ongoing" && open.age != nil && open.partitions.map(\.topic) == ["in", "out"])
            }
            #expect(try await until { try await Self.values(client) == ["a", "plain"] })
            // Several reads in the middle of the log find nothing but aborted records.
            let large = OutgoingRecord(value: [UInt8](repeating: 1, count: 200_000))
            await #expect(throws: Mistake.self) {
                try await producer.withTransaction { transaction in
                    for _ in 0..<16 { try await transaction.send(large, to: "out") }
                    throw Mistake()
                }
            }
            try await producer.withTransaction { transaction in
                try await transaction.enqueue(OutgoingRecord(value: "b"), to: "out")
                try transaction.commit([GroupOffset(topic: "in", partition: 0, offset: 1)], of: "own")
            }
            #expect(try await until { try await Self.values(client) == ["a", "plain", "b"] })
            #expect(try await Self.values(client, readsUncommitted: true).count == 19)
            #expect(try await client.stableOffsets(of: "own").map(\.offset) == [1])
            #expect(try await client.listTransactions().map(\.id) == ["first", "t"])
            let missing = await #expect(throws: ClientError.self) { try await client.describeTransaction("none") }
            #expect(missing?.reason == .unknownTransaction)

            // A group commits the end of the log, although a marker is the last thing in it.
            let end = try await client.describeTopics(["out"])[0].partitions[0].highWatermark
            try await client.withConsumer(group: "g", topics: ["out"]) { consumer in
                for try await _ in consumer.prefix(3) {}
                let isAtEnd = try await until {
                    try await consumer.commit()
                    return try await client.committedOffsets(of: "g").map(\.offset) == [end]
                }
                #expect(isAtEnd)
            }
            await producer.close()
            await client.close()
            try cluster.nodes[0].stopWell()
        }

        @Test func aNewProducerFencesTheOldOne() async throws {
            let (cluster, client) = try await start(size: 1, partitions: 1)
            let old = try await client.transactionalProducer(id: "t")
            for _ in 0..<2 {
                let error = await #expect(throws: ClientError.self) {
                    try await old.withTransaction { transaction in
                        try await transaction.send(OutgoingRecord(value: "old"), to: "out")
                        let new = try await client.transactionalProducer(id: "t")
                        try await new.withTransaction { _ = try await $0.send(OutgoingRecord(value: "new"), to: "out") }
                        try await transaction.send(OutgoingRecord(value: "late"), to: "out")
                    }
                }
                #expect(error?.code == .sessionExpired && error?.reason == .fenced)
            }
            #expect(try await until { try await Self.values(client) == ["new"] })
            await old.close()
            await client.close()
            try cluster.nodes[0].stopWell()
        }

        @Test func eachInputIsOutputOnceWhileANodeIsKilled() async throws {
            let (cluster, client) = try await start(size: 3, partitions: 3)
            let inputs = (0..<120).map { "\($0)" }
            try await client.withProducer { producer in
                var receipts: [PendingReceipt] = []
                for input in inputs {
                    receipts.append(try await producer.enqueue(OutgoingRecord(key: input, value: input), to: "in"))
                }
                for receipt in receipts { _ = try await receipt.receipt }
            }
            let victim = try await client.describeTopics(["out"])[0].partitions[0].leader
            let producer = try await client.transactionalProducer(id: "t")
            var options = ConsumerOptions()
            options.commitInterval = nil
            try await client.withConsumer(group: "g", topics: ["in"], options: options) { consumer in
                var round = 0
                while try await client.stableOffsets(of: "g").reduce(0, { $0 + $1.offset }) < inputs.count {
                    let records = try #require(try await consumer.nextRecords(atMost: 10))
                    round += 1
                    do {
                        try await producer.withTransaction(consuming: consumer) { transaction in
                            for record in records {
                                try await transaction.send(OutgoingRecord(value: record.value), to: "out", partition: 0)
                            }
                            if round == 2 { throw Mistake() }
                            if round == 4 {
                                try cluster.nodes.first { victim?.hasSuffix(":\($0.grpc)") == true }?.kill()
                            }
                        }
                    } catch is Mistake {
                    } catch let error as ClientError where error.reason == .aborted {}
                }
            }
            #expect(cluster.nodes.count { $0.program == nil } == 1)
            #expect(try await until { try await Self.values(client).count >= inputs.count })
            #expect(try await Self.values(client).sorted() == inputs.sorted())
            await producer.close()
            await client.close()
        }
    }
}
