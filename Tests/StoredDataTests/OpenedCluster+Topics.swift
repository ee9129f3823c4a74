// Compares the topics, their records and their idempotent producers with what the release was told to store.
import Foundation
import GRPCCore
import StrataClient
import StrataProtocol
import SwiftProtobuf
import TestSupport
import Testing

extension OpenedCluster {
    func compareTopics() async throws {
        let topics = try await client.describeTopics()
        try #require(!topics.isEmpty && topics.map(\.name).sorted() == contents.topics.keys.sorted())
        for topic in topics {
            let written = try #require(contents.topics[topic.name])
            #expect(topic.replicationFactor == written.replicationFactor, "\(topic.name)")
            // A release without replication factors had no retention either: it kept all records.
            var settings = written.replicationFactor == 0 ? ["retention.ms": "-1"] : written.settings
            // Later releases kept them for a week, until feature level 10.
            if contents.featureLevel ?? 0 < 10 { settings["retention.ms"] = settings["retention.ms"] ?? "604800000" }
            let wasRestored = topic.settings.contains { $0.name == "restore.time.ms" }
            #expect(isRestored || !wasRestored, "\(topic.name)")
            let set = topic.settings.filter { !$0.isDefault && $0.name != "restore.time.ms" }.map {
                ($0.name, $0.value)
            }
            #expect(Dictionary(uniqueKeysWithValues: set) == settings, "\(topic.name)")
            try #require(topic.partitions.count == written.partitions.count, "\(topic.name)")
            let replicas = written.replicationFactor == 0 ? nodes.count : Int(written.replicationFactor)
            for partition in topic.partitions {
                #expect(partition.replicas.count == min(replicas, nodes.count), "\(topic.name)")
                try await compare(partition, of: topic.name, with: written.partitions[Int(partition.partition)])
            }
        }
    }

    /// Reads all records through the client, which decodes the batches itself, and then from each replica.
    private func compare(_ partition: PartitionInfo, of topic: String, with written: Contents.Partition) async throws {
        let (number, name) = (partition.partition, "\(topic)-\(partition.partition)")
        var (offsets, records) = ([UInt64](), [Contents.Record]())
        let options = ReadOptions(follows: false)
        for try await record in client.records(of: topic, partitions: [number], from: .earliest, options: options) {
            offsets.append(record.offset)
            records.append(Contents.Record(record))
        }
        #expect(offsets == written.offsets, "\(name)")
        #expect(records == written.records, "\(name)")
        if written.abortedOffsets?.isEmpty == false {
            #expect(try await self.offsets(of: topic, number, readsUncommitted: true) == written.uncommittedOffsets)
        }
        if let cleaned = written.cleaned {
            let progress = try #require(partition.cleaning, "\(name)")
            #expect(progress.cleanedOffset == cleaned && progress.dirtyBytes > 0, "\(name)")
        }
        for node in nodes where partition.replicas.contains(node.name) {
            var entries: [Strata_V1_LogEntry] = []
            try await until("\(node.name) has \(name) from \(written.start) to \(written.end)") {
                entries = try await replica(of: topic, number, at: node)
                return entries.map(\.offset) == offsets
            }
            // This call gives a header without a value an empty one.
            #expect(entries.map(Contents.Record.init) == written.records.map(\.withHeaderValues), "\(name)")
        }
    }

    /// The offsets of all records that a reader gets now.
    func offsets(of topic: String, _ partition: UInt32, readsUncommitted: Bool) async throws -> [UInt64] {
        var options = ReadOptions(follows: false)
        options.readsUncommitted = readsUncommitted
        return try await client.records(of: topic, partitions: [partition], from: .earliest, options: options)
            .reduce(into: []) { $0.append($1.offset) }
    }

    private func replica(of topic: String, _ partition: UInt32, at node: TestNode) async throws -> [Strata_V1_LogEntry]
    {
        let request = Strata_V1_ConsumeRequest.with {
            ($0.topic, $0.partition, $0.startFrom, $0.allowFollower) = (topic, partition, .startEarliest, true)
        }
        return try await grpc(at: node) { connection, metadata in
            try await Strata_V1_LogBroker.Client(wrapping: connection).consume(request, metadata: metadata) {
                try await $0.messages.reduce(into: []) { $0.append($1) }
            }
        }
    }

    /// Sends each idempotent batch again. It must get its first offset; ``compareTopics()`` shows the records.
    func retryIdempotentBatches() async throws {
        for producer in contents.producers {
            for batch in producer.batches {
                let receipt = try await client.produce(
                    topic: producer.topic, partition: producer.partition, batch: Array(batch.bytes), isIdempotent: true)
                #expect(receipt.baseOffset == batch.offset, "\(producer.topic)-\(producer.partition)")
            }
        }
    }

    private var cleanedTopics: [String: Contents.Partition] {
        contents.topics.compactMapValues { $0.partitions.first { $0.cleaned != nil } }
    }

    /// Makes the dirty records due. A leader takes seconds to notice that, so other checks can run meanwhile.
    func allowCleaning() async throws {
        for name in cleanedTopics.keys {
            try await client.changeTopic(name, settings: ["min.compaction.lag.ms": "0", "max.compaction.lag.ms": "1"])
        }
    }

    /// A round on the release's base leaves each key its newest record. The tombstones stay for centuries.
    func awaitCleaning() async throws {
        for (name, written) in cleanedTopics {
            let newest = Dictionary(zip(written.records.map(\.key), written.offsets)) { $1 }.values.sorted()
            try #require(newest != written.offsets && written.records.contains { $0.value == nil })
            try await until("\(name) has only the offsets \(newest)") {
                try await offsets(of: name, 0, readsUncommitted: false) == newest
            }
        }
    }

    /// Each partition goes on at its end, a new producer gets an id of its own, and a topic can be created.
    func writeRecords() async throws {
        let id = try await askAround("a producer id is issued") { connection, metadata in
            let answer = try await Strata_V1_LogBroker.Client(wrapping: connection)
                .initProducer(Strata_V1_InitProducerRequest(), metadata: metadata)
            return answer.error == .errorNone ? answer.producerID : nil
        }
        #expect(!contents.producers.map(\.id).contains(id))
        try await client.createTopic("new", partitions: 1)
        try await client.withProducer { producer in
            #expect(try await producer.send(OutgoingRecord(value: "new"), to: "new").offset == 0)
            for (name, topic) in contents.topics {
                for (number, partition) in topic.partitions.enumerated() {
                    let receipt = try await producer.send(
                        OutgoingRecord(key: "new", value: "new"), to: name, partition: UInt32(number))
                    #expect(receipt.offset == partition.end, "\(name)-\(number)")
                }
            }
        }
    }
}

extension Contents.Record {
    fileprivate init(_ record: IncomingRecord) {
        self.init(
            timestamp: record.timestampMilliseconds, key: record.key.map { Data($0) },
            value: record.value.map { Data($0) },
            headers: record.headers.map { Contents.Header(name: $0.name, value: $0.value.map { Data($0) }) })
    }

    fileprivate init(_ entry: Strata_V1_LogEntry) {
        self.init(
            timestamp: entry.timestampMs, key: entry.hasKey ? entry.key : nil,
            value: entry.hasValue ? entry.value : nil,
            headers: entry.headers.map { Contents.Header(name: $0.key, value: $0.value) })
    }

    fileprivate var withHeaderValues: Self {
        let headers = headers.map { Contents.Header(name: $0.name, value: $0.value ?? Data()) }
        return Self(timestamp: timestamp, key: key, value: value, headers: headers)
    }
}
