// The replicas of this node behind the gate. A node that is forming or opening has none to describe.
package import Broker
package import Cluster

extension ServiceGate: ReplicaInspection {
    package func storedReplicas() -> StoredReplicas? { current?.broker.storedReplicas() }

    package func producers(
        topic: String, partition: UInt32,
        completion: @escaping @Sendable (Result<[ProducerProgress]?, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.broker.producers(topic: topic, partition: partition, completion: completion)
    }
}
