// Describes the cluster's topics and partitions as this node knows them.
package import Cluster
import Raft

/// The members, looked up once for thousands of partitions.
private struct Roster {
    let members: [(id: NodeID, address: MemberAddress)]
    let silent: [NodeID]

    func address(of node: NodeID?) -> MemberAddress? {
        members.indices.first { members[$0].id == node }.map { members[$0].address }
    }
}

extension ReplicatedBroker {
    /// Returns the cluster's metadata, once a majority has confirmed the topics and this node's leaderships.
    package func describe(
        topics names: [String], waitMilliseconds: UInt32,
        completion: @escaping @Sendable (Result<ClusterDescription, RequestError>) -> Void
    ) {
        let led = records(named: names).filter { !$0.isInternal }.flatMap(\.partitions).map(\.group)
            .filter { statuses.status(of: $0)?.role == .leader }
        let isKnown = !names.isEmpty && names.allSatisfy { topics.record($0) != nil }
        let timeout = waitMilliseconds == 0 ? Self.confirmationTimeout : UInt64(waitMilliseconds) * 1_000_000
        inbox.confirm([.controller] + led, timeout: timeout) { [self] confirmed in
            // A partition that keeps its majority while the controller has none must stay reachable.
            guard confirmed.contains(.controller) || isKnown && !confirmed.isEmpty else {
                return completion(.failure(notCaughtUp))
            }
            completion(.success(describe(records(named: names), isConfirmed: confirmed.contains)))
        }
    }

    /// Returns this node's current metadata without waiting.
    package func describe() -> ClusterDescription { describe(topics.records) { _ in true } }

    /// The topics with these names that exist, or all for no names.
    func records(named names: [String]) -> [TopicRecord] {
        names.isEmpty ? topics.records : Set(names).sorted().compactMap { topics.record($0) }
    }

    /// - Parameter isConfirmed: whether this node may name itself as a group's leader, and so vouch for its offsets.
    func describe(_ records: [TopicRecord], isConfirmed: (GroupID) -> Bool) -> ClusterDescription {
        let all = members.current.members.map(\.member)
        let roster = Roster(members: all.map { ($0.id, $0.memberAddress) }, silent: silentMembers)
        let topics = records.map { record in
            TopicDescription(
                name: record.name, id: record.id, replicationFactor: record.replicationFactor,
                settings: record.settingsInForce.withDefault(batchBytes: defaultBatchBytes),
                partitions: (0..<record.partitionCount).map { describe($0, of: record, roster, isConfirmed) })
        }
        var cluster = ClusterDescription(
            clusterID: clusterID, members: all.map(\.memberAddress), controller: leader(of: .controller), topics: topics
        )
        cluster.away = all.filter { roster.silent.contains($0.id) }.map(\.name)
        let state = controller.current
        for member in all { cluster.racks[member.name] = state.rack(of: member.id) }
        cluster.copyRate = state.copyRate
        return cluster
    }

    private func describe(
        _ number: UInt32, of topic: TopicRecord, _ roster: Roster, _ isConfirmed: (GroupID) -> Bool
    ) -> PartitionDescription {
        let record = topic.partitions[Int(number)]
        let (local, status) = (topics.partition(record.group), statuses.status(of: record.group))
        // Don't report this node as a leader if it can't serve yet or may be deposed: its high watermark may be stale.
        let isDoubtful =
            status?.role == .leader && !topic.isInternal
            && (local?.appliedTerm != status?.term || !isConfirmed(record.group))
        let replicas = topic.isEverywhere ? roster.members.map(\.id) : record.replicas
        let led = statuses.newestLeader(of: record.group)
        func name(_ node: NodeID) -> String { roster.address(of: node)?.name ?? "\(node)" }
        var description = PartitionDescription(
            partition: number, leader: isDoubtful ? nil : roster.address(of: led?.leader),
            term: led?.term ?? status?.term ?? 0, replicas: replicas.map(name),
            logStartOffset: local?.logStartOffset ?? 0, highWatermark: local?.highWatermark ?? 0,
            problem: statuses.outage(of: record.group)?.reason)
        description.offsets = local?.offsets(given: status)
        if topic.settings.compacts || local?.baseEnd ?? 0 > 0 { description.cleaning = local?.cleaningStatus }
        description.isLedHere = status?.role == .leader && !isDoubtful && led?.leader == member.id
        description.isOpening = description.leader == nil && isOpening(Int(number), of: topic)
        description.isLeaderLost = led?.isLost == true
        let (silent, isAway) = (roster.silent, description.problem != nil)
        let kept = record.isMoving ? record.formerReplicas : replicas
        let copies = statuses.replicas(of: record.group)?.inSync ?? kept
        let holders = record.leaving.isEmpty ? replicas : replicas + record.leaving
        func isInSync(_ node: NodeID) -> Bool {
            node == led?.leader || copies.contains(node) && !silent.contains(node) && !(isAway && node == member.id)
        }
        description.inSync =
            record.leaving.isEmpty && holders.allSatisfy(isInSync)
            ? description.replicas : holders.filter(isInSync).map(name)
        if record.isMoving {
            description.move = PartitionDescription.Move(
                adding: replicas.filter { !kept.contains($0) }.map(name), leaving: record.leaving.map(name))
        }
        return description
    }
}
