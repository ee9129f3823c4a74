// The controller's state as a value: members, users, topics and partition placement. Replicas that applied the same
// commands have equal states. Whether a command creates partitions never depends on the membership, so group numbers
// can be derived from the log alone.
package import AccessControl
import Base
package import Cluster
package import Raft

/// The state of the controller. Its snapshots restore each stored property (ControllerSnapshot.swift).
package struct ControllerState: Hashable, Sendable {
    /// What one command changed.
    package struct Change: Sendable {
        /// The new membership, if it changed.
        package internal(set) var membership: ClusterMembership?
        /// The feature level that the command announced, if any.
        package internal(set) var featureLevel: UInt32?
        /// The created or changed topics.
        package internal(set) var topics: [TopicRecord] = []
        /// The deleted topic, if any.
        package internal(set) var deleted: TopicRecord?
    }

    /// The cluster's desired membership.
    package private(set) var membership: ClusterMembership
    /// The feature level that all members support. It never decreases.
    package private(set) var featureLevel: UInt32 = 0
    private(set) var nextGroup = GroupID.firstPartition.rawValue
    /// The first producer id that is not reserved yet.
    private(set) var nextProducer: UInt64 = 1
    /// By id.
    private var topics: [UInt64: TopicRecord] = [:]
    private var ids: [String: UInt64] = [:]
    /// The rack of each node that reported one.
    private(set) var racks: [NodeID: String] = [:]
    /// The users and their roles.
    package private(set) var access = AccessTable()
    /// The bytes a second at which a node copies to new replicas; nil for the default.
    package private(set) var copyRate: UInt64?

    /// Creates the state before the first command, with the founding members.
    package init(founders: [Member]) { membership = ClusterMembership(founders: founders) }

    /// Creates a state from a snapshot's fields. No two topics may have the same id or name.
    init(
        membership: ClusterMembership, featureLevel: UInt32, nextGroup: UInt64, nextProducer: UInt64,
        topics: [TopicRecord], racks: [NodeID: String], access: AccessTable, copyRate: UInt64?
    ) {
        self.copyRate = copyRate
        self.membership = membership
        self.featureLevel = featureLevel
        self.nextGroup = nextGroup
        self.nextProducer = nextProducer
        self.racks = racks
        self.access = access
        for topic in topics {
            self.topics[topic.id] = topic.at(level: featureLevel)
            ids[topic.name] = topic.id
        }
    }

    /// All topics, sorted by id.
    package var records: [TopicRecord] { topics.values.sorted { $0.id < $1.id } }
    /// Returns the topic with this id, if any.
    package func record(_ id: UInt64) -> TopicRecord? { topics[id] }
    /// Returns the topic with this name, if any.
    package func record(named name: String) -> TopicRecord? { ids[name].flatMap { topics[$0] } }
    /// Whether this group number was ever assigned to a partition, including deleted ones.
    package func hasNumbered(_ group: GroupID) -> Bool { group >= .firstPartition && group.rawValue < nextGroup }
    /// The number of partitions in all topics.
    package var partitionCount: Int { topics.values.reduce(0) { $0 + $1.partitions.count } }
    /// Returns a node's rack; nil if it reported none.
    package func rack(of node: NodeID) -> String? { racks[node] }
    /// Replicas on the node that has most of them.
    var replicasOnFullestNode: Int {
        var everywhere = 0
        var held: [NodeID: Int] = [:]
        for topic in topics.values {
            if topic.isEverywhere { everywhere += topic.partitions.count }
            for node in topic.partitions.lazy.flatMap(\.replicas) { held[node, default: 0] += 1 }
        }
        return everywhere + (held.values.max() ?? 0)
    }

    /// Carries out the command of the entry `index`.
    /// - Returns: the proposer's answer, the same on every replica, and what has changed. The answer is the first id
    ///   for ``TopicCommand/allocateProducers(count:)``, and else the index.
    package mutating func apply(
        _ command: ControllerCommand, at index: LogIndex
    ) -> (result: Result<UInt64, RequestError>, change: Change) {
        var change = Change()
        let error: RequestError?
        switch command {
        case .featureLevel(let level):
            raise(to: level, &change)
            error = nil
        case .createTopic(let name, let partitions):
            // The proposer may run another version, so check again that the name is a valid file name.
            error =
                BrokerLimits.check(topic: name, partitions: partitions, of: BrokerLimits.partitionsPerOldTopicMax)
                ?? create(name, partitions, factor: 0, TopicSettings(), at: index, &change)
        case .membership(let command):
            error = apply(command, at: index, &change)
        case .topics(.allocateProducers(let count)):
            defer { nextProducer += UInt64(count) }
            return (.success(nextProducer), change)
        case .topics(let command):
            error = apply(command, at: index, &change)
        case .access(let command):
            error = changeAccess(command, at: index)
        }
        assert(change.topics.allSatisfy { record(named: $0.name) == $0 }, "a change tells of topics as they are now")
        return (error.map { .failure($0) } ?? .success(index), change)
    }

    private mutating func raise(to level: UInt32, _ change: inout Change) {
        featureLevel = max(featureLevel, level)
        change.featureLevel = level
        for topic in records {
            let raised = topic.at(level: featureLevel)
            guard raised != topic else { continue }
            topics[topic.id] = raised
            change.topics.append(raised)
        }
    }

    // MARK: users

    /// Refuses changes of users while a member may be unable to read a state that has users.
    var accessFence: RequestError? {
        guard featureLevel < FeatureLevel.accessControl else { return nil }
        return .unavailable("users need feature level \(FeatureLevel.accessControl); upgrade all members and try again")
    }

    private mutating func changeAccess(_ change: AccessChange, at index: LogIndex) -> RequestError? {
        if let accessFence { return accessFence }
        do throws(AccessError) {
            try access.apply(change, at: index)
            return nil
        } catch {
            return .invalid(error.code == .notFound ? .accessNotFound : .accessConflict, error.description)
        }
    }

    // MARK: members

    private mutating func apply(
        _ command: MembershipCommand, at index: LogIndex, _ change: inout Change
    ) -> RequestError? {
        let before = Set(membership.voters)
        if let error = membership.apply(command, at: index) { return error }
        change.membership = membership
        racks = racks.filter { membership.member($0.key) != nil }
        if Set(membership.voters) != before { rearrange(keepingChosen: true, at: index, &change) }
        return nil
    }

    // MARK: topics

    private mutating func apply(
        _ command: TopicCommand, avoiding down: [NodeID] = [], at index: LogIndex, _ change: inout Change
    ) -> RequestError? {
        switch command {
        case .avoiding(let down, let command): return apply(command, avoiding: down, at: index, &change)
        case .create(let name, let partitions, let factor, let settings):
            return BrokerLimits.check(topic: name, partitions: partitions)
                ?? create(name, partitions, factor: factor, settings, avoiding: down, at: index, &change)
        case .delete(let id):
            guard let topic = topics.removeValue(forKey: id) else { return Self.gone }
            ids[topic.name] = nil
            change.deleted = topic
        case .addPartitions(let id, let count): return addPartitions(id, count, avoiding: down, at: index, &change)
        case .createAssigned(let name, let replicas, let settings):
            let (count, factor) = (UInt32(clamping: replicas.count), replicas.first?.count ?? 1)
            return BrokerLimits.check(topic: name, partitions: count) ?? refusal(ofNew: replicas, factor: factor)
                ?? create(name, count, factor: UInt32(factor), settings, on: replicas, at: index, &change)
        case .addAssigned(let id, let count, let replicas):
            return addPartitions(id, count, on: replicas, at: index, &change)
        case .reassign(let id, let replicas): return reassign(id, replicas, at: index, &change)
        case .change(let id, let factor, let settings):
            guard topics[id] != nil else { return Self.gone }
            for setting in settings { topics[id]?.settings.apply(setting) }
            if factor > 0, factor != topics[id]?.replicationFactor { setFactor(factor, of: id, at: index) }
            change.topics = topics[id].map { [$0] } ?? []
        case .place(let id, let partition, let replicas):
            return place(id, partition, replicas, at: index, &change)
        case .balance: rearrange(keepingChosen: false, at: index, &change)
        case .reached(let groups): settle(groups, &change)
        case .rack(let node, let name):
            let name = name.isEmpty ? nil : name
            // Moves no replicas: nodes report their racks one by one, and each plan would undo the previous one.
            if membership.member(node) != nil { racks[node] = name }
        case .throttle(let rate): copyRate = rate > 0 ? rate : nil
        case .allocateProducers: break
        }
        return nil
    }

    private static let gone = RequestError.invalid(
        .unknownTopic, "there is no such topic any more; list the topics")

    private mutating func create(
        _ name: String, _ partitions: UInt32, factor: UInt32, _ settings: TopicSettings, on given: [[NodeID]] = [],
        avoiding down: [NodeID] = [], at index: LogIndex, _ change: inout Change
    ) -> RequestError? {
        if ids[name] != nil { return .invalid(.topicExists, "topic \(name) exists already") }
        var topic = TopicRecord(
            id: index, name: name, replicationFactor: factor, settings: settings, partitions: [],
            hasNumberedFiles: featureLevel >= FeatureLevel.topicPlacement
        ).at(level: featureLevel)
        add(partitions, on: given, avoiding: down, to: &topic, at: index)
        topics[index] = topic
        ids[name] = index
        change.topics = [topic]
        return nil
    }

    private mutating func addPartitions(
        _ id: UInt64, _ count: UInt32, on given: [[NodeID]] = [], avoiding down: [NodeID] = [], at index: LogIndex,
        _ change: inout Change
    ) -> RequestError? {
        guard var topic = topics[id] else { return Self.gone }
        if let error = BrokerLimits.check(topic: topic.name, partitions: count) { return error }
        guard count > topic.partitionCount else {
            return .invalid(
                .invalidPartitions,
                "topic \(topic.name) has \(topic.partitionCount) partitions; their number can only grow")
        }
        if !given.isEmpty {
            guard given.count == count - topic.partitionCount else {
                return .invalid(
                    .invalidAssignment, "give replicas for each of the \(count - topic.partitionCount) new partitions")
            }
            let factor = topic.isEverywhere ? membership.voters.count : topic.partitions[0].replicas.count
            if let error = refusal(ofNew: given, factor: factor) { return error }
            pin(&topic, at: index)
        }
        add(count - topic.partitionCount, on: given, avoiding: down, to: &topic, at: index)
        topics[id] = topic
        change.topics = [topic]
        return nil
    }

    /// - Parameter given: the replicas of each new partition; empty to have them placed.
    private mutating func add(
        _ count: UInt32, on given: [[NodeID]], avoiding down: [NodeID], to topic: inout TopicRecord, at index: LogIndex
    ) {
        var places = given
        if !topic.isEverywhere, given.isEmpty {
            let nodes = candidates(for: Int(topic.replicationFactor), avoiding: down)
            let placement = placement(on: nodes, without: topic.id)
            let known = topic.partitions.map { $0.replicas.compactMap(placement.number) }
            let plan = placement.arranged(
                known + Array(repeating: [], count: Int(count)), fixed: known.count,
                factor: Int(topic.replicationFactor), seed: topic.id)
            places = plan[known.count...].map { $0.map { placement.nodes[$0] } }
        }
        for number in 0..<Int(count) {
            let replicas = topic.isEverywhere ? [] : places[number]
            let initial =
                topic.isEverywhere
                ? membership.initial
                : GroupMembership(configuration: Configuration(voters: replicas), version: index)
            assert(topic.partitions.last?.group.rawValue ?? 0 < nextGroup, "a new partition gets a new group")
            topic.partitions.append(
                PartitionRecord(
                    group: GroupID(rawValue: nextGroup), replicas: replicas, founders: replicas, version: index,
                    initial: initial, chosenCount: given.isEmpty ? 0 : chosenCount(of: replicas)))
            nextGroup += 1
        }
    }

    // MARK: placement

    /// The voters for new partitions. One that is down is among them if the others are too few, or if it adds a rack
    /// and each partition keeps a live majority.
    private func candidates(for factor: Int, avoiding down: [NodeID]) -> [NodeID] {
        func rackCount(_ nodes: [NodeID]) -> Int {
            Set(nodes.compactMap { racks[$0] }).count + nodes.count { racks[$0] == nil }
        }
        let up = membership.voters.filter { !down.contains($0) }
        var nodes = up
        for node in membership.voters where down.contains(node) && nodes.count - up.count < (factor - 1) / 2 {
            if rackCount(nodes) < min(factor, rackCount(nodes + [node])) { nodes.append(node) }
        }
        return nodes + membership.voters.filter { !nodes.contains($0) }.prefix(max(factor - nodes.count, 0))
    }

    /// The load of all topics but one.
    private func placement(on nodes: [NodeID], without id: UInt64) -> Placement {
        var placement = Placement(nodes: nodes, racks: racks)
        for other in topics.keys where other != id { placement.count(places(of: other, in: placement)) }
        return placement
    }

    private func places(of id: UInt64, in placement: Placement) -> [Placement.Replicas] {
        guard let topic = topics[id], !topic.isEverywhere else { return [] }
        return topic.partitions.map { $0.replicas.compactMap(placement.number) }
    }

    /// Spreads the replicas of all topics over the members that there are now.
    private mutating func rearrange(keepingChosen: Bool, at index: LogIndex, _ change: inout Change) {
        guard !membership.voters.isEmpty else { return }
        var placement = Placement(nodes: membership.voters, racks: racks)
        let placed = topics.keys.filter { topics[$0]?.isEverywhere == false }.sorted()
        for id in placed { placement.count(places(of: id, in: placement)) }
        for id in placed {
            placement.count(places(of: id, in: placement), by: -1)
            let old = topics[id]
            if !keepingChosen { topics[id]?.setChosenCounts(to: 0) }
            placement.count(arrange(id, in: placement, at: index))
            if let topic = topics[id], topic != old { change.topics.append(topic) }
        }
    }

    /// Moves a topic's replicas to where they belong, and returns those places.
    /// - Parameter placement: the load of the other topics.
    private mutating func arrange(_ id: UInt64, in placement: Placement, at index: LogIndex) -> [Placement.Replicas] {
        guard var topic = topics[id] else { return [] }
        let chosen = topic.partitions.enumerated().filter { $1.chosenCount > 0 }.map { ($0, Int($1.chosenCount)) }
        let plan = placement.arranged(
            places(of: id, in: placement), chosen: Dictionary(uniqueKeysWithValues: chosen),
            factor: Int(topic.replicationFactor), seed: id)
        for (number, places) in plan.enumerated() {
            let replicas = places.map { placement.nodes[$0] }
            guard replicas != topic.partitions[number].replicas else { continue }
            topic.partitions[number].move(to: replicas, at: index, keepsOrigin: keepsOrigins)
        }
        topics[id] = topic
        return plan
    }

    private func chosenCount(of replicas: [NodeID]) -> UInt16 {
        featureLevel >= FeatureLevel.chosenPlacement ? UInt16(clamping: replicas.count) : 0
    }

    private var keepsOrigins: Bool { featureLevel >= FeatureLevel.assignments }

    /// Gives a topic that is on every member the present members as its replicas.
    private func pin(_ topic: inout TopicRecord, at index: LogIndex) {
        guard topic.isEverywhere else { return }
        // All members count as founders: none has ever dropped its replica and forgotten its votes.
        let holders = (membership.voters + membership.learners).sorted()
        for number in topic.partitions.indices {
            (topic.partitions[number].replicas, topic.partitions[number].founders) = (holders, holders)
            // The groups have followed the cluster's membership so far, and would ignore an older version.
            topic.partitions[number].version = index
        }
        topic.replicationFactor = UInt32(membership.voters.count)
    }

    private mutating func setFactor(_ factor: UInt32, of id: UInt64, at index: LogIndex) {
        guard var topic = topics[id], !membership.voters.isEmpty else { return }
        pin(&topic, at: index)
        topic.replicationFactor = factor
        topic.setChosenCounts(to: UInt16(clamping: factor))
        topics[id] = topic
        _ = arrange(id, in: placement(on: membership.voters, without: id), at: index)
    }

    private mutating func place(
        _ id: UInt64, _ partition: UInt32, _ replicas: [NodeID], at index: LogIndex, _ change: inout Change
    ) -> RequestError? {
        guard let topic = topics[id] else { return Self.gone }
        guard partition < topic.partitionCount, !topic.isEverywhere else {
            return .invalid(
                .invalidPartitions,
                topic.isEverywhere
                    ? "topic \(topic.name) is on every member; give it a replication factor first"
                    : "topic \(topic.name) has no partition \(partition)")
        }
        let voters = membership.voters
        guard let outsider = replicas.first(where: { !voters.contains($0) }) else {
            let (keepsOrigin, count) = (keepsOrigins, chosenCount(of: replicas))
            topics[id]?.partitions[Int(partition)].move(to: replicas, at: index, keepsOrigin: keepsOrigin)
            topics[id]?.partitions[Int(partition)].chosenCount = count
            change.topics = topics[id].map { [$0] } ?? []
            return nil
        }
        return .invalid(
            .invalidReplicationFactor, "node \(outsider) is not a voter of the cluster and can't hold a replica")
    }

    // MARK: given replicas

    private func refusal(of replicas: [NodeID]) -> RequestError? {
        let voters = membership.voters
        guard let outsider = replicas.first(where: { !voters.contains($0) }) else { return nil }
        let name = membership.member(outsider)?.member.name ?? "node \(outsider)"
        return .invalid(.invalidAssignment, "\(name) is not a voter of the cluster and can't hold a replica")
    }

    private func refusal(ofNew partitions: [[NodeID]], factor: Int) -> RequestError? {
        guard partitions.allSatisfy({ $0.count == factor }) else {
            return .invalid(.invalidAssignment, "give each new partition \(factor) replicas, as the first one has")
        }
        return partitions.lazy.compactMap(refusal(of:)).first
    }

    /// The nodes to which a partition would move.
    /// - Parameter wanted: empty to cancel its move.
    func destination(of partition: UInt32, in topic: TopicRecord, wanted: [NodeID]) -> Result<[NodeID], RequestError> {
        guard partition < topic.partitionCount else {
            return .failure(.invalid(.unknownTopic, "topic \(topic.name) has no partition \(partition)"))
        }
        let replicas = wanted.isEmpty ? topic.partitions[Int(partition)].origin : wanted
        guard !replicas.isEmpty else {
            return .failure(.invalid(.notMoving, "\(topic.name)-\(partition) has no move that can be cancelled"))
        }
        return refusal(of: replicas).map { .failure($0) } ?? .success(replicas)
    }

    private mutating func reassign(
        _ id: UInt64, _ wanted: [UInt32: [NodeID]], at index: LogIndex, _ change: inout Change
    ) -> RequestError? {
        guard var topic = topics[id] else { return Self.gone }
        pin(&topic, at: index)
        for (partition, nodes) in wanted.sorted(by: { $0.key < $1.key }) {
            switch destination(of: partition, in: topic, wanted: nodes) {
            case .failure(let error): return error
            case .success(let replicas):
                // To cancel a move that nobody chose is no choice of nodes.
                if !nodes.isEmpty || topic.partitions[Int(partition)].chosenCount > 0 {
                    topic.partitions[Int(partition)].chosenCount = chosenCount(of: replicas)
                }
                guard replicas != topic.partitions[Int(partition)].replicas else { continue }
                topic.partitions[Int(partition)].move(to: replicas, at: index, keepsOrigin: true)
            }
        }
        let counts = Set(topic.partitions.map(\.replicas.count))
        // A topic may wait for more members, and has then fewer replicas than its factor.
        let isAsWanted = counts == [min(Int(topic.replicationFactor), membership.voters.count)]
        if counts.count == 1, !isAsWanted { topic.replicationFactor = UInt32(counts.first ?? 1) }
        topics[id] = topic
        change.topics = [topic]
        return nil
    }

    /// Ends the moves of groups that reached their target, so that leaving nodes delete their replicas.
    private mutating func settle(_ groups: [ReachedTarget], _ change: inout Change) {
        let versions = Dictionary(groups.map { ($0.group, $0.version) }, uniquingKeysWith: max)
        for id in topics.keys.sorted() {
            var hasSettled = false
            for number in topics[id]?.partitions.indices ?? 0..<0 {
                guard let partition = topics[id]?.partitions[number], partition.isMoving,
                    versions[partition.group] == partition.version
                else { continue }
                topics[id]?.partitions[number].settle()
                hasSettled = true
            }
            if hasSettled, let topic = topics[id] { change.topics.append(topic) }
        }
    }
}
