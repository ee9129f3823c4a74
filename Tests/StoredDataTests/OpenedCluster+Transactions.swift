// Compares the transactions with what the release was told to store, and ends those that it left open.
import GRPCCore
import StrataClient
import StrataProtocol
import SwiftProtobuf
import Testing

extension OpenedCluster {
    /// An open transaction hides its records from readers of committed ones, and its offset from the group.
    func compareOpenTransactions() async throws {
        for open in contents.openTransactions ?? [] {
            // A restore forgets the id, and then aborts the transaction by itself.
            if !isRestored {
                let found = try await client.describeTransaction(open.id)
                #expect(found.state == "Ongoing" && found.producerID == open.producer, "\(found)")
            }
            let partitions = try #require(contents.topics[open.topic]).partitions
            for (number, (partition, first)) in zip(partitions, open.firstOffsets).enumerated() {
                let committed = try await offsets(of: open.topic, UInt32(number), readsUncommitted: false)
                #expect(committed == partition.offsets.filter { $0 < first }, "\(open.id)")
                let all = try await offsets(of: open.topic, UInt32(number), readsUncommitted: true)
                #expect(all.contains(first) && all == partition.uncommittedOffsets, "\(open.id)")
            }
            #expect(try await client.committedOffsets(of: open.group).map(\.offset) == [open.groupOffset])
        }
    }

    /// Commits as the producer that the release knew. Taking its id would abort the transaction.
    func commitOpenTransactions() async throws {
        for open in contents.openTransactions ?? [] where open.commits {
            let request = Strata_V1_EndTransactionRequest.with {
                $0.producer = .with {
                    ($0.transactionalID, $0.producerID, $0.producerEpoch) = (open.id, open.producer, open.epoch)
                }
                ($0.number, $0.commit) = (open.number, true)
            }
            _ = try await askAround("\(open.id) commits") { connection, metadata in
                try await Strata_V1_Transactions.Client(wrapping: connection).endTransaction(metadata: metadata) {
                    try await $0.write(request)
                } onResponse: {
                    try await $0.messages.first { !$0.hasError }
                }
            }
        }
    }

    /// Takes each transactional id, which aborts its open transaction. Only a restore has forgotten the ids.
    func takeTransactionalIDs() async throws {
        for id in contents.transactionalIDs ?? [] {
            let producer = try await askAround("\(id) is taken") { connection, metadata in
                let answer = try await Strata_V1_Transactions.Client(wrapping: connection)
                    .initTransactions(.with { $0.transactionalID = id }, metadata: metadata)
                return answer.hasError ? nil : answer.producer
            }
            if !isRestored { #expect(producer.producerEpoch > 0, "\(id)") }
        }
    }

    /// Waits until the transactions that were open have their markers.
    func awaitMarkers() async throws {
        for open in contents.openTransactions ?? [] {
            let ends = try #require(contents.topics[open.topic]).partitions.map(\.end)
            try await until("the transaction of \(open.id) has ended") {
                try await client.describeTopics([open.topic]).flatMap(\.partitions).map(\.highWatermark) == ends
            }
        }
    }
}
