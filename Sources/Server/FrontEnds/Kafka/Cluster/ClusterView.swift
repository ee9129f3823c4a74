// A description of the cluster in Kafka's terms: brokers by id, leader epochs and in-sync replicas.
import Broker
import Cluster
import KafkaProtocol

struct ClusterView {
    let cluster: ClusterDescription
    let brokers: KafkaBrokers
    /// The brokers that a client may ask. Like Kafka, it leaves out those that are down: tools ask every one of them.
    /// A node without a majority can't tell which are down, and lists all. Clients forget a broker that is not listed.
    let present: [KafkaBrokers.Broker]
    /// Any node passes changes on to the controller, so another node stands in while there is no controller: this node,
    /// unless it has lost contact with a majority.
    let controllerID: Int32
    /// Whether this node knows no controller, or hears at most half of the members, while some are silent.
    let isCutOff: Bool
    private let places: [String: Int]

    init(_ cluster: ClusterDescription, _ context: KafkaContext) {
        let brokers = context.brokers(cluster.members)
        // A member that leads has come back since the last check.
        let down = cluster.away.filter { name in
            !cluster.topics.contains { $0.partitions.contains { $0.leader?.name == name && !$0.isLeaderLost } }
        }
        let isCutOff = !down.isEmpty && (cluster.controller == nil || down.count * 2 >= cluster.members.count)
        let present = brokers.all.filter { isCutOff || !down.contains($0.name) }
        self.isCutOff = isCutOff
        self.cluster = cluster
        self.brokers = brokers
        self.present = present
        let controller = present.first { $0.name == cluster.controller?.name }
        let standIn = down.count * 2 >= cluster.members.count ? down.randomElement() : nil
        controllerID = (controller ?? brokers[standIn ?? context.services.nodeName])?.id ?? -1
        let listed = cluster.topics.enumerated().compactMap { $1.isInternal ? nil : ($1.name, $0) }
        places = Dictionary(listed) { first, _ in first }
    }

    /// The cluster's id in Kafka's form; nil until the cluster has formed.
    var clusterID: String? { cluster.clusterID.isEmpty ? nil : KafkaUUID(cluster: cluster.clusterID).text }

    /// Nil for the consumer groups' topic, which holds no records.
    func topic(named name: String) -> TopicDescription? { places[name].map { cluster.topics[$0] } }

    func id(of topic: TopicDescription) -> KafkaUUID { KafkaUUID(topic: topic.id, cluster: cluster.clusterID) }

    func entry(_ partition: PartitionDescription) -> MetadataResponse.Partition {
        var entry = MetadataResponse.Partition()
        entry.index = Int32(clamping: partition.partition)
        // As in Kafka, a moving partition has its old and its new replicas.
        entry.replicas = brokers.ids(of: partition.replicas + (partition.move?.leaving ?? []))
        entry.inSyncReplicas = brokers.ids(of: partition.inSync)
        entry.offlineReplicas = entry.replicas.filter { id in !present.contains { $0.id == id } }
        if !partition.isLeaderLost, partition.term > 0,
            let leader: KafkaBrokers.Broker = present.first(where: { $0.name == partition.leader?.name })
        {
            (entry.leaderID, entry.leaderEpoch) = (leader.id, Int32(clamping: partition.term))
        } else {
            entry.errorCode = .leaderNotAvailable
        }
        return entry
    }
}
