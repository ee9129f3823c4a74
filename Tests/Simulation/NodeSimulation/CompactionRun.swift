// A simulated cluster with one compacted partition, its producer and its readers. Every write is repeated until it is
// acknowledged, so the oracle knows the whole log. Every read goes through the oracle.
import Base
import Broker
import Cluster
import FileIO
import Raft
import Records
import SegmentedLog
import SimulatedIO
import StrataNode
import Testing

final class CompactionRun {
    static let topic = "table"
    static let folder = "data/table-0"
    /// Bounds under which a few dozen records take several passes, steps and files.
    static let tiny = LogCleaner.Limits(keysMax: 12, stepBytes: 1_500, fileBytes: 1_200)
    /// Records age and logs are maintained this many times faster than Raft's clock runs, which shortens the runs.
    private static let speed: UInt64 = 20

    private(set) var cluster: SimulatedCluster
    var oracle = CompactionOracle()
    var producer = RecordBatch.Producer(id: 1, epoch: 0, baseSequence: 0)
    private var valueCount = 0
    var nodes: [SimulatedNode] { cluster.nodes }

    /// - Parameter settings: added to those of a topic that is cleaned as soon as it has new records.
    init(
        seed: UInt64, size: Int = 3, limits: LogCleaner.Limits = tiny, _ settings: [String: String] = [:]
    ) throws {
        cluster = try Self.cluster(seed: seed, size: size, limits: limits, date: 1_700_000_000_000)
        try createTopic(settings)
    }

    private static func cluster(
        seed: UInt64, size: Int, limits: LogCleaner.Limits, date: Int64
    ) throws -> SimulatedCluster {
        let cluster = try SimulatedCluster(
            seed: seed, size: size, snapshots: .small, cleaningLimits: limits)
        cluster.maintenanceSpeed = speed
        cluster.skippedMilliseconds = date - cluster.date
        return cluster
    }

    /// Goes on with a new cluster of one node, which is restored from a backup.
    func restore(_ backup: SimulatedBackup, seed: UInt64) throws {
        for node in nodes { node.crash() }
        cluster = try Self.cluster(seed: seed, size: 1, limits: cluster.cleaningLimits, date: cluster.date)
        nodes[0].crash()
        try backup.restore(on: nodes[0])
        try nodes[0].start()
    }

    // MARK: The topic

    static func changes(_ settings: [String: String]) throws -> [TopicSettings.Change] {
        try settings.sorted { $0.key < $1.key }.map { try TopicSettings.Change(name: $0.key, value: $0.value) }
    }

    func createTopic(_ settings: [String: String] = [:]) throws {
        let eager = [
            "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "1",
            "delete.retention.ms": "\(CompactionOracle.retention)",
        ]
        let topic = NewTopic(
            name: Self.topic, partitions: 1, settings: try Self.changes(eager.merging(settings) { $1 }))
        try cluster.ask { $0.broker.createTopic(topic, ifNotExists: true, completion: $1) }
        (oracle, producer.baseSequence) = (CompactionOracle(), 0)
        _ = try leader()
    }

    func change(_ settings: [String: String]) throws {
        let changes = try Self.changes(settings)
        try cluster.ask { $0.broker.changeTopic(Self.topic, replicationFactor: 0, settings: changes, completion: $1) }
        cluster.world.run(for: 200_000_000)
    }

    func deleteRecords(before offset: UInt64) throws {
        oracle.start = try atLeader {
            $0.deleteRecords(topic: Self.topic, partition: 0, before: offset, completion: $1)
        }.get()
    }

    // MARK: Replicas

    func partition(on node: SimulatedNode) -> Partition? {
        node.node?.topics.record(Self.topic)?.group(of: 0).flatMap { node.node?.topics.partition($0) }
    }

    /// The first offset of a replica's log, which rises when the log is trimmed behind the base.
    func logStart(on node: SimulatedNode) -> UInt64 {
        partition(on: node).flatMap { node.node?.host.log(of: $0.group)?.firstOffset } ?? 0
    }

    /// The round that a replica has finished; nil before the first, and in the middle of one.
    func round(on node: SimulatedNode) -> CleaningRound.Goal? {
        try? partition(on: node)?.cleanedHash(through: 0, unless: { false })?.round
    }

    func baseFiles(on node: SimulatedNode) throws -> [String] {
        try node.fileSystem.list(Self.folder).filter { $0.hasPrefix("base-") }
    }

