// Maps between a replica's title, its log folder and the stem of its files in `node/raft`. A partition's stem includes
// its group number, except for topics from older versions. If the title is too long, the stem is only the number, and
// the controller's state is needed to find the title. Blocks; never writes.
import Broker
import Cluster
import ConsumerGroups
import FileIO
import Raft
import SegmentedLog
import Storage

/// The names of one replica on a node that is not running.
struct ReplicaNames: Hashable, Sendable {
    /// `events-3`, `keyvalue`, `controller`.
    var title: String
    /// The base name of its files in `node/raft`.
    var stem: String
    /// `group` and `partition` are known only for the partitions in the controller's state.
    private(set) var group: GroupID?
    private(set) var partition: TopicPartition?

    /// For replicas whose stem equals their title: the controller, the key-value group and partitions of old topics.
    init(_ title: String) {
        self.title = title
        stem = title
    }

    /// The log's folder, relative to the data folder.
    var folder: String {
        switch title {
        case "controller": "node/controller"
        case "keyvalue": "node/keyvalue/log"
        default: isCoordinator ? "\(title)/log" : title
        }
    }

    /// It coordinates consumer groups: its log is beside its store.
    var isCoordinator: Bool { title.hasPrefix(TopicRecord.consumerGroups + "-") }

    var isController: Bool { title == "controller" }
    var hasStore: Bool { title == "keyvalue" || isCoordinator }
    /// Its log is its data.
    var holdsRecords: Bool { !isController && !hasStore }

    var logOptions: SegmentedLog.Options {
        var options = SegmentedLog.Options()
        options.naming = holdsRecords ? .offset : .index
        if isController { options.segmentBytes = ControllerSnapshots.segmentBytesMax }
        return options
    }

    init(title: String, stem: String, group: GroupID, partition: TopicPartition? = nil) {
        self.init(title)
        self.stem = stem
        self.group = group
        self.partition = partition
    }

    /// The partitions whose stems contain a group number.
    /// - Returns: fewer than there are when the controller's log can't be read to its end.
    static func numbered(in directory: String, fileSystem: any FileSystem) throws(NodeError) -> [ReplicaNames] {
        try all(in: directory, fileSystem: fileSystem).filter { $0.stem != $0.title }
    }

    /// The partitions of all topics, whether this node has them or not.
    /// - Returns: fewer than there are when the controller's state is damaged, or its log can't be read to its end.
    static func all(in directory: String, fileSystem: any FileSystem) throws(NodeError) -> [ReplicaNames] {
        // Group numbers don't depend on the membership, so the founders are not needed.
        try controllerState(in: directory, founders: [], fileSystem: fileSystem).records.flatMap { topic in
            topic.partitions.enumerated().map { number, partition in
                let title = "\(topic.name)-\(number)"
                let stem = HeldPartition.stem(
                    of: title, group: partition.group, isNumbered: topic.hasNumberedFiles)
                return ReplicaNames(
                    title: title, stem: stem, group: partition.group,
                    partition: TopicPartition(topic: topic.id, partition: UInt32(number)))
            }
        }
    }

    /// Replays what a repair would keep of the controller, including entries that may never have been committed.
    /// - Returns: the state before any command, if the controller has lost its state.
    static func controllerState(
        in directory: String, founders: [Member], fileSystem: any FileSystem
    ) throws(NodeError) -> ControllerState {
        try GroupRepair.repairing {
            let remains = try ReplicaRemains(of: ReplicaNames("controller"), in: directory, fileSystem: fileSystem)
            return try remains.bestPlan()?.controllerState(founders: founders)
                ?? ControllerState(founders: founders)
        }
    }

    /// Finds a replica by its title or its stem.
    /// - Throws: ``NodeError/refused(replica:why:)`` when neither the controller's state nor a file has that name.
    static func find(
        _ name: String, in directory: String, fileSystem: any FileSystem
    ) throws(NodeError) -> ReplicaNames {
        if ["keyvalue", "controller"].contains(name) { return ReplicaNames(name) }
        let partitions = try all(in: directory, fileSystem: fileSystem)
        if let found = partitions.first(where: { $0.title == name || $0.stem == name }) { return found }
        let names = ReplicaNames(name)
        let isHere = try onDisk { () throws(FileIOError) in
            for path in ["\(directory)/\(names.folder)", "\(directory)/node/raft/\(name).state"]
            where try fileSystem.exists(path) {
                return true
            }
            return false
        }
        guard isHere, !name.contains("/"), !name.isEmpty else {
            throw .refused(
                replica: "\"\(name)\"",
                why: "\(directory) holds no such replica; name it as the node does: controller, keyvalue, or a "
                    + "topic with "
                    + "the partition's number, as events-0")
        }
        return names
    }
}

extension ReplicaRemains.Plan {
    /// The controller's state at the plan's end.
    func controllerState(founders: [Member]) throws -> ControllerState {
        var result = state?.snapshot?.state ?? ControllerState(founders: founders)
        try result.replay(log.readable, after: start.index, through: end.index) { _ in true }
        return result
    }
}

extension ControllerState {
    /// Applies those readable commands in a range of the controller's log that `applies` chooses.
    mutating func replay(
        _ log: ReadableLog, after index: UInt64, through last: UInt64, applies: (ControllerCommand) -> Bool
    ) throws {
        try log.forEachEntry(after: index, through: last) { frame in
            guard frame.header(0).kind == .command, let command = ControllerCommand(frame.payload(0)) else { return }
            if applies(command) { _ = apply(command, at: frame.lastIndex) }
        }
    }
}
