// Kafka's throttles of replication, which are the only settings of a broker that a client can change. Both names, on
// any broker, stand for the cluster's one rate of moves.
import Broker
import Cluster
import KafkaProtocol

enum ThrottleConfigs {
    /// What a request does with the rate.
    enum Change: Sendable { case keep, reset, set(UInt64) }

    static let names: [String] = ["follower.replication.throttled.rate", "leader.replication.throttled.rate"]

    /// - Parameter isDefaultBroker: the request names no broker. It then gets only values that were set.
    static func described(_ rate: UInt64?, isDefaultBroker: Bool) -> [TopicConfigs.Config] {
        guard rate != nil || !isDefaultBroker else { return [] }
        let source: TopicConfigs.Source = rate == nil ? .builtIn : isDefaultBroker ? .allBrokers : .runningBroker
        return names.map { TopicConfigs.Config($0, "\(rate ?? MoveProgress.usualRate)", .long, from: source) }
    }

    /// Of two values the lower one counts. As in Kafka, any name can be deleted.
    static func change(by configs: [IncrementalAlterConfigsRequest.Config]) -> Result<Change, KafkaFailure> {
        var rates: [UInt64] = []
        for config in configs where !TopicConfigs.isDeletion(config) {
            guard names.contains(config.name) else {
                let why = "a node takes \(config.name.excerpt) at its start; only the throttles of replication change"
                return .failure(KafkaFailure(.invalidRequest, why))
            }
            guard !TopicConfigs.isRelative(config), let rate = config.value.flatMap({ Int64($0) }), rate > 0 else {
                return .failure(KafkaFailure(.invalidConfig, "set \(config.name) to 1 or more bytes a second"))
            }
            rates.append(UInt64(rate))
        }
        return .success(rates.min().map { .set($0) } ?? (configs.contains { names.contains($0.name) } ? .reset : .keep))
    }
}
