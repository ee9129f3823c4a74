// Waits for the first leaders of new partitions. Kafka assigns a leader when it creates a partition, and some clients
// fail on one without. A partition that has lost its majority must never delay an answer.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol

extension ClusterView {
    /// The first and the longest pause between two checks of the leaders.
    private static let pauses: ClosedRange<Duration> = .milliseconds(5) ... .milliseconds(200)

    /// Returns a view that is no older than the call, once new partitions have leaders or `timeout` is over.
    /// - Parameters:
    ///   - names: the topics to check; none for all.
    ///   - areNew: the request has made the partitions. It then also waits until this node's replicas serve.
    static func current(
        of names: [String], areNew: Bool, timeout: Duration, _ context: KafkaContext
    ) async -> Result<ClusterView, RequestError> {
        let deadline = ContinuousClock.now + timeout
        let replica = areNew ? context.services.nodeName : nil
        guard
            let engine = try? context.services.admission.admit(.describeTopics([]), from: context.caller, rates: .paid)
        else { return .failure(.unavailable("the caller's credentials are no longer valid; connect again")) }
        var pause = pauses.lowerBound
        while true {
            let described = await engine.call(.read) {
                $0.broker.describe(topics: names, waitMilliseconds: BrokerLimits.readyWaitMilliseconds, completion: $1)
            }
            let result = described.map { ClusterView($0, context) }
            guard case .success(let view) = result, ContinuousClock.now + pause < deadline, !context.end.isReached
            else { return result }
            let topics = (names.isEmpty ? view.cluster.topics.map(\.name) : names).compactMap(view.topic(named:))
            guard topics.contains(where: { $0.partitions.contains { view.isStarting($0, on: replica) } }) else {
                return result
            }
            try? await Task.sleep(for: pause)
            pause = min(pause * 2, pauses.upperBound)
        }
    }

    /// Whether a partition without records is about to get a leader.
    /// - Parameter node: this node's name, if its replica must have heard from that leader too.
    func isStarting(_ partition: PartitionDescription, on node: String? = nil) -> Bool {
        guard partition.highWatermark == 0, !partition.isLeaderLost, partition.problem == nil, !isCutOff else {
            return false
        }
        let isBehind = partition.offsets == nil && partition.replicas.contains { $0 == node }
        guard partition.leader == nil || isBehind else { return false }
        return partition.replicas.count(where: cluster.away.contains) * 2 < partition.replicas.count
    }
}
