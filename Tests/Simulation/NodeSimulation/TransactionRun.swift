// A simulated cluster with transactional producers and their readers. Calls go where a client would send them, and are
// repeated as a client would repeat them.
import Base
import Broker
import Cluster
import ConsumerGroups
import FileIO
import GroupService
import Raft
import Records
import SegmentedLog
import SimulatedIO
import StrataNode
import Synchronization
import Testing

final class TransactionRun {
    static let left = NamedPartition(topic: "events", partition: 0)
    static let right = NamedPartition(topic: "events", partition: 1)
    /// A compacted partition, which is cleaned as soon as it has new records.
    static let table = NamedPartition(topic: "table", partition: 0)
    static let group = "readers"
    static let millisecond: UInt64 = 1_000_000
    static let second: UInt64 = 1_000_000_000

    private(set) var cluster: SimulatedCluster
    let oracle = TransactionOracle()
    private(set) var partitions: [NamedPartition] = []
    /// How often a call goes to any node that believes that it leads, also one that is cut off or frozen.
    var strayProbability = 0.0
    /// Whether the clients send no more calls.
    var isAbandoned: Bool = false
    private var plainSequences: [NamedPartition: Int32] = [:]
    var nodes: [SimulatedNode] { cluster.nodes }
    var world: SimulatedWorld { cluster.world }

    init(on cluster: SimulatedCluster) { self.cluster = cluster }

    /// - Parameter speed: how many times faster than Raft's clock logs are maintained. Partitions then also ask sooner
    ///   about their open transactions.
    init(seed: UInt64, size: Int = 3, speed: UInt64 = 1, limits: LogCleaner.Limits = CompactionRun.tiny) throws {
        cluster = try SimulatedCluster(
            seed: seed, size: size, snapshots: .small, cleaningLimits: limits)
        cluster.maintenanceSpeed = speed
        cluster.skippedMilliseconds = 1_700_000_000_000
        try createTopics()
        try createCoordinators()
    }

