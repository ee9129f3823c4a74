// What tools ask about the replicas of one node: their sizes, and the producers that they remember. No caller waits
// for the disk.
package import Cluster
import FileIO
import SegmentedLog

/// The replicas that are open on one node, without those of the consumer groups' topic.
package struct StoredReplicas: Sendable {
    package struct Replica: Hashable, Sendable {
        package let topic: String
        package let partition: UInt32
        package let sizeBytes: UInt64
    }

    package let replicas: [Replica]
    /// The size of the data folder's disk, and its free space; nil if they are not known.
    package let diskBytes: (total: UInt64, free: UInt64)?
}

/// How far an idempotent producer has written to one partition.
package struct ProducerProgress: Hashable, Sendable {
    package let id: Int64
    package let epoch: Int16
    /// The sequence number of its newest committed record.
    package let lastSequence: Int32
    /// The first offset of its open transaction; nil without one.
    package let transactionStart: UInt64?
    /// The newest time of its last batch; nil if that batch is gone or was not read.
    package fileprivate(set) var lastTimestamp: Int64?
    fileprivate let lastBatch: Range<UInt64>
}

extension ReplicatedBroker {
    /// Returns nil while the node is starting.
    package func storedReplicas() -> StoredReplicas? {
        let replicas = topics.partitions.compactMap { partition -> StoredReplicas.Replica? in
            // A replica of a deleted topic stays open for a moment, also beside a new topic of the same name.
            guard let topic = topics.record(partition.topic), !topic.isInternal,
                topic.group(of: partition.number) == partition.group
            else { return nil }
            return StoredReplicas.Replica(
                topic: partition.topic, partition: partition.number,
                sizeBytes: partition.diskBytes)
        }
        return StoredReplicas(replicas: replicas, diskBytes: disk.space.map { ($0.totalBytes, $0.freeBytes) })
    }

    /// Lists the producers that this node's replica of a partition remembers, by id.
    ///
    /// Completes with nil while the partition's table of producers is being read. Ask again then.
    package func producers(
        topic: String, partition: UInt32,
        completion: @escaping @Sendable (Result<[ProducerProgress]?, RequestError>) -> Void
    ) {
        locate(topic, partition, timeout: Self.confirmationTimeout, completion) { [self] group in
            do throws(RequestError) {
                let local = try readable(group, topic, partition, from: .any)
                if let table = local.producers?.table {
                    let isTaken = blocking.offer { completion(.success(local.addingTimes(to: table.progress))) }
                    return isTaken ? () : completion(.failure(.tooManyReads))
                }
                if case .unreadable(let why) = local.history(of: 0) { throw .storage(why) }
                local.loadProducers()
                completion(.success(nil))
            } catch {
                completion(.failure(error))
            }
        }
    }
}

extension Partition {
    /// The most producers in one answer whose last batch is read for its timestamp. DescribeProducers reports -1 for
    /// the others.
    static let timedProducersMax: Int = 256

    /// Adds the timestamp of each producer's last batch. Producers with an open transaction come first, because tools
    /// recognize a hanging transaction by its time. Blocks.
    fileprivate func addingTimes(to producers: [ProducerProgress]) -> [ProducerProgress] {
        var timed = producers
        func rank(_ place: Int) -> (Int, UInt64) {
            (producers[place].transactionStart == nil ? 0 : 1, producers[place].lastBatch.lowerBound)
        }
        for place in producers.indices.sorted(by: { rank($0) > rank($1) }).prefix(Self.timedProducersMax)
        where producers[place].lastBatch.lowerBound >= logStartOffset {
            visitTimes(in: producers[place].lastBatch, bytesMax: 1) { newest, _, _ in
                timed[place].lastTimestamp = newest
                return false
            }
        }
        return timed
    }
}

extension ProducerTable {
    /// All producers, by id.
    var progress: [ProducerProgress] {
        let all = histories.map { id, history, _ in
            ProducerProgress(
                id: id, epoch: history.epoch, lastSequence: Int32(clamping: history.lastSequence),
                transactionStart: transactions.open[id]?.firstOffset,
                lastBatch: history.newest.baseOffset..<history.newest.baseOffset + UInt64(history.newest.count))
        }
        return all.sorted { $0.id < $1.id }
    }
}
