// Creates, changes and deletes topics through controller commands. Any node forwards them to the controller's leader.
package import Cluster
import Raft
import Synchronization

extension ReplicatedBroker {
    /// Validates a new topic and asks the controller to create it.
    package func createTopic(
        _ topic: NewTopic, ifNotExists: Bool, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        var topic = topic.withRetention(orElse: defaultRetention ?? noRetention)
        topic.settings = readable(topic.initialSettings.changes)
        if let error = check(topic) { return completion(.failure(error)) }
        if topics.record(topic.name) == nil, let error = refusalOfPartitions { return completion(.failure(error)) }
        propose(command(creating: topic)) { result in
            switch result {
            case .failure(.invalid(.topicExists, _)) where ifNotExists: completion(.success(()))
            default: completion(result)
            }
        }
    }

    /// The value of `retention.ms` for no limit. Members below the level would take a missing one for a week.
    private var noRetention: UInt64? {
        inbox.isKnownToLack(FeatureLevel.lastingRecords) ? TopicSettings.unlimited : nil
    }

    /// Leaves out the changes that have no effect yet, and that some member can't read. Kafka's AlterConfigs resets
    /// every setting that it does not name.
    private func readable(_ changes: [TopicSettings.Change]) -> [TopicSettings.Change] {
        inbox.isKnownToLack(FeatureLevel.ownTopicSettings) ? changes.filter { !$0.isDefaultOfOwnSetting } : changes
    }

    private func command(creating topic: NewTopic) -> ControllerCommand {
        let (name, settings) = (topic.name, topic.initialSettings)
        guard topic.replicas.isEmpty else {
            return .topics(.createAssigned(name: name, replicas: topic.replicas.map(nodes(named:)), settings: settings))
        }
        let factor = topic.replicationFactor == 0 ? BrokerLimits.replicationFactorDefault : topic.replicationFactor
        let command = TopicCommand.create(
            name: name, partitions: topic.partitions, replicationFactor: factor, settings: settings)
        return .topics(command.avoidingSilentMembers(of: inbox))
    }

    /// Leaves out unknown names.
    private func nodes(named names: [String]) -> [NodeID] {
        let all = members.current
        return names.compactMap { all.member(spelled: $0)?.member.id }
    }

    private func check(replicas names: [String]) -> RequestError? {
        guard names.isEmpty || Set(nodes(named: names)).count < names.count else { return nil }
        return .invalid(.invalidAssignment, "give each partition one or more brokers that exist, each of them once")
    }

    /// The replicas that a partition gets with a replication factor; 0 is the default factor.
    private func replicas(withFactor factor: UInt32) -> Int {
        min(Int(factor == 0 ? BrokerLimits.replicationFactorDefault : factor), members.current.voters.count)
    }

    /// Even empty partitions have files, which must not use the last free space of a full disk.
    private var refusalOfPartitions: RequestError? { inbox.diskRoom == .full ? disk.refusal : nil }

    private func check(_ topic: NewTopic) -> RequestError? {
        BrokerLimits.check(topic: topic.name, partitions: topic.partitions) ?? BrokerLimits.check(access: topic.name)
            ?? topic.replicas.lazy.compactMap(check(replicas:)).first
            ?? checkFactor(topic.replicationFactor, of: topic.name)
            ?? topic.initialSettings.problem(replicas: replicas(withFactor: topic.replicationFactor))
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
        _ command: ControllerCommand, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        // Without the controller, the request would wait here until the client has no time left to try another node.
        guard !inbox.counters.lacksController.load(ordering: .relaxed) else {
            return completion(.failure(.unavailable("this node can't reach the controller's leader; ask another")))
        }
        let proposal = Proposal(payload: command.encoded, requiredLevel: command.requiredLevel) {
            completion($0.map { _ in })
        }
        inbox.post(.propose(.controller, proposal))
    }
}

extension ReplicatedBroker {
    /// Deletes a topic with all its records.
    package func deleteTopic(_ name: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        if let error = BrokerLimits.check(access: name) { return completion(.failure(error)) }
        find(name, completion) { [self] in propose(.topics(.delete(id: $0.id)), completion: completion) }
    }

    /// Changes a topic's settings, and its replication factor unless that is 0.
    package func changeTopic(
        _ name: String, replicationFactor: UInt32, settings: [TopicSettings.Change],
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        if let error = checkFactor(replicationFactor, of: name) { return completion(.failure(error)) }
        find(name, completion) { [self] topic in
            let settings = settings.map { change in
                change.key == .retentionMilliseconds ? .init(change.key, change.value ?? noRetention) : change
            }
            if let error = check(settings, factor: replicationFactor, of: topic) { return completion(.failure(error)) }
            let change = TopicCommand.change(
                id: topic.id, replicationFactor: replicationFactor, settings: readable(settings))
            propose(.topics(change), completion: completion)
        }
    }

    /// - Parameter factor: 0 if the replication factor stays.
    private func check(_ changes: [TopicSettings.Change], factor: UInt32, of topic: TopicRecord) -> RequestError? {
        let count =
            factor == 0 && topic.isEverywhere
            ? members.current.voters.count : replicas(withFactor: factor == 0 ? topic.replicationFactor : factor)
        return topic.settings.applying(changes).problem(replicas: count)
    }

