// The APIs with which tools inspect a node's replicas and at the permissions of users. None of them changes anything.
import FrontEndKit

extension KafkaAPI {
    static let tools: [KafkaAPI] = [
        KafkaAPI(ReplicaHandlers.describeLogDirs, countsAs: "Admin", like: .describeNode),
        KafkaAPI(ReplicaHandlers.describeProducers, countsAs: "Admin"),
        KafkaAPI(AclHandlers.describe, countsAs: "Admin"),
        KafkaAPI(AclHandlers.create, countsAs: "Admin"),
        KafkaAPI(AclHandlers.delete, countsAs: "Admin"),
    ]
}
