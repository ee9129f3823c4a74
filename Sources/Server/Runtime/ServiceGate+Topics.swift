// Forwards dry runs of topic changes to the node, or refuses them until it has started.
package import Broker
package import Cluster

extension ServiceGate: TopicValidation {
    package func validate(_ topic: NewTopic, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.validate(topic, completion: completion)
    }

    package func validate(
        partitions count: UInt32, of name: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.validate(partitions: count, of: name, completion: completion)
    }

    package func validate(
        _ changes: [TopicSettings.Change], of name: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.topics.validate(changes, of: name, completion: completion)
    }
}
