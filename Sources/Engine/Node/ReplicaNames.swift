// Maps between a replica's title, its log folder and the stem of its files in `node/raft`. A partition's stem includes
// its group number, except for topics from older versions. If the title is too long, the stem is only the number, and
// the controller's state is needed to find the title. Blocks; never writes.
import Broker
import Cluster
import ConsumerGroups
import FileIO
import Raft
import SegmentedLog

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

    private init(title: String, stem: String, group: GroupID, partition: TopicPartition) {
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

    /// Replays the controller's files, including entries that may never have been committed.
    /// - Parameter applies: chooses the commands of the log that are replayed.
    static func controllerState(
        in directory: String, founders: [Member], fileSystem: any FileSystem,
        applies: (ControllerCommand) -> Bool = { _ in true }
    ) throws(NodeError) -> ControllerState {
        let folder = "\(directory)/node/controller"
        var snapshot = ControllerSnapshot(ControllerState(founders: founders), at: SnapshotPoint())
        guard try onDisk({ () throws(FileIOError) in try fileSystem.exists(folder) }) else { return snapshot.state }
        let segments = try onDisk { () throws(FileIOError) in try fileSystem.list(folder) }
        do throws(ControllerSnapshotError) {
            if let stored = try ControllerSnapshot.load(beside: folder, fileSystem) { snapshot = stored }
        } catch {
            if case .unreadable(let error) = error { throw .files(error) }
        }
        var state = snapshot.state
        for segment in segments.sorted() where segment.hasSuffix(".log") {
            try replay("\(folder)/\(segment)", behind: snapshot.point.index, into: &state, fileSystem, applies)
        }
        return state
    }

    private static func replay(
        _ path: String, behind index: UInt64, into state: inout ControllerState, _ fileSystem: any FileSystem,
        _ applies: (ControllerCommand) -> Bool
    ) throws(NodeError) {
        let frames: [SegmentedLog.SegmentDump.Frame]
        do throws(SegmentedLogError) {
            frames = try SegmentedLog.dump(segment: path, fileSystem: fileSystem, limit: .max).frames
        } catch {
            throw .log(error)
        }
        let file = try onDisk { () throws(FileIOError) in try fileSystem.open(path, .read) }
        for frame in frames where frame.header.kind == .command && frame.header.index > index {
            let payload = try onDisk { () throws(FileIOError) in
                try file.read(
                    count: Int(frame.header.payloadCount), at: frame.position + UInt64(FrameHeader.byteCount))
            }
            guard let command = ControllerCommand(payload[...]), applies(command) else { continue }
            _ = state.apply(command, at: frame.header.index)
        }
    }

    /// Finds a replica by its title or its stem.
    /// - Throws: ``NodeError/refused(replica:why:)`` when neither the controller's state nor a file has that name.
    static func find(
        _ name: String, in directory: String, fileSystem: any FileSystem
    ) throws(NodeError) -> ReplicaNames {
        let numbered = try numbered(in: directory, fileSystem: fileSystem)
        if let found = numbered.first(where: { $0.title == name || $0.stem == name }) { return found }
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
