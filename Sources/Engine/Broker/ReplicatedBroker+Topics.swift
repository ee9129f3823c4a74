// Creates, changes and deletes topics through controller commands. Any node forwards them to the controller's leader.
public import Cluster
import Raft

extension ReplicatedBroker {
    /// Validates a new topic and asks the controller to create it.
    public func createTopic(
        _ topic: NewTopic, ifNotExists: Bool, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        if let error = check(topic) { return completion(.failure(error)) }
        if topics.record(topic.name) == nil, let error = refusalOfPartitions { return completion(.failure(error)) }
        // While older members can't read that command, a topic with default options uses the old command.
        let isPlain = topic.replicationFactor == 0 && topic.initialSettings == TopicSettings()
        let old = ControllerCommand.createTopic(name: topic.name, partitions: topic.partitions)
        propose(topic.command, olderForm: isPlain ? old.encoded : nil) { result in
            switch result {
            case .failure(.invalid(.topicExists, _)) where ifNotExists: completion(.success(()))
            default: completion(result)
            }
        }
    }

    /// Even empty partitions have files, which must not take the last of a full disk.
    private var refusalOfPartitions: RequestError? { inbox.diskRoom == .full ? disk.refusal : nil }

    private func check(_ topic: NewTopic) -> RequestError? {
        BrokerLimits.check(topic: topic.name, partitions: topic.partitions) ?? BrokerLimits.check(access: topic.name)
            ?? checkFactor(topic.replicationFactor, of: topic.name)
    }

    private func checkFactor(_ factor: UInt32, of name: String) -> RequestError? {
        let voters = members.current.voters.count
        guard factor > voters else { return nil }
        return .invalid(
            .invalidReplicationFactor,
            "topic \(name.excerpt) can't have \(factor) replicas of each partition: the cluster has \(voters) voting "
                + "member\(voters == 1 ? "" : "s"); add members, or ask for fewer replicas")
    }

    private func propose(
        _ command: ControllerCommand, olderForm: [UInt8]? = nil,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        var proposal = Proposal(payload: command.encoded) { completion($0.map { _ in }) }
        proposal.requiredLevel = command.requiredLevel
        proposal.olderForm = olderForm
        inbox.post(.propose(.controller, proposal))
    }
}

extension ReplicatedBroker: TopicAdministration {
    /// Deletes a topic with all its records.
    public func deleteTopic(_ name: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        if let error = BrokerLimits.check(access: name) { return completion(.failure(error)) }
        find(name, completion) { [self] in propose(.topics(.delete(id: $0.id)), completion: completion) }
    }

    /// Raises a topic's number of partitions to `count`.
    public func addPartitions(
        to name: String, count: UInt32, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        if let error = BrokerLimits.check(topic: name, partitions: count) ?? BrokerLimits.check(access: name) {
            return completion(.failure(error))
        }
        if let error = refusalOfPartitions { return completion(.failure(error)) }
        find(name, completion) { [self] in
            propose(.topics(.addPartitions(id: $0.id, count: count)), completion: completion)
        }
    }

    /// Changes a topic's settings, and its replication factor unless that is 0.
    public func changeTopic(
        _ name: String, replicationFactor: UInt32, settings: [TopicSettings.Change],
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        if let error = checkFactor(replicationFactor, of: name) { return completion(.failure(error)) }
        find(name, completion) { [self] topic in
            let command = TopicCommand.change(id: topic.id, replicationFactor: replicationFactor, settings: settings)
            propose(.topics(command), completion: completion)
        }
    }

    /// Assigns a partition to the named nodes, the preferred leader first. A dry run only validates the request.
    public func place(
        topic name: String, partition: UInt32, on nodes: [String], isDryRun: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        let all = members.current
        var replicas: [NodeID] = []
        for node in nodes {
            guard let member = all.member(spelled: node) else {
                let names = all.members.map(\.member.name).joined(separator: ", ")
                return completion(
                    .failure(.invalid(.membership, "\(node.excerpt) is not a member; the members are \(names)")))
            }
            if !replicas.contains(member.member.id) { replicas.append(member.member.id) }
        }
        guard !replicas.isEmpty else {
            return completion(
                .failure(
                    .invalid(
                        .invalidReplicationFactor, "name at least one node that holds \(name.excerpt)-\(partition)")))
        }
        find(name, completion) { [self, replicas] topic in
            let command = ControllerCommand.topics(.place(id: topic.id, partition: partition, replicas: replicas))
            guard isDryRun else { return propose(command, completion: completion) }
            guard inbox.allows(command.requiredLevel) else {
                return completion(
                    .failure(
                        .unavailable(
                            "partitions can be placed from feature level \(command.requiredLevel) on; start the "
                                + "members that are down, and upgrade those that are older")))
            }
            var after = controller.current
            completion(after.apply(command, at: topic.id).result.map { _ in })
        }
    }