    /// - Parameter replicas: of each partition; 0 for the usual number.
    func createTopics(replicas: UInt32 = 0) throws {
        try createTopic(Self.left.topic, partitions: 2, replicas: replicas)
        try createTopic(
            Self.table.topic, replicas: replicas,
            ["cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "1"])
    }

    /// The first request for a group creates the coordinators.
    func createCoordinators() throws {
        let offset = NamedOffset(topic: Self.left.topic, partition: 0, offset: 0)
        try cluster.ask { $0.consumerGroups.setOffsets([offset], of: Self.group, completion: $1) }
    }

    func createTopic(
        _ name: String, partitions count: UInt32 = 1, replicas: UInt32 = 0, _ settings: [String: String] = [:]
    ) throws {
        let topic = NewTopic(
            name: name, partitions: count, replicationFactor: replicas, settings: try CompactionRun.changes(settings))
        try cluster.ask { $0.broker.createTopic(topic, ifNotExists: true, completion: $1) }
        let new = (0..<count).map { NamedPartition(topic: name, partition: $0) }
        partitions += new
        for partition in new { _ = try leader(of: partition) }
    }

    func deleteTopic(_ name: String) throws {
        try cluster.ask { $0.broker.deleteTopic(name, completion: $1) }
        try wait("the deletion") { nodes.allSatisfy { $0.node?.topics.record(name) == nil } }
        partitions.removeAll { $0.topic == name }
        plainSequences = plainSequences.filter { $0.key.topic != name }
        oracle.forget(topic: name)
    }

    /// Goes on with a new cluster of one node, which is restored from a backup.
    func restore(_ backup: SimulatedBackup, seed: UInt64) throws {
        for node in nodes { node.crash() }
        let date = cluster.date
        cluster = try SimulatedCluster(
            seed: seed, size: 1, snapshots: cluster.snapshots, cleaningLimits: cluster.cleaningLimits)
        cluster.skippedMilliseconds = date
        nodes[0].crash()
        try backup.restore(on: nodes[0])
        try nodes[0].start()
    }

    // MARK: Replicas

    /// The partition of the internal topic that holds a group or a transactional id.
    func coordinator(of name: String) -> NamedPartition {
        NamedPartition(topic: TopicRecord.consumerGroups, partition: UInt32(Coordinator.number(for: name, among: 16)))
    }

    func group(of partition: NamedPartition, on node: SimulatedNode) -> GroupID? {
        node.node?.topics.record(partition.topic)?.group(of: partition.partition)
    }

    func status(of partition: NamedPartition, on node: SimulatedNode) -> GroupStatus? {
        group(of: partition, on: node).flatMap { node.node?.statuses.status(of: $0) }
    }

    func replica(of partition: NamedPartition, on node: SimulatedNode) -> Partition? {
        group(of: partition, on: node).flatMap { node.node?.topics.partition($0) }
    }

    /// The first offset of a replica's log, which rises when the log is trimmed.
    func logStart(of partition: NamedPartition, on node: SimulatedNode) -> UInt64 {
        group(of: partition, on: node).flatMap { node.node?.host.log(of: $0)?.firstOffset } ?? 0
    }

    /// The running nodes that should have a replica.
    func holders(of partition: NamedPartition) -> [SimulatedNode] {
        nodes.filter {
            $0.node?.topics.record(partition.topic)?.isHeld(partition.partition, by: $0.member.id) ?? $0.isUp
        }
    }

    func findLeader(of partition: NamedPartition, mayStray: Bool = false) -> SimulatedNode? {
        let leaders = nodes.filter { status(of: partition, on: $0)?.role == .leader }
        if mayStray { return leaders.randomElement(using: &world.random) }
        return leaders.filter { !cluster.isolated.contains($0.member.id) && $0.pausedUntil <= world.now }
            .max { status(of: partition, on: $0)?.term ?? 0 < status(of: partition, on: $1)?.term ?? 0 }
    }

    /// Waits for a leader that is neither cut off nor frozen.
    func leader(of partition: NamedPartition) throws -> SimulatedNode {
        try wait("a leader of \(partition.name)") { findLeader(of: partition) != nil }
        return try #require(findLeader(of: partition))
    }

    func make(_ node: SimulatedNode, lead partitions: NamedPartition...) throws {
        for partition in partitions {
            try wait("\(node.member.name) to lead \(partition.name)") {
                let leader = try leader(of: partition)
                guard leader !== node, let group = group(of: partition, on: leader) else { return true }
                leader.post(.run { [id = node.member.id] in _ = $0.requestTransfer(of: group, to: id) }, lane: .control)
                return false
            }
        }
    }

    /// Moves a partition, and waits until only these nodes have it.
    func place(_ partition: NamedPartition, on holders: [SimulatedNode]) throws {
        let names = holders.map(\.member.name)
        try cluster.ask {
            $0.broker.place(
                topic: partition.topic, partition: partition.partition, on: names, isDryRun: false, completion: $1)
        }
        try wait("the move of \(partition.name)") {
            nodes.allSatisfy { (status(of: partition, on: $0) != nil) == names.contains($0.member.name) }
        }
    }

    func cutPower(of victims: [SimulatedNode]) throws {
        for node in victims { node.crash() }
        for node in victims { try node.start() }
    }

    func wait(
        _ what: String, seconds: Int = 30, at place: SourceLocation = #_sourceLocation, until isDone: () throws -> Bool
    ) throws {
        let end = world.now + UInt64(seconds) * Self.second
        while try !isDone() {
            try #require(
                world.now < end, "waited in vain for \(what): \(nodes.compactMap(\.refusal)) \(oracle.problems)",
                sourceLocation: place)
            world.run(for: 25 * Self.millisecond)
        }
    }

    // MARK: Calls

    private final class Mailbox<Value: Sendable>: Sendable {
        let answer = Mutex<Result<Value, RequestError>?>(nil)
    }

    /// The node to which a client would send a call now.
    func node<Value>(for call: SimulatedCall<Value>) -> SimulatedNode? {
        let mayStray = world.random.chance(strayProbability)
        return switch call.target {
        case .leader(let partition): findLeader(of: partition, mayStray: mayStray)
        case .coordinator(let name): findLeader(of: coordinator(of: name), mayStray: mayStray)
        case .anyReplica(let partition):
            holders(of: partition).filter { mayStray || $0.pausedUntil <= world.now }.randomElement(
                using: &world.random)
        }
    }

    /// Sends a call until it succeeds or is refused for good, while the world runs.
    func start<Value>(
        _ call: SimulatedCall<Value>, until end: UInt64 = .max, then: @escaping (Result<Value, RequestError>) -> Void
    ) {
        guard !isAbandoned else { return }
        func finish(_ answer: Result<Value, RequestError>) {
            if case .success(let value) = answer { call.succeeded(value) }
            guard answer.isRetriable, world.now < end else { return then(answer) }
            world.after(20 * Self.millisecond) { [unowned self] in start(call, until: end, then: then) }
        }
        guard let target = node(for: call), let node = target.node else {
            return finish(.failure(.notLeader(leader: nil)))
        }
        let (mailbox, epoch, sent) = (Mailbox<Value>(), target.epoch, world.now)
        call.send(node) { answer in mailbox.answer.withLock { $0 = answer } }
        func poll() {
            if let answer = mailbox.answer.withLock({ $0 }) { return finish(answer) }
            let waited = world.now - sent
            guard target.epoch == epoch, waited < 3 * Self.second else {
                return finish(.failure(.unknown("no answer")))
            }
            world.after(Self.millisecond / 2 + waited / 16, poll)
        }
        world.after(Self.millisecond / 4, poll)
    }

    /// Runs the world until a call has its last answer.
    func answer<Value>(to call: SimulatedCall<Value>) throws -> Result<Value, RequestError> {
        var answer: Result<Value, RequestError>?
        start(call, until: world.now + 20 * Self.second) { answer = $0 }
        world.run(for: 30 * Self.second) { answer != nil }
        return try #require(answer)
    }

    @discardableResult
    func perform<Value>(_ call: SimulatedCall<Value>, at place: SourceLocation = #_sourceLocation) throws -> Value {
        let answer = try answer(to: call)
        if case .failure(let error) = answer { Issue.record("a call failed: \(error)", sourceLocation: place) }
        return try answer.get()
    }

    /// Sends a call once. Its answer never reaches the client.
    func lose<Value>(_ call: SimulatedCall<Value>, at target: SimulatedNode? = nil) {
        if let node = (target ?? node(for: call))?.node { call.send(node) { _ in } }
    }

    // MARK: Writing

    func producer(_ id: String = "writer", timeoutMs: Int32 = 600_000) throws -> SimulatedTransactor {
        let producer = SimulatedTransactor(id, timeoutMs: timeoutMs, in: self)
        try perform(producer.initialize())
        return producer
    }

    /// Adds the partitions to the producer's transaction, and writes one batch to each.
    func write(
        _ keys: [String], to partitions: NamedPartition..., by producer: SimulatedTransactor, bytes: Int? = 100,
        at place: SourceLocation = #_sourceLocation
    ) throws {
        try perform(producer.add(partitions), at: place)
        for partition in partitions { try perform(producer.write(keys, to: partition, bytes: bytes), at: place) }
    }

    /// Writes one batch outside any transaction.
    func write(_ keys: [String], to partition: NamedPartition, bytes: Int = 100) throws {
        let transaction = oracle.begin(by: "plain")
        transaction.mayCommit = true
        let producer = RecordBatch.Producer(id: 1 << 40, epoch: 0, baseSequence: plainSequences[partition] ?? 0)
        try perform(batch(keys, to: partition, bytes: bytes, by: producer, in: transaction, isTransactional: false))
        plainSequences[partition] = producer.baseSequence + Int32(keys.count)
        transaction.isCommitted = true
    }

    /// Adds the group to the producer's transaction, and gives it an offset of ``left``.
    func commit(offset: UInt64, by producer: SimulatedTransactor, group: String = group) throws {
        try perform(producer.add([], groups: [group]))
        try perform(producer.commit(offset: offset, of: Self.left, group: group))
    }

    /// Deletes the records before an offset, and waits until the running replicas have removed files of their logs.
    func trim(_ partition: NamedPartition, before offset: UInt64) throws {
        let call = SimulatedCall<UInt64>(target: .leader(partition)) {
            $0.broker.deleteRecords(
                topic: partition.topic, partition: partition.partition, before: offset, completion: $1)
        }
        try #require(try perform(call) == offset)
        try wait("trimmed logs") { holders(of: partition).allSatisfy { logStart(of: partition, on: $0) > 0 } }
    }

    /// Waits until all running replicas of ``table`` have cleaned the records before its stable offset.
    func awaitCleaning(at place: SourceLocation = #_sourceLocation) throws {
        let end = try offsets(of: Self.table).stableOffset
        try wait("a round to \(end)", at: place) { holders(of: Self.table).allSatisfy { cleanedEnd(on: $0) >= end } }
    }

    func cleanedEnd(on node: SimulatedNode) -> UInt64 {
        (try? replica(of: Self.table, on: node)?.cleanedHash(through: 0, unless: { false })?.round.end) ?? 0
    }

    // MARK: Reading

    func offsets(of partition: NamedPartition) throws -> PartitionOffsets {
        try perform(
            SimulatedCall(target: .leader(partition)) {
                $0.broker.offsets(topic: partition.topic, partition: partition.partition, completion: $1)
            })
    }

    static func offsets(ofGroup group: String) -> SimulatedCall<StableOffsets> {
        SimulatedCall(target: .coordinator(group)) { $0.consumerGroups.stableOffsets(of: group, completion: $1) }
    }

    /// The group's offset of ``left``; nil while a transaction holds a newer one.
    func stableOffset(ofGroup group: String = group) throws -> UInt64? {
        let found = try perform(Self.offsets(ofGroup: group))
        return found.unstable.isEmpty ? found.offsets.first?.value.offset ?? 0 : nil
    }

    func state(of id: String) throws -> TransactionState {
        let call = SimulatedCall<TransactionDescription>(target: .coordinator(id)) {
            $0.consumerGroups.describeTransaction(id, completion: $1)
        }
        return try perform(call).state
    }

    /// Reads on to the stable offset.
    func advance(_ reader: CommittedReader, maxBytes: Int = 4_000) throws {
        let end = try offsets(of: reader.partition).stableOffset
        var idleCount = 0
        while reader.position < end {
            let before = reader.position
            try perform(reader.fetch(maxBytes: maxBytes))
            guard reader.position == before else { continue }
            // A follower may lag.
            idleCount += 1
            try #require(idleCount < 50, "a reader of \(reader.partition.name) is stuck at \(before) of \(end)")
            world.run(for: 20 * Self.millisecond)
        }
    }

    /// Reads a partition from its start in both ways, and returns the keys.
    @discardableResult func keys(
        of partition: NamedPartition, maxBytes: Int = 4_000, at place: SourceLocation = #_sourceLocation
    ) throws -> [String] {
        let readers = try read(partition, maxBytes: maxBytes)
        try #require(oracle.problems == [], sourceLocation: place)
        #expect(readers[0].records == readers[1].records, "the two kinds of readers differ", sourceLocation: place)
        return readers[0].records.map(\.key)
    }

    func read(_ partition: NamedPartition, maxBytes: Int = 4_000) throws -> [CommittedReader] {
        let start = try offsets(of: partition).logStartOffset
        let readers = [.own, .kafka].map { CommittedReader($0, of: partition, from: start, oracle: oracle) }
        for reader in readers { try advance(reader, maxBytes: maxBytes) }
        return readers
    }

    // MARK: Judging

    /// What is still open at the partitions, the group and the coordinators.
    func openParts() throws -> [String] {
        var open = try partitions.filter { partition in
            let offsets = try offsets(of: partition)
            return offsets.stableOffset < offsets.highWatermark
        }.map(\.name)
        if try stableOffset() == nil { open.append(Self.group) }
        return open
            + nodes.filter { $0.node?.consumerGroups.transactionStatistics.openCount ?? 0 > 0 }.map(\.member.name)
    }

    /// Gives the oracle all that these readers have got. They must be at the ends of their partitions.
    func judge(_ readers: [CommittedReader]) {
        for reader in readers {
            oracle.finish(
                reader.records, of: reader.partition, from: reader.start, isCompacted: reader.partition == Self.table)
        }
    }

    /// Waits until nothing is open. Then every replica leads in turn and is read, and all lose their power and are read
    /// again. The oracle judges these reads, and those of `readers`, which read on to the end.
    func check(_ readers: [CommittedReader] = [], at place: SourceLocation = #_sourceLocation) throws {
        let end = world.now + 30 * Self.second
        while case let open = try openParts(), !open.isEmpty {
            try #require(world.now < end, "hanging transaction: \(open) \(oracle.problems)", sourceLocation: place)
            world.run(for: Self.second / 4)
        }
        for reader in readers { try advance(reader) }
        var readers = readers
        let used = try partitions.filter { try offsets(of: $0).highWatermark > 0 }
        for partition in used {
            for node in holders(of: partition) {
                try make(node, lead: partition)
                readers += try read(partition)
            }
        }
        let committed = try stableOffset()
        try cutPower(of: nodes.filter(\.isUp))
        for partition in used { readers += try read(partition) }
        judge(readers)
        try #require(oracle.problems == [], sourceLocation: place)
        #expect(try stableOffset() == committed, sourceLocation: place)
        #expect(try openParts() == [], sourceLocation: place)
        // A start may find a flipped digit in a log's `owner`. That replica is closed until a peer grants its rebuild.
        try wait("all replicas to open", seconds: 10, at: place) { nodes.allSatisfy { $0.refusal == nil } }
    }
}

extension Result where Failure == RequestError {
    /// Why a coordinator has refused the request; nil for any other answer.
    var refusal: TransactionRefusal.Reason? { invalidity?.transactionRefusal }

    fileprivate var isRetriable: Bool {
        if case .failure = self { invalidity == nil || refusal == .concurrent } else { false }
    }
}
