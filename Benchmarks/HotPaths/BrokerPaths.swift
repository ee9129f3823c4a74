// Topics on a whole node without sockets: a batch of records is stored, a batch is fetched, and a consumer commits its
// offset. Each request goes all the way to its answer.
import Broker
import Cluster
import GroupService
import KeyValue
import Records
import StrataNode

private let topic = "events"
private let recordCount = 10

private let batch: [UInt8] = {
    var records = RecordBatch()
    let value = [UInt8](repeating: 0x5A, count: 100)
    for number in 0..<recordCount { records.append(key: nil, value: value, timestamp: Int64(number)) }
    return records.encoded()
}()

let brokerPaths = [
    HotPath(name: "node-produce", count: 500) {
        let lone = try VirtualCluster.withTopic()
        return { _ in lone.answer { node, answer in node.produce { answer.take($0) } } }
    },
    HotPath(name: "node-fetch", count: 1000) {
        let lone = try VirtualCluster.withTopic()
        let batchCount = 100
        for _ in 1..<batchCount { lone.answer { node, answer in node.produce { answer.take($0) } } }
        return { number in
            lone.answer { node, answer in node.fetch(offset: number % batchCount * recordCount) { answer.take($0) } }
        }
    },
    HotPath(name: "node-commit-offset", count: 500) {
        let lone = try VirtualCluster.withTopic()
        // The first commit creates the coordinators.
        lone.retry { node, done in node.commit(offset: 0, done) }
        return { number in lone.answer { node, answer in node.commit(offset: number + 1) { answer.take($0) } } }
    },
]

private typealias Completion = VirtualCluster.Completion

extension Node {
    fileprivate func produce(_ done: @escaping Completion) {
        broker.produce(topic: topic, partition: 0, batch: batch, acks: .quorum, waitMilliseconds: 0, from: 0) {
            done($0.map { _ in })
        }
    }

    /// Fetches one batch.
    fileprivate func fetch(offset: Int, _ done: @escaping Completion) {
        let position = FetchPosition(topic: topic, partition: 0, offset: UInt64(offset), maxBytes: batch.count)
        broker.fetch(position, waitMilliseconds: 0, from: .leader, isolation: .committed) {
            done($0.map { precondition(!$0.bytes.isEmpty, "the fetch found nothing") })
        }
    }

    fileprivate func commit(offset: Int, _ done: @escaping Completion) {
        let offsets = [NamedOffset(topic: topic, partition: 0, offset: UInt64(offset))]
        consumerGroups.commit([NamedCommit(group: "readers", offsets: offsets)]) { done($0[0]) }
    }
}

extension VirtualCluster {
    /// One node that leads the topic's only partition, which holds one batch.
    fileprivate static func withTopic() throws -> VirtualCluster {
        let lone = try VirtualCluster()
        lone.retry { node, done in
            node.broker.createTopic(NewTopic(name: topic, partitions: 1), ifNotExists: true, completion: done)
        }
        lone.retry { node, done in node.produce(done) }
        return lone
    }
}
