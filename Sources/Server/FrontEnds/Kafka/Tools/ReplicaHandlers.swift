// DescribeLogDirs and DescribeProducers, which each node answers about its own replicas. As in Kafka, the first needs a
// permission for the cluster, and the second the permission to read the topic.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol

enum ReplicaHandlers {
    private static let producersPause: Duration = .milliseconds(20)

    static func describeLogDirs(_ request: DescribeLogDirsRequest, _ context: KafkaContext) async
        -> DescribeLogDirsResponse
    {
        var response = DescribeLogDirsResponse()
        let admitted = context.admit(.describeNode, .brokers)
        response.errorCode = admitted.errorCode
        // Before version 3, an answer without folders means that the permission is missing.
        if response.errorCode == .clusterAuthorizationFailed { return response }
        var folder = DescribeLogDirsResponse.Folder()
        if case .success(let engine) = admitted, let stored = engine.current?.broker.storedReplicas() {
            folder = DescribeLogDirsResponse.Folder(stored, of: request.topics)
            folder.path = context.services.dataFolder
        } else {
            context.note(RequestOutcome.unavailable)
            response.errorCode = KafkaCalls.Codes.brokers.unavailable
            folder.errorCode = response.errorCode
        }
        response.folders = [folder]
        return response
    }

    static func describeProducers(_ request: DescribeProducersRequest, _ context: KafkaContext) async
        -> DescribeProducersResponse
    {
        let calls = KafkaCalls(context, .partitions)
        let deadline = ContinuousClock.now + KafkaLimits.producersWaitMax
        // A request that repeats a partition must not multiply its answer.
        let topics = Dictionary(grouping: request.topics) { Array($0.name.utf8) }.values
            .map { (name: $0[0].name, indexes: Set($0.flatMap(\.partitions)).sorted()) }
            .sorted { $0.name < $1.name }
        let asked = topics.flatMap { topic in topic.indexes.map { (topic: topic.name, index: $0) } }
        var answers = await calls.each(asked) { await producers(of: $0.topic, $0.index, calls, until: deadline) }[...]
        var response = DescribeProducersResponse()
        for (name, indexes) in topics {
            response.topics.append(KafkaTopic(name: name, partitions: Array(answers.prefix(indexes.count))))
            answers = answers.dropFirst(indexes.count)
        }
        return response
    }

    private static func producers(
        of topic: String, _ index: Int32, _ calls: KafkaCalls, until deadline: ContinuousClock.Instant
    ) async -> DescribeProducersResponse.Partition {
        var answer = DescribeProducersResponse.Partition()
        answer.index = index
        while true {
            let found: Result<[ProducerProgress]?, KafkaFailure> = await calls.read(.consume(topic)) {
                $0.broker.producers(topic: topic, partition: UInt32(bitPattern: index), completion: $1)
            }
            switch found {
            case .success(let producers?):
                answer.producers = producers.map { DescribeProducersResponse.Producer($0) }
            case .success(nil) where ContinuousClock.now < deadline && !calls.context.end.isReached:
                try? await Task.sleep(for: producersPause)
                continue
            case .success(nil):
                calls.context.note(RequestOutcome.unavailable)
                answer.errorCode = .requestTimedOut
                answer.errorMessage = "the partition is still reading its producers from the disk; try again"
            case .failure(let failure): (answer.errorCode, answer.errorMessage) = (failure.code, failure.message)
            }
            return answer
        }
    }
}

extension DescribeLogDirsResponse.Folder {
    /// As in Kafka, a partition without a replica on this node is left out.
    /// - Parameter asked: nil for all topics.
    init(_ stored: StoredReplicas, of asked: [DescribeLogDirsRequest.Topic]?) {
        self.init()
        var wanted: [[UInt8]: Set<Int32>] = [:]
        for topic in asked ?? [] { wanted[Array(topic.name.utf8), default: []].formUnion(topic.partitions) }
        for (name, replicas) in Dictionary(grouping: stored.replicas, by: \.topic).sorted(by: { $0.key < $1.key }) {
            let indexes = wanted[Array(name.utf8)] ?? []
            var topic = DescribeLogDirsResponse.Topic(name: name, partitions: [])
            for replica in replicas.sorted(by: { $0.partition < $1.partition }) {
                var partition = DescribeLogDirsResponse.Partition()
                partition.index = Int32(clamping: replica.partition)
                partition.sizeBytes = Int64(clamping: replica.sizeBytes)
                if asked == nil || indexes.contains(partition.index) { topic.partitions.append(partition) }
            }
            if !topic.partitions.isEmpty { topics.append(topic) }
        }
        guard let disk = stored.diskBytes else { return }
        (totalBytes, usableBytes) = (Int64(clamping: disk.total), Int64(clamping: disk.free))
    }
}

extension DescribeProducersResponse.Producer {
    /// Markers need no coordinator's epoch, so that field stays -1.
    fileprivate init(_ producer: ProducerProgress) {
        var entry: Self = Self()
        (entry.id, entry.epoch, entry.lastSequence) = (producer.id, Int32(producer.epoch), producer.lastSequence)
        entry.transactionStartOffset = producer.transactionStart.map { Int64(clamping: $0) } ?? -1
        entry.lastTimestamp = producer.lastTimestamp ?? -1
        self = entry
    }
}
