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
    /// The most topics or consumer groups in one answer. The answer says whether there are more.
    static let rowsMax = 200

    /// The answer of `/console/topics`.
    struct TopicList: Encodable {
        struct Topic: Encodable {
            let name: String
            let partitions, held, leaderless: Int
            let records, bytes: UInt64?
            let cleanupPolicy: String
            /// The bytes that are left to clean; nil if the topic is not compacted.
            let dirtyBytes: UInt64?
            let details: [Partition]?
            let settings: [Setting]?
            /// 0 stands for a replica on every member.
            let replicas: UInt32
        }

        struct Setting: Encodable {
            let name, value: String
            let isDefault: Bool
        }

        struct Partition: Encodable {
            let number: UInt32
            let leader: String?
            let replicas: [String]
            let term, start, end: UInt64?
            /// Nil if the topic is not compacted.
            let cleanedOffset, dirtyBytes: UInt64?
        }

        let topics: [Topic]
        let total: Int
    }

    /// The answer of `/console/groups`.
    struct GroupList: Encodable {
        struct Group: Encodable {
            let name, state: String
            let members, partitions: Int
            /// Nil if the offsets of all its partitions are unknown.
            let lag: UInt64?
            /// Partitions whose offsets this node does not know, or hides from the caller; `lag` does not count them.
            let unseen: Int
        }

        var groups: [Group] = []
        var isComplete: Bool
    }

    /// Lists the visible topics. Needs no quorum.
    /// - Parameter detailed: the topic whose partitions and settings are listed too.
    func topics(of gate: ServiceGate, detailed: String?, where isVisible: (String) -> Bool) throws -> TopicList {
        let sizes = try gate.running.get().brokerStatistics().topics
        let all = gate.describe().topics.filter { !$0.isInternal && isVisible($0.name) }.sorted { $0.name < $1.name }
        let topics = all.prefix(Self.rowsMax).map { topic in
            let held = topic.partitions.filter(gate.holds)
            /// Nil unless every replica on this node has the figure.
            func total(_ figure: (PartitionDescription) -> UInt64?) -> UInt64? {
                let known = held.compactMap(figure)
                return held.isEmpty || known.count < held.count ? nil : known.reduce(0, &+)
            }
            return TopicList.Topic(
                name: topic.name, partitions: topic.partitions.count, held: held.count,
                leaderless: topic.partitions.count { $0.leader == nil || $0.isLeaderLost },
                records: total(Self.recordCount),
                bytes: held.isEmpty ? nil : sizes.first { $0.name == topic.name }?.logBytes,
                cleanupPolicy: topic.settings.cleanupPolicy, dirtyBytes: total { $0.cleaning?.dirtyBytes },
                details: topic.name == detailed
                    ? topic.partitions.map { details(of: $0, isHeld: gate.holds($0)) } : nil,
                settings: topic.name == detailed ? settings(of: topic) : nil, replicas: topic.replicationFactor)
        }
        return TopicList(topics: topics, total: all.count)
    }

    /// A compacted partition has fewer records than offsets.
    private static func recordCount(of partition: PartitionDescription) -> UInt64? {
        partition.offsets.map { partition.cleaning?.recordCount ?? $0.upperBound - $0.lowerBound }
    }

    private func settings(of topic: TopicDescription) -> [TopicList.Setting] {
        topic.settings.effective.map { TopicList.Setting(name: $0.name, value: $0.value, isDefault: $0.isDefault) }
    }

    private func details(of partition: PartitionDescription, isHeld: Bool) -> TopicList.Partition {
        let local = isHeld ? partition : nil
        return TopicList.Partition(
            number: partition.partition, leader: partition.isLeaderLost ? nil : partition.leader?.name,
            replicas: partition.replicas, term: local?.term, start: local?.offsets?.lowerBound,
            end: local?.offsets?.upperBound, cleanedOffset: local?.cleaning?.cleanedOffset,
            dirtyBytes: local?.cleaning?.dirtyBytes)
    }

    /// The groups whose coordinator has a replica on this node. Needs a quorum.
    func groups(of gate: ServiceGate, visibleWith grants: Grants) async throws -> GroupList {
        let (groups, wait) = (gate.handle { $0.consumerGroups }, Self.waitMillisecondsMax)
        let listing = try await groups.call(.read, within: wait) { $0.list(completion: $1) }.get()
        var layouts: [String: TopicLayout] = [:]
        var readable: [TopicPartition: Range<UInt64>] = [:]
        for topic in gate.describe().topics {
            layouts[topic.name] = TopicLayout(
                name: topic.name, id: topic.id, partitions: UInt32(topic.partitions.count))
            guard grants.allowsAnyAction(on: .topic(topic.name)) else { continue }
            for partition in topic.partitions where gate.holds(partition) {
                readable[TopicPartition(topic: topic.id, partition: partition.partition)] = partition.offsets
            }
        }
        var list = GroupList(isComplete: listing.coordinators.count == Int(listing.coordinatorCount))
        let deadline = ContinuousClock.now + .milliseconds(wait)
        for group in listing.groups where grants.allowsAnyAction(on: .group(group.name)) {
            guard list.groups.count < Self.rowsMax, ContinuousClock.now < deadline else {
                list.isComplete = false
                break
            }
            let offsets = try await groups.call(.read, within: wait) { $0.offsets(of: group.name, completion: $1) }
                .get()
            let lag = Lag(of: group, offsets: offsets, layout: { layouts[$0] }, readable: { readable[$0] })
            list.groups.append(
                GroupList.Group(
                    name: group.name, state: group.state.rawValue, members: group.members.count,
                    partitions: lag.partitions, lag: lag.records, unseen: lag.unknownPartitions))
        }
        return list
    }
}

extension ServiceGate {
    fileprivate func holds(_ partition: PartitionDescription) -> Bool {
        partition.problem == nil && partition.replicas.contains(directory.member.name)
    }
}