    /// Spreads replicas evenly over the voters and completes with the moves. A dry run only computes them.
    public func balance(
        isDryRun: Bool, completion: @escaping @Sendable (Result<[ReplicaMove], RequestError>) -> Void
    ) {
        catchUp(timeout: Self.confirmationTimeout) { [self] result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            let before = controller.current
            var after = before
            _ = after.apply(.topics(.balance), at: before.records.last?.id ?? 0)
            let moves = Self.moves(from: before, to: after)
            guard !isDryRun, !moves.isEmpty else { return completion(.success(moves)) }
            propose(.topics(.balance)) { completion($0.map { moves }) }
        }
    }

    private static func moves(from before: ControllerState, to after: ControllerState) -> [ReplicaMove] {
        func names(_ nodes: [NodeID]) -> [String] {
            nodes.map { before.membership.member($0)?.member.name ?? "\($0)" }
        }
        return before.records.sorted { $0.name < $1.name }.flatMap { topic -> [ReplicaMove] in
            let places = after.record(topic.id)?.partitions ?? []
            return zip(topic.partitions, places).enumerated().compactMap { number, pair in
                guard pair.0.replicas != pair.1.replicas else { return nil }
                return ReplicaMove(
                    topic: topic.name, partition: UInt32(number), before: names(pair.0.replicas),
                    after: names(pair.1.replicas))
            }
        }
    }

    /// Finds the topic that has this name now. Another node may have just created it, or replaced an older one.
    private func find<Value: Sendable>(
        _ name: String, _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ found: @escaping @Sendable (TopicRecord) -> Void
    ) {
        if let error = BrokerLimits.check(lengthOf: name) { return completion(.failure(error)) }
        catchUp(timeout: Self.confirmationTimeout) { [self] result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            if let topic = topics.record(name) { return found(topic) }
            completion(
                .failure(
                    .invalid(.unknownTopic, "there is no topic \(name.excerpt); list the topics to see which there are")
                ))
        }
    }
}

extension ReplicatedBroker: TopicValidation {
    package func validate(_ topic: NewTopic, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        if let error = check(topic) { return completion(.failure(error)) }
        catchUp(timeout: Self.confirmationTimeout) { [self] result in
            if case .failure = result { return completion(result) }
            dryRun(topic.command, completion)
        }
    }

    package func validate(
        partitions count: UInt32, of name: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        if let error = BrokerLimits.check(topic: name, partitions: count) ?? BrokerLimits.check(access: name) {
            return completion(.failure(error))
        }
        find(name, completion) { [self] in dryRun(.topics(.addPartitions(id: $0.id, count: count)), completion) }
    }

    package func validate(
        existenceOf name: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        find(name, completion) { _ in completion(.success(())) }
    }

    /// Applies a command to a copy of the controller's state. Placing replicas takes too long for the host's thread.
    private func dryRun(
        _ command: ControllerCommand, _ completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        let isTaken = blocking.offer { [self] in
            var state = controller.current
            if let error = ControllerMachine.checkBudget(command, in: state, partitionsMax: nil) {
                return completion(.failure(error))
            }
            completion(state.apply(command, at: .max).result.map { _ in })
        }
        if !isTaken { completion(.failure(.tooManyReads)) }
    }
}

extension NewTopic {
    /// The settings with which the topic begins.
    package var initialSettings: TopicSettings {
        settings.reduce(into: TopicSettings()) { $0.apply($1) }
    }

    fileprivate var command: ControllerCommand {
        let factor = replicationFactor == 0 ? BrokerLimits.replicationFactorDefault : replicationFactor
        return .topics(
            .create(name: name, partitions: partitions, replicationFactor: factor, settings: initialSettings))
    }
}

extension BrokerLimits {
    /// Refuses a name that is too long for any topic. That needs no answer from the controller.
    static func check(lengthOf topic: String) -> RequestError? {
        guard topic.utf8.count > topicNameBytesMax else { return nil }
        return .invalid(
            .unknownTopic, "there is no topic \(topic.excerpt); a topic's name has at most \(topicNameBytesMax) bytes")
    }

    /// Refuses the internal topic, which belongs to consumer groups: it holds no records, and lives as long as they do.
    static func check(access topic: String) -> RequestError? {
        guard topic == TopicRecord.consumerGroups else { return nil }
        return .invalid(
            .invalidTopicName,
            "topic \(topic) is reserved for consumer groups; use another one, or `groups` to look at them")
    }
}

extension TopicDescription {
    /// Whether this is the consumer groups' topic. It holds no records, and front ends leave it out of topic lists.
    public var isInternal: Bool { name == TopicRecord.consumerGroups }
}