    /// The running nodes that should have a replica.
    var holders: [SimulatedNode] {
        nodes.filter { $0.node?.topics.record(Self.topic)?.partitions[0].replicas.contains($0.member.id) ?? $0.isUp }
    }

    func term(of node: SimulatedNode) -> UInt64? {
        node.node?.broker.leadership(topic: Self.topic, partition: 0)?.term
    }

    /// Waits for a leader that is not cut off.
    func leader() throws -> SimulatedNode {
        func find() -> SimulatedNode? {
            nodes.filter { term(of: $0) != nil && !cluster.isolated.contains($0.member.id) }
                .max { term(of: $0) ?? 0 < term(of: $1) ?? 0 }
        }
        try wait("a leader") { find() != nil }
        return try #require(find())
    }

    func follower() throws -> SimulatedNode {
        let leader = try leader()
        return try #require(holders.first { $0 !== leader })
    }

    func makeLeader(_ node: SimulatedNode) throws {
        try wait("\(node.member.name) to lead") {
            let leader = try leader()
            guard leader !== node, let group = partition(on: leader)?.group else { return true }
            leader.post(.run { [id = node.member.id] in _ = $0.requestTransfer(of: group, to: id) }, lane: .control)
            return false
        }
    }

    func cutPower(of victims: [SimulatedNode]) throws {
        for node in victims { node.crash() }
        for node in victims { try node.start() }
    }

    // MARK: Time

    /// Runs the world for some seconds of the records' time.
    func pass(seconds: UInt64) { cluster.world.run(for: seconds * 1_000_000_000 / Self.speed) }

    /// Sets the records' time ahead, and runs the world until all nodes have checked their partitions twice.
    func skip(_ milliseconds: Int64) {
        cluster.skippedMilliseconds += milliseconds
        pass(seconds: 14)
    }

    func wait(_ what: String, at place: SourceLocation = #_sourceLocation, until isDone: () throws -> Bool) throws {
        for _ in 0..<600 {
            if try isDone() { return }
            cluster.world.run(for: 50_000_000)
        }
        let states = nodes.map { node in
            let reports = [.cleaningFailed, .snapshotFailed, .trimFailed].compactMap { node.reports.texts(of: $0).last }
            let offsets = partition(on: node).map { "\($0.logStartOffset)..<\($0.highWatermark)" }
            return "\(offsets ?? "closed"), log from \(logStart(on: node)), \(round(on: node).map { "\($0)" } ?? "-") "
                + "\(node.refusal ?? "") \(reports)"
        }
        try #require(Bool(false), "waited in vain for \(what): \(states)", sourceLocation: place)
    }

    // MARK: Writing

    /// Repeats a request at the leader until it succeeds or is refused for good.
    func atLeader<Value: Sendable>(
        _ request: (ReplicatedBroker, @escaping SimulatedCluster.Completion<Value>) -> Void
    ) throws -> Result<Value, RequestError> {
        var answer: Result<Value, RequestError> = .failure(.notLeader(leader: nil))
        for _ in 0..<200 {
            let broker = try #require(try leader().node).broker
            answer = try cluster.answer { request(broker, $0) }
            switch answer {
            case .success, .failure(.invalid), .failure(.storage): return answer
            case .failure: cluster.world.run(for: 50_000_000)
            }
        }
        return answer
    }

    /// A record with a value that no other has.
    func update(_ key: String?, bytes: Int = 100) -> KeyedRecord {
        valueCount += 1
        return KeyedRecord(key: key, value: "\(valueCount)" + String(repeating: ".", count: bytes), time: cluster.date)
    }

    func tombstone(_ key: String) -> KeyedRecord { KeyedRecord(key: key, time: cluster.date) }

    static func batch(
        _ records: [KeyedRecord], by producer: RecordBatch.Producer = RecordBatch.Producer(), codec: RecordCodec = .none
    ) -> [UInt8] {
        var batch = RecordBatch()
        for record in records {
            batch.append(
                key: record.key.map { Array($0.utf8) }, value: record.value.map { Array($0.utf8) },
                timestamp: record.time)
        }
        return batch.encoded(producer: producer, codec: codec)
    }

