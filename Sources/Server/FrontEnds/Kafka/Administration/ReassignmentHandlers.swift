// AlterPartitionReassignments and ListPartitionReassignments. A move is listed until its group has reported the new
// replicas to the controller, whoever has begun it.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol

enum ReassignmentHandlers {
    private typealias Refusals = Result<[UInt32: RequestError], KafkaFailure>

    static func alter(
        _ request: AlterPartitionReassignmentsRequest, _ context: KafkaContext
    ) async -> AlterPartitionReassignmentsResponse {
        let calls = KafkaCalls(context, .reassignments, timeoutMs: request.timeoutMs)
        var response = AlterPartitionReassignmentsResponse()
        response.allowsFactorChange = request.allowsFactorChange
        if let refusal = calls.refusal(of: .placeReplicas) {
            (response.errorCode, response.errorMessage) = (refusal.code, refusal.message)
            return response
        }
        let brokers = context.brokers
        let results = await calls.each(request.topics) {
            await reassign($0, among: brokers, keepsFactor: !request.allowsFactorChange, calls)
        }
        // Clients repeat the request only after a top-level error code. A repeated move changes nothing.
        if let passing = results.compactMap(\.refusal).first(where: { $0.code == .notController }) {
            (response.errorCode, response.errorMessage) = (passing.code, passing.message)
            return response
        }
        response.topics = zip(request.topics, results).map { topic, result in
            let partitions = topic.partitions.map { partition in
                let own = (try? result.get())?[UInt32(bitPattern: partition.index)].map(calls.failure)
                let failure = result.refusal ?? own
                var answer = AlterPartitionReassignmentsResponse.Partition()
                answer.index = partition.index
                (answer.errorCode, answer.errorMessage) = (failure?.code ?? .none, failure?.message)
                return answer
            }
            return KafkaTopic(name: topic.name, partitions: partitions)
        }
        return response
    }

    private static func reassign(
        _ topic: AlterPartitionReassignmentsRequest.Topic, among brokers: KafkaBrokers, keepsFactor: Bool,
        _ calls: KafkaCalls
    ) async -> Refusals {
        let replicas: [UInt32: [String]?] = Dictionary(
            topic.partitions.map { (UInt32(bitPattern: $0.index), $0.replicas.map(brokers.names(of:))) }
        ) { $1 }
        let moves = topic.partitions.prefix(20).map {
            "\($0.index) to \($0.replicas?.prefix(9).description ?? "cancel")"
        }
        let detail = "\(topic.partitions.count) partitions of \(topic.name.excerpt): " + moves.joined(separator: ", ")
        return await calls.change(.placeReplicas, audit: .detail(detail)) {
            $0.broker.reassign(replicas, of: topic.name, keepsFactor: keepsFactor, completion: $1)
        }
    }

    /// An empty list means that all moves are complete, so only a current view may give one.
    static func list(
        _ request: ListPartitionReassignmentsRequest, _ context: KafkaContext
    ) async -> ListPartitionReassignmentsResponse {
        let result = await KafkaCalls(context, .reassignments, timeoutMs: request.timeoutMs).read(.describeCluster) {
            $0.broker.describe(topics: [], waitMilliseconds: 0, completion: $1)
        }
        var response = ListPartitionReassignmentsResponse()
        (response.errorCode, response.errorMessage) = (result.errorCode, result.refusal?.message)
        guard case .success(let cluster) = result else { return response }
        let brokers = context.brokers(cluster.members)
        let asked = request.topics.map { topics in
            Dictionary(topics.map { (Array($0.name.utf8), Set($0.partitions)) }) { $0.union($1) }
        }
        for topic in cluster.topics where !topic.isInternal {
            var listed = ListPartitionReassignmentsResponse.Topic(name: topic.name, partitions: [])
            for partition in topic.partitions {
                guard let move = partition.move else { continue }
                var entry = ListPartitionReassignmentsResponse.Partition()
                entry.index = Int32(clamping: partition.partition)
                guard asked == nil || asked?[Array(topic.name.utf8)]?.contains(entry.index) == true else { continue }
                entry.replicas = brokers.ids(of: partition.replicas + move.leaving)
                (entry.adding, entry.removing) = (brokers.ids(of: move.adding), brokers.ids(of: move.leaving))
                listed.partitions.append(entry)
            }
            if !listed.partitions.isEmpty { response.topics.append(listed) }
        }
        return response
    }
}
