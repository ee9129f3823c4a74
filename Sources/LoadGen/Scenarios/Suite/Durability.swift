// Labels the durability of an acknowledged write. The servers' own label is the strongest; a load on topics can ask for
// less.
import LabCluster
import LoadCore
import UserInput

/// The durability that a load on topics asks for.
struct AskedDurability: Hashable, Sendable {
    var acks: ProducerAcks = .quorum
    /// The topics' settings.
    var settings: [String: String] = [:]
    var replicas: Int?
    /// False for a topic that the run did not make: its settings may ask for anything.
    var knowsSettings: Bool = true
    /// Whether Strata gets the load by Kafka's protocol. The topic then says what `acks=1` waits for.
    var isKafkaToStrata: Bool = false

    /// Ends with `fsync` only if a write is synced before it is acknowledged.
    /// - Parameter promised: the servers' own label.
    func label(promised: String, nodes: Int) -> String {
        let isRaised = acks == .leader && isKafkaToStrata && settings["kafka.acks.one"].map(TypedValue.word) != "leader"
        guard acks == .quorum || isRaised else { return acks == .leader ? "leader-only" : "none" }
        guard knowsSettings else { return ServerFacts.unknown }
        let copies = replicas == 1 && nodes > 1 ? "unreplicated" : "quorum"
        switch settings["flush"].map(TypedValue.word) {
        case "os": return copies + "-unsynced"
        case "interval": return copies + "-every-second"
        default: return copies == "quorum" ? promised : promised.hasSuffix("fsync") ? copies + "-fsync" : copies
        }
    }
}

extension SuitePlan {
    var askedDurability: AskedDurability {
        guard let workload, workload.workload.isAboutTopics else { return AskedDurability() }
        return AskedDurability(
            acks: workload.acks, settings: workload.settings, replicas: workload.replicas,
            knowsSettings: workload.existingTopic == nil, isKafkaToStrata: workload.wireProtocol == .kafka)
    }
}