    /// Assigns a partition to the named nodes, the preferred leader first.
    ///
    /// New replicas catch up in the background. A dry run only validates the request.
    package func place(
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
            var after = controller.current
            completion(after.apply(command, at: topic.id).result.map { _ in })
        }
    }

    /// Spreads all replicas evenly over the voters; they move in the background.
    ///
    /// Completes with the changed partitions, sorted by topic and number. A dry run only computes them.
    package func balance(
        isDryRun: Bool, completion: @escaping @Sendable (Result<[ReplicaMove], RequestError>) -> Void
    ) {
        catchUp(timeout: Self.confirmationTimeout) { [self] result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            let before = controller.current
            var after = before
            _ = after.apply(.topics(.balance), at: before.records.last?.id ?? 0)
            let moves = Self.moves(from: before, to: after)
            guard !isDryRun, after != before else { return completion(.success(moves)) }
            propose(.topics(.balance)) { completion($0.map { moves }) }
        }
    }

    /// Sets the bytes a second at which each node copies to new replicas; nil restores the default.
    package func throttleMoves(to rate: UInt64?, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        catchUp(timeout: Self.confirmationTimeout) { [self] result in
            // Kafka's tool clears the rate on every broker, also in a cluster whose level has no such command.
            guard case .success = result, controller.current.copyRate != rate else { return completion(result) }
            propose(.topics(.throttle(bytesPerSecond: rate ?? 0)), completion: completion)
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

/// Changes that may name the nodes of each partition, the preferred leader first.
extension ReplicatedBroker {
    /// Raises a topic's number of partitions to `count`. Keys may map to other partitions from then on.
    ///
    /// A dry run only validates the request.
    /// - Parameter replicas: of each new partition; empty to have them placed.
    package func addPartitions(
        to name: String, count: UInt32, on replicas: [[String]], isDryRun: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        let problem =
            BrokerLimits.check(topic: name, partitions: count) ?? BrokerLimits.check(access: name)
            ?? replicas.lazy.compactMap(check(replicas:)).first ?? (isDryRun ? nil : refusalOfPartitions)
        if let problem { return completion(.failure(problem)) }
        let given = replicas.map(nodes(named:))
        find(name, completion) { [self] topic in
            let command: TopicCommand =
                given.isEmpty
                ? .addPartitions(id: topic.id, count: count).avoidingSilentMembers(of: inbox)
                : .addAssigned(id: topic.id, count: count, replicas: given)
            isDryRun ? dryRun(.topics(command), completion) : propose(.topics(command), completion: completion)
        }
    }

    /// Begins to move partitions. Completes with the refusals of single ones; the others are on their way.
    /// - Parameters:
    ///   - replicas: by partition; nil cancels its move.
    ///   - keepsFactor: refuses to change a partition's number of replicas.
    package func reassign(
        _ replicas: [UInt32: [String]?], of name: String, keepsFactor: Bool,
        completion: @escaping @Sendable (Result<[UInt32: RequestError], RequestError>) -> Void
    ) {
        find(name, completion) { [self] topic in
            let state = controller.current
            var (moves, refusals): ([UInt32: [NodeID]], [UInt32: RequestError]) = ([:], [:])
            for (partition, names) in replicas {
                let wanted = nodes(named: names ?? [])
                refusals[partition] =
                    names.flatMap(check(replicas:))
                    ?? refusal(ofMoving: partition, of: topic, to: wanted, keepsFactor: keepsFactor, in: state)
                if refusals[partition] == nil { moves[partition] = wanted }
            }
            guard !moves.isEmpty else { return completion(.success(refusals)) }
            propose(.topics(.reassign(id: topic.id, replicas: moves))) { [refusals] in completion($0.map { refusals }) }
        }
    }

    private func refusal(
        ofMoving partition: UInt32, of topic: TopicRecord, to wanted: [NodeID], keepsFactor: Bool,
        in state: ControllerState
    ) -> RequestError? {
        if case .failure(let error) = state.destination(of: partition, in: topic, wanted: wanted) { return error }
        let count = topic.isEverywhere ? state.membership.voters.count : topic.partitions[Int(partition)].replicas.count
        guard !wanted.isEmpty, wanted.count != count else { return nil }
        guard !keepsFactor else {
            return .invalid(
                .invalidReplicationFactor, "the request forbids a change from \(count) to \(wanted.count) replicas")
        }
        return topic.settings.problem(replicas: wanted.count).map { .invalid(.invalidAssignment, "\($0)") }
    }
}

/// Says whether a change of a topic would be refused, and changes nothing. Any node answers. Only the controller's
/// leader knows its limit of open files, so a change may still exceed that.
extension ReplicatedBroker {
    /// Checks the creation of a topic.
    package func validate(_ topic: NewTopic, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        if let error = check(topic) { return completion(.failure(error)) }
        catchUp(timeout: Self.confirmationTimeout) { [self] result in
            if case .failure = result { return completion(result) }
            dryRun(command(creating: topic), completion)
        }
    }

    /// Checks changes of a topic's settings.
    package func validate(
        _ changes: [TopicSettings.Change], of name: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        find(name, completion) { [self] topic in
            completion(check(changes, factor: 0, of: topic).map { .failure($0) } ?? .success(()))
        }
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
    package var initialSettings: TopicSettings { TopicSettings().applying(settings) }

    /// This topic with a `retention.ms`, unless it has its own.
    package func withRetention(orElse milliseconds: UInt64?) -> NewTopic {
        guard let milliseconds, initialSettings[.retentionMilliseconds] == nil else { return self }
        var topic = self
        topic.settings.append(.init(.retentionMilliseconds, milliseconds))
        return topic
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
            "topic \(topic) is reserved for consumer groups; use another topic, or the `groups` command to inspect "
                + "the groups")
    }
}

extension TopicDescription {
    /// Whether this is the consumer groups' topic. It holds no records, and front ends leave it out of topic lists.
    package var isInternal: Bool { name == TopicRecord.consumerGroups }
}
