// Metadata and DescribeCluster: the brokers, and who leads each partition. A leader is named only together with its
// term, and never on a guess: clients keep a leader until they see a higher epoch. A topic that may exist never gets a
// code: aiokafka would forget its positions. A node that can't describe it closes the connection instead.
import AccessControl
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import ServerConfig
import Synchronization

extension KafkaAPI {
    static let cluster: [KafkaAPI] = [
        KafkaAPI(MetadataHandler.answer, countsAs: "FetchMetadata", like: .describeTopics([])),
        KafkaAPI(MetadataHandler.describeCluster, countsAs: "Admin", like: .describeMembers),
    ]
}

struct MetadataHandler {
    /// Kafka's own topics. Some clients ask for them while a coordinator is missing, which must not create them.
    private static let internalTopics: [String] = ["__consumer_offsets", "__transaction_state"]
    private static let codes: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .topicAuthorizationFailed, otherwise: .leaderNotAvailable)

    private let request: MetadataRequest
    private let context: KafkaContext

    static func answer(_ request: MetadataRequest, _ context: KafkaContext) async -> MetadataResponse {
        await MetadataHandler(request: request, context: context).answer()
    }

    static func describeCluster(_ request: DescribeClusterRequest, _ context: KafkaContext) async
        -> DescribeClusterResponse
    {
        var response = DescribeClusterResponse()
        guard request.endpointType == DescribeClusterRequest.brokerEndpoints else {
            response.errorCode = request.endpointType == 2 ? .mismatchedEndpointType : .unsupportedEndpointType
            response.errorMessage = "every node is a broker; give it as a bootstrap server, not as a controller"
            return response
        }
        let view = ClusterView(context.services.cluster(), context)
        (response.clusterID, response.controllerID) = (view.clusterID ?? "", view.controllerID)
        response.brokers = view.present.map { broker in
            var entry = DescribeClusterResponse.Broker()
            (entry.brokerID, entry.host, entry.port) = (broker.id, broker.host, broker.port)
            entry.rack = view.cluster.racks[broker.name]
            return entry
        }
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = context.authorizedOperations(on: .cluster)
        }
        return response
    }

    private func answer() async -> MetadataResponse {
        guard let asked = request.topics, !asked.isEmpty || context.version > 0 else {
            return await allTopics()
        }
        if asked.isEmpty { return response(ClusterView(context.services.cluster(), context), []) }
        var refusals: [String: KafkaErrorCode] = [:]
        var (seen, names, ids): (Set<String>, [String], [KafkaUUID]) = ([], [], [])
        for topic in asked {
            guard topic.id == .zero else {
                ids.append(topic.id)
                continue
            }
            let name = topic.name ?? ""
            guard seen.insert(name).inserted else { continue }
            names.append(name)
            refusals[name] = refusal(of: name)
        }
        if refusals.values.contains(Self.codes.unavailable) { return withoutAnswer() }
        let allowed = names.filter { refusals[$0] == nil }
        // An id that this node does not know needs a confirmed view of all topics.
        let known = ids.compactMap { context.services.topicName($0.low) }
        let wanted = known.count == ids.count ? allowed + known : []
        var (view, isCurrent) = await describe(wanted)
        let missing = allowed.filter { view.topic(named: $0) == nil && !Self.internalTopics.contains($0) }
        let isComplete = missing.isEmpty && Set(ids).isSubset(of: view.cluster.topics.lazy.map(view.id(of:)))
        guard isCurrent || isComplete && mayAnswerFromOldView else { return withoutAnswer() }
        if !missing.isEmpty, request.allowAutoTopicCreation, context.services.settings.createsTopics {
            refusals.merge(await create(missing)) { first, _ in first }
            (view, isCurrent) = await describe(wanted, areNew: true)
            // Some clients read only the topic's error code. A code is safe here, because no consumer has a position in
            // a new topic.
            for name in missing where refusals[name] == nil {
                let isStarting = view.topic(named: name)?.partitions.allSatisfy(\.isOpening) ?? !isCurrent
                if isStarting { refusals[name] = .leaderNotAvailable }
            }
        }
        var topics = names.map { name in
            if refusals[name] == nil, let topic = view.topic(named: name) { return entry(topic, view) }
            return entry(named: name, refusals[name] ?? .unknownTopicOrPartition)
        }
        topics += entries(ids, view)
        if !isCurrent, view.brokers.all.count > 1 {
            // The client would go on asking this node, which may be cut off from the others.
            context.closeConnection(because: "this node's metadata may be outdated", sendingAnswer: true)
        }
        return response(view, topics)
    }

    /// Whether a node may answer from a view that it could not confirm. If Java's client first reaches a node that is
    /// cut off, it learns of the other brokers only from this answer. But the view may lack new partitions, and
    /// aiokafka, which asks with a version before leader epochs, would forget its positions in them.
    private var mayAnswerFromOldView: Bool {
        context.version >= 7 && context.session.server.hasKnownTopics.load(ordering: .relaxed)
    }

    /// Closes the connection without an answer. The client then asks another node.
    private func withoutAnswer() -> MetadataResponse {
        context.closeConnection(because: "this node's metadata may be outdated", sendingAnswer: false)
        return MetadataResponse()
    }

    private func allTopics() async -> MetadataResponse {
        let (view, isCurrent) = await describe([])
        // The response has no code for this, and a short list would tell the client that topics were deleted.
        guard isCurrent else { return withoutAnswer() }
        let grants = context.caller.grants
        let visible = view.cluster.topics.filter {
            !$0.isInternal && grants.allowsAnyAction(on: .topic($0.name))
        }
        return response(view, visible.map { entry($0, view) })
    }

    /// The refusal does not depend on whether the topic exists.
    private func refusal(of name: String) -> KafkaErrorCode? {
        if let failure = context.admit(.describeTopics([name]), Self.codes).refusal { return failure.code }
        return BrokerLimits.check(topic: name, partitions: 1) == nil ? nil : .invalidTopic
    }

    /// Returns a view that is no older than the call, or else the one that this node has.
    private func describe(_ names: [String], areNew: Bool = false) async -> (ClusterView, isCurrent: Bool) {
        switch await ClusterView.current(of: names, areNew: areNew, mayBeOld: mayAnswerFromOldView, context) {
        case .success(let view):
            context.session.server.hasKnownTopics.store(true, ordering: .relaxed)
            return (view, true)
        case .failure(let error):
            context.note(error)
            return (ClusterView(context.services.cluster(), context), false)
        }
    }

    /// Creates topics on their first use. Returns the codes of those that are not there afterwards.
    private func create(_ names: [String]) async -> [String: KafkaErrorCode] {
        var codes: [String: KafkaErrorCode] = [:]
        var creationsLeft = KafkaLimits.createdTopicsMax
        for name in names {
            let calls = KafkaCalls(context, Self.codes)
            guard creationsLeft > 0 else {
                codes[name] = calls.refusal(of: .createTopic(name))?.code ?? .leaderNotAvailable
                continue
            }
            let topic = NewTopic(name: name, partitions: context.services.settings.defaultPartitions)
            let code = await calls.change(.createTopic(name), audit: .detail("on first use")) {
                $0.broker.createTopic(topic, ifNotExists: true, completion: $1)
            }.errorCode
            if code != Self.codes.denied { creationsLeft = code == Self.codes.unavailable ? 0 : creationsLeft - 1 }
            guard code != .none else { continue }
            codes[name] =
                [Self.codes.denied, Self.codes.unavailable, .invalidTopic].contains(code) ? code : .policyViolation
        }
        return codes
    }

    // MARK: The response

    private func response(_ view: ClusterView, _ topics: [MetadataResponse.Topic]) -> MetadataResponse {
        var response = MetadataResponse()
        response.brokers = view.present.map { broker in
            var entry = MetadataResponse.Broker()
            (entry.nodeID, entry.host, entry.port) = (broker.id, broker.host, broker.port)
            entry.rack = view.cluster.racks[broker.name]
            return entry
        }
        response.clusterID = view.clusterID
        response.controllerID = view.controllerID
        response.topics = topics
        let leaderless = topics.flatMap { $0.partitions.filter { $0.errorCode != .none } }
        let mayBeLed = leaderless.contains {
            !$0.offlineReplicas.isEmpty && $0.offlineReplicas.count * 2 < $0.replicas.count
        }
        if view.isCutOff ? !leaderless.isEmpty : mayBeLed && context.session.keepsMissingLeader() {
            context.closeConnection(
                because: "other nodes may know leaders that this node does not", sendingAnswer: true)
        }
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = context.authorizedOperations(on: .cluster)
        }
        return response
    }

    private func entry(named name: String?, _ code: KafkaErrorCode) -> MetadataResponse.Topic {
        var entry = MetadataResponse.Topic()
        (entry.name, entry.errorCode) = (name, code)
        return entry
    }

    private func entry(_ topic: TopicDescription, _ view: ClusterView) -> MetadataResponse.Topic {
        var entry = entry(named: topic.name, .none)
        entry.id = view.id(of: topic)
        entry.partitions = topic.partitions.map(view.entry)
        if request.includeTopicAuthorizedOperations {
            entry.authorizedOperations = context.authorizedOperations(on: .topic(topic.name))
        }
        return entry
    }

    /// A topic that the caller may not see is answered like one that does not exist.
    private func entries(_ ids: [KafkaUUID], _ view: ClusterView) -> [MetadataResponse.Topic] {
        if ids.isEmpty { return [] }
        let grants = context.caller.grants
        var visible: [KafkaUUID: TopicDescription] = [:]
        for topic in view.cluster.topics where !topic.isInternal && grants.allowsAnyAction(on: .topic(topic.name)) {
            visible[view.id(of: topic)] = topic
        }
        var seen: Set<KafkaUUID> = []
        return ids.filter { seen.insert($0).inserted }.map { id in
            if let topic = visible[id] { return entry(topic, view) }
            var unknown = entry(named: context.session.nameOfUnknownTopic, .unknownTopicID)
            unknown.id = id
            return unknown
        }
    }
}
