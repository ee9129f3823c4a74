// The console's lists of topics and consumer groups. Offsets and sizes come from the replicas on this node. A figure
// that the node does not know is left out or marked; it must never be shown as zero.
import AccessControl
import Broker
import Cluster
import ConsumerGroups
import FrontEndKit
import GroupService
import PeerNetworking
import ServerRuntime
import StrataNode

extension Console {
    /// Topics or consumer groups in one answer.
    static let rowsMax = 200

    /// The answer of `/console/topics`.
    struct TopicList: Encodable {
        struct Topic: Encodable {
            let name: String
            let partitions, held, leaderless: Int
            let records, bytes: UInt64?
            let details: [Partition]?
        }

        struct Partition: Encodable {
            let number: UInt32
            let leader: String?
            let replicas: [String]
            let term, start, end: UInt64?
        }

        let topics: [Topic]
        let total: Int
    }

    /// The answer of `/console/groups`.
    struct GroupList: Encodable {
        struct Group: Encodable {
            let name, state: String
            let members, partitions: Int
            var lag: UInt64 = 0
            /// Partitions without a replica on this node, or hidden from the caller; `lag` does not count them.
            var unseen = 0
        }

        var groups: [Group] = []
        var isComplete: Bool
    }

    private func isHeld(_ partition: PartitionDescription) -> Bool {
        partition.problem == nil && partition.replicas.contains(gate.directory.member.name)
    }

    /// Needs no quorum.
    /// - Parameter detailed: the topic whose partitions are listed too.
    func topics(detailed: String?, where isVisible: (String) -> Bool) throws -> TopicList {
        guard let sizes = gate.current?.brokerStatistics().topics else { throw gate.notYet }
        let all = gate.describe().topics.filter { !$0.isInternal && isVisible($0.name) }.sorted { $0.name < $1.name }
        let topics = all.prefix(Self.rowsMax).map { topic in
            let held = topic.partitions.filter(isHeld)
            var records: UInt64 = 0
            for one in held { records &+= one.highWatermark - min(one.logStartOffset, one.highWatermark) }
            return TopicList.Topic(
                name: topic.name, partitions: topic.partitions.count, held: held.count,
                leaderless: topic.partitions.count { $0.leader == nil }, records: held.isEmpty ? nil : records,
                bytes: sizes.first { $0.name == topic.name }?.logBytes,
                details: topic.name == detailed ? topic.partitions.map(details) : nil)
        }
        return TopicList(topics: topics, total: all.count)
    }

    private func details(of partition: PartitionDescription) -> TopicList.Partition {
        let local = isHeld(partition) ? partition : nil
        return TopicList.Partition(
            number: partition.partition, leader: partition.leader?.name, replicas: partition.replicas,
            term: local?.term, start: local?.logStartOffset, end: local?.highWatermark)
    }

    /// The groups whose coordinator has a replica on this node. Needs a quorum.
    func groups(visibleWith grants: Grants) async throws -> GroupList {
        let (pending, wait) = (PendingRequests.shared, Self.waitMillisecondsMax)
        let listing = try await pending.run(.read, within: wait) { gate.list(completion: $0) }.get()
        var ends: [TopicPartition: UInt64] = [:]
        for topic in gate.describe().topics where grants.allowsAnyAction(on: .topic(topic.name)) {
            for partition in topic.partitions where isHeld(partition) {
                ends[TopicPartition(topic: topic.id, partition: partition.partition)] = partition.highWatermark
            }
        }
        var list = GroupList(isComplete: listing.coordinators.count == Int(listing.coordinatorCount))
        let deadline = ContinuousClock.now + .milliseconds(wait)
        for group in listing.groups where grants.allowsAnyAction(on: .group(group.name)) {
            guard list.groups.count < Self.rowsMax, ContinuousClock.now < deadline else {
                list.isComplete = false
                break
            }
            let offsets = try await pending.run(.read, within: wait) { gate.offsets(of: group.name, completion: $0) }
                .get()
            var row = GroupList.Group(
                name: group.name, state: group.state.rawValue, members: group.members.count, partitions: offsets.count)
            for offset in offsets.map(\.value) {
                if let end = ends[offset.partition] {
                    row.lag &+= end - min(end, offset.offset)
                } else {
                    row.unseen += 1
                }
            }
            list.groups.append(row)
        }
        return list
    }
}