    /// Sends a batch that the oracle does not learn of, and returns its offset.
    func send(_ batch: [UInt8]) throws -> Result<UInt64, RequestError> {
        try atLeader { $0.produce(topic: Self.topic, partition: 0, batch: batch, acks: .quorum, completion: $1) }
            .map(\.baseOffset)
    }

    /// Stores one batch.
    func write(_ records: [KeyedRecord], codec: RecordCodec = .none) throws {
        oracle.acknowledge(records, at: try send(Self.batch(records, by: producer, codec: codec)).get())
        producer.baseSequence += Int32(records.count)
    }

    /// Stores batches of up to six records with random keys, of which one in six is a tombstone.
    func churn(batches: Int, keys: Int = 30) throws {
        for _ in 0..<batches {
            let records = (0..<Int.random(in: 1...6, using: &cluster.world.random)).map { _ in
                let key = "k\(Int.random(in: 0..<keys, using: &cluster.world.random))"
                return cluster.world.random.chance(1.0 / 6) ? tombstone(key) : update(key)
            }
            try write(records)
        }
    }

    // MARK: Cleaning

    func holdCleaners(_ isHeld: Bool = true) { for node in nodes { node.holdsCleaner = isHeld } }

    /// Commits a round that the leader has not planned.
    func proposeRound(end: UInt64, tombstonesEnd: UInt64 = 0) throws {
        let leader = try leader()
        let (group, inbox) = (try #require(partition(on: leader)).group, try #require(leader.node).host.inbox)
        CleaningRound(.init(end: end, tombstonesEnd: tombstonesEnd), time: cluster.date)
            .propose(to: group, through: inbox)
        pass(seconds: 5)
    }

    /// Waits until all running replicas have cleaned the records before `end`; by default all.
    func awaitCleaning(
        before end: UInt64? = nil, tombstonesEnd: UInt64 = 0, at place: SourceLocation = #_sourceLocation
    ) throws {
        let end = end ?? oracle.end
        try wait("a round to \(end), \(tombstonesEnd)", at: place) {
            !holders.isEmpty
                && holders.allSatisfy { node in
                    round(on: node).map { $0.end >= end && $0.tombstonesEnd >= tombstonesEnd } ?? false
                }
        }
    }

    /// Cleans all records, and lets the time pass after which all tombstones but a last record must go.
    func outliveTombstones(at place: SourceLocation = #_sourceLocation) throws {
        try awaitCleaning(at: place)
        skip(2 * CompactionOracle.retention)
        let last = oracle.records(cleanedBefore: oracle.end, tombstonesEnd: 0)
            .last { $0.key != nil && $0.value == nil && $0.offset + 1 < oracle.end }
        try awaitCleaning(tombstonesEnd: last.map { $0.offset + 1 } ?? 0, at: place)
    }

    // MARK: Reading

    func reader(takesHoles: Bool = false) -> CompactionOracle.Reader {
        CompactionOracle.Reader(position: oracle.start, time: cluster.date, takesHoles: takesHoles)
    }

    /// Fetches once from the leader.
    func advance(_ reader: inout CompactionOracle.Reader, maxBytes: Int) throws {
        let (offset, takesHoles) = (reader.position, reader.takesHoles)
        let found: FetchedBatches = try atLeader { broker, done in
            guard takesHoles else {
                return broker.fetch(
                    topic: Self.topic, partition: 0, offset: offset, maxBytes: maxBytes, waitMilliseconds: 0,
                    completion: done)
            }
            let position = FetchPosition(topic: Self.topic, partition: 0, offset: offset, maxBytes: maxBytes)
            broker.fetch([position], maxBytes: maxBytes, isolation: .uncommitted) { done($0.parts[0].batches) }
        }.get()
        // A Kafka client learns its next offset from the batches alone.
        let (records, next) =
            takesHoles ? try Self.sparse(found.bytes) : (try Self.dense(found.bytes), found.nextOffset)
        try #require(next > offset || offset == oracle.end, "a reader is stuck at \(offset) of \(oracle.end)")
        let new = records.filter { $0.offset >= offset }
        reader.position = max(next, offset)
        reader.records += new
        oracle.observe(new, in: offset..<reader.position, at: cluster.date)
    }

    /// Reads on to the end.
    @discardableResult func finish(_ reader: CompactionOracle.Reader, maxBytes: Int = 2_000) throws -> [KeyedRecord] {
        var reader = reader
        while reader.position < oracle.end { try advance(&reader, maxBytes: maxBytes) }
        oracle.finish(reader, at: cluster.date)
        return reader.records
    }

    /// Reads all records from the leader in both ways, which the oracle must accept.
    @discardableResult func read(at place: SourceLocation = #_sourceLocation) throws -> [KeyedRecord] {
        try finish(reader(takesHoles: true))
        let records = try finish(reader())
        try #require(oracle.problems == [], sourceLocation: place)
        return records
    }

    /// Decodes as released clients do, which refuse holes.
    private static func dense(_ bytes: [UInt8]) throws -> [KeyedRecord] {
        try RecordBatchView.batches(in: bytes).flatMap { try $0.records() }.map { record in
            KeyedRecord(
                offset: record.offset, key: record.key.map { String(decoding: $0, as: UTF8.self) },
                value: record.value.map { String(decoding: $0, as: UTF8.self) }, time: record.timestamp)
        }
    }

    private static func sparse(_ bytes: [UInt8]) throws -> (records: [KeyedRecord], next: UInt64) {
        var (rest, copy, next) = (bytes[...], [UInt8](), UInt64(0))
        while let batch = SparseBatch(firstOf: rest) {
            // A client skips a marker.
            if Array(batch.bytes) != SparseBatch.marker(at: batch.offsets.lowerBound) {
                _ = try #require(SparseRecords(batch)).appendDense(from: 0, to: &copy, bytesMax: .max)
            }
            (rest, next) = (rest.dropFirst(batch.bytes.count), batch.offsets.upperBound)
        }
        try #require(rest.isEmpty, "an answer ends inside a batch")
        return (try dense(copy), next)
    }

    private func records(on node: SimulatedNode) throws -> [KeyedRecord] {
        let partition = try #require(self.partition(on: node))
        var (records, next) = ([KeyedRecord](), partition.logStartOffset)
        while next < partition.highWatermark {
            let found = try partition.read(from: next, maxBytes: 1 << 20)
            try #require(found.nextOffset > next)
            records += try Self.dense(found.bytes).filter { $0.offset >= next }
            next = found.nextOffset
        }
        return records
    }

    /// Waits until all running replicas have finished one round. They must then have one hash and exactly the records
    /// that the round defines, and some record must be gone.
    @discardableResult func check(at place: SourceLocation = #_sourceLocation) throws -> [KeyedRecord] {
        var hashes: [GroupStateHash] = []
        try wait("replicas at one round", at: place) {
            let (holders, offsets) = (holders, oracle.start..<oracle.end)
            let partitions = holders.compactMap(partition).filter {
                ($0.logStartOffset, $0.highWatermark) == (offsets.lowerBound, offsets.upperBound)
            }
            guard let group = partitions.first?.group, partitions.count == holders.count else { return false }
            hashes = try cluster.answers(to: holders.count) {
                holders[$0].stateHash?.stateHash(group: group, index: nil, from: nil, completion: $1)
            }.compactMap { try? $0.get() }
            guard hashes.count == holders.count, let goal = hashes[0].round else { return false }
            return hashes.allSatisfy { $0.round == goal && $0.applied == hashes[0].applied }
                && holders.allSatisfy { round(on: $0) == goal }
        }
        #expect(Set(hashes).count == 1, sourceLocation: place)
        let goal = try #require(hashes[0].round)
        let wanted = oracle.records(cleanedBefore: goal.end, tombstonesEnd: goal.tombstonesEnd)
        #expect(wanted.count < oracle.written.count, "nothing was cleaned", sourceLocation: place)
        for node in holders {
            #expect(try records(on: node) == wanted, "\(node.member.name) after \(goal)", sourceLocation: place)
            #expect(node.refusal == nil, sourceLocation: place)
        }
        try read(at: place)
        return wanted
    }

    /// Cleans all records and checks the result, and again after a power cut on all nodes.
    @discardableResult func cleanAndCheck(at place: SourceLocation = #_sourceLocation) throws -> [KeyedRecord] {
        holdCleaners(false)
        try awaitCleaning(at: place)
        try check(at: place)
        try cutPower(of: nodes.filter(\.isUp))
        _ = try leader()
        return try check(at: place)
    }
}

extension Result where Failure == RequestError {
    /// Why the request is invalid; nil for any other answer.
    var invalidity: RequestError.Invalid? {
        if case .failure(.invalid(let code, _)) = self { code } else { nil }
    }
}
