// The broker as its front ends see it: topics, partitions and record batches, no sockets, no Raft. Completions run on
// an engine thread or inside the call: they must not block, and hop elsewhere before doing real work.
package import Cluster

/// What a producer waits for.
package enum Acks: Hashable, Sendable {
    /// Nothing: the batch may be lost.
    case none
    /// In the leader's log; may be lost if the leader changes.
    case leader
    /// Committed on a majority. The topic's ``FlushPolicy`` and the nodes' durability say whether it is synced.
    case quorum
}

/// Bounds of the broker.
package enum BrokerLimits {
    /// The maximum length of a topic name.
    package static let topicNameBytesMax = 249
    /// The maximum number of partitions in one topic.
    package static let partitionsPerTopicMax: UInt32 = 10_000
    /// The maximum number of partitions in all topics together.
    package static let partitionsPerClusterMax: UInt32 = 10_000
    /// The maximum number of partitions in a topic that is created before feature level 2.
    static let partitionsPerOldTopicMax: UInt32 = 256
    /// The default number of replicas per partition. A cluster with fewer voters uses all of them.
    package static let replicationFactorDefault: UInt32 = 3
    /// The maximum size of a record batch, unless its topic or the node has another. Each batch is one Raft entry.
    package static let batchBytesMax = 8 * 1024 * 1024
    /// The upper bound on the size of a record batch, whatever the settings are.
    package static let raisedBatchBytesMax: Int = 32 * 1024 * 1024
    /// The upper bound on the `maxBytes` of a fetch. A larger value counts as this one. A fetch still returns a first
    /// batch that is larger.
    package static let fetchBytesMax = 8 * 1024 * 1024
    /// How long a request waits for a leader, a partition that is being opened, or a node that has just started, before
    /// it is refused as "not ready". Produce waits at most three quarters of its own timeout, so that the client learns
    /// in time that nothing was written.
    package static let readyWaitMilliseconds: UInt32 = 2000
}

/// Which offsets of a partition can be read.
package struct PartitionOffsets: Hashable, Sendable {
    /// The first offset that can be read.
    package var logStartOffset: UInt64
    /// First offset that is not committed.
    package var highWatermark: UInt64
    /// Distinguishes this partition from a partition of a deleted topic with the same name.
    package var partitionID: UInt64 = 0
    /// The first offset of the oldest open transaction; nil if none is open.
    private var firstOpenOffset: UInt64?
    /// Where reads of committed records end.
    package var stableOffset: UInt64 { min(max(firstOpenOffset ?? .max, logStartOffset), highWatermark) }

    init(of group: GroupID, logStartOffset: UInt64, firstOpenOffset: UInt64?, highWatermark: UInt64) {
        self.init(logStartOffset: logStartOffset, highWatermark: highWatermark)
        (partitionID, self.firstOpenOffset) = (group.rawValue, firstOpenOffset)
    }

    /// Creates a range of readable offsets.
    package init(logStartOffset: UInt64, highWatermark: UInt64) {
        self.logStartOffset = logStartOffset
        self.highWatermark = highWatermark
    }
}

/// Which replicas of a partition may answer a read.
package enum ReadReplica: Hashable, Sendable {
    /// Only the leader answers.
    case leader
    /// A follower also answers, up to its own high watermark. Higher offsets are `unavailable` there.
    case any
}

/// Where a batch landed.
package struct ProduceReceipt: Hashable, Sendable {
    /// Offset of its first record; 0 for `Acks.none`, which is answered before the batch has an offset.
    package var baseOffset: UInt64
    /// The number of records in the batch.
    package var recordCount: UInt32
    /// The time that the leader gave the records, if the topic has `LogAppendTime`.
    package var appendTime: Int64?
}

/// What a fetch found: whole record batches (Kafka v2), back to back. The first may begin below the asked offset.
package struct FetchedBatches: Sendable {
    /// The encoded batches. Empty at the end of the log, and where there are only holes before ``nextOffset``:
    /// compaction, transactions' markers and aborted records leave those.
    package var bytes: [UInt8]
    /// Takes the place of ``bytes`` for large batches, if ``FetchPosition/takesSpans`` is set. Each is one batch, in
    /// the memory into which it was read.
    package internal(set) var spans: [ArraySlice<UInt8>] = []
    /// The size of the batches, in either form.
    package var byteCount: Int { spans.reduce(bytes.count) { $0 + $1.count } }
    /// Offset to ask for next.
    package var nextOffset: UInt64
    /// First offset that is not committed yet; nothing at or above it is ever returned. For the readers of
    /// ``BrokerService``, an open transaction holds it back.
    package var highWatermark: UInt64
    /// The partition's first readable offset.
    package var logStartOffset: UInt64
    /// Distinguishes this partition from a partition of a deleted topic with the same name.
    package var partitionID: UInt64 = 0
    /// The number of records, if holes make it less than the number of offsets.
    var recordCount: UInt64?
    /// The first offset of the oldest open transaction; nil if none is open.
    private var firstOpenOffset: UInt64?
    /// Where reads of committed records end.
    package var stableOffset: UInt64 { min(firstOpenOffset ?? .max, highWatermark) }
    /// The aborted transactions among the batches, by first offset. Only a read of many partitions returns their
    /// records.
    package internal(set) var aborted: [AbortedTransaction] = []
    /// Counts ``bytes`` against the node's memory; nil if they are few. Keep it for as long as the bytes.
    package var grant: MemoryGrant?
    /// Whether the batches may have gaps between them, and may end before ``nextOffset``.
    package var mayHaveHoles: Bool { recordCount != nil }

    /// No batches yet, at `offset` of a partition.
    init(at offset: UInt64, in offsets: PartitionOffsets) {
        self.init(
            bytes: [], nextOffset: offset, highWatermark: offsets.highWatermark, logStartOffset: offsets.logStartOffset)
        (partitionID, firstOpenOffset) = (offsets.partitionID, offsets.stableOffset)
    }

    func end(for isolation: Isolation) -> UInt64 { isolation == .committed ? stableOffset : highWatermark }

    /// Creates the result of a fetch.
    package init(bytes: [UInt8], nextOffset: UInt64, highWatermark: UInt64, logStartOffset: UInt64) {
        self.bytes = bytes
        self.nextOffset = nextOffset
        self.highWatermark = highWatermark
        self.logStartOffset = logStartOffset
    }
}

/// A topic that is to be created.
package struct NewTopic: Hashable, Sendable {
    /// The topic's name: letters, digits, `.`, `_` and `-`.
    package var name: String
    /// The number of partitions.
    package var partitions: UInt32
    /// Replicas of each partition; 0: ``BrokerLimits/replicationFactorDefault``, or as many as there are voters.
    package var replicationFactor: UInt32
    /// Changes to the default settings.
    package var settings: [TopicSettings.Change]
    /// The names of each partition's nodes, the preferred leader first; empty to have them placed. The numbers of
    /// partitions and replicas must agree with it.
    package var replicas: [[String]] = []

    /// Describes a topic to create.
    package init(
        name: String, partitions: UInt32, replicationFactor: UInt32 = 0, settings: [TopicSettings.Change] = []
    ) {
        self.name = name
        self.partitions = partitions
        self.replicationFactor = replicationFactor
        self.settings = settings
    }
}

/// One partition as the answering node sees it.
package struct PartitionDescription: Hashable, Sendable {
    package struct Move: Hashable, Sendable {
        package let adding: [String]
        package let leaving: [String]
    }

    /// The partition's number in its topic, from 0.
    package var partition: UInt32
    /// The leader; nil if none is known, or if this node leads and can't serve yet.
    package var leader: MemberAddress?
    /// The Raft term in which ``leader`` leads. Without a leader, that of this node's replica, or 0.
    package var term: UInt64
    /// The names of the nodes that should hold a replica.
    package var replicas: [String]
    /// The first readable offset of this node's replica; 0 without one. Prefer ``offsets``.
    package var logStartOffset: UInt64
    /// The first uncommitted offset of this node's replica; 0 without one. Prefer ``offsets``.
    package var highWatermark: UInt64
    /// The readable offsets of this node's replica; nil if it has none that leads or follows a leader.
    package var offsets: Range<UInt64>?
    /// Whether this node leads the partition, so that ``offsets`` are the partition's.
    package var isLedHere = false
    /// Whether this node has lost contact with ``leader``, which is then only a guess.
    package var isLeaderLost = false
    /// Whether the partition is new, and about to get its first leader.
    package var isOpening: Bool = false
    /// The in-sync replicas: the leader, and those that it has last reported as keeping up, unless this node can't
    /// reach them. A replica that is moving away may be among them.
    package var inSync: [String] = []
    /// The move that is under way: the nodes that get a replica, and the nodes that give theirs up. Nil without a move.
    package var move: Move?
    /// How far this node's replica is cleaned; nil without a replica, or if it neither has nor gets cleaned records.
    package var cleaning: CleaningStatus?
    /// Why the answering node's replica is out of service; nil if it is not.
    package var problem: String?
}

/// One topic as the answering node sees it.
package struct TopicDescription: Hashable, Sendable {
    /// The topic's name.
    package var name: String
    /// Distinguishes this topic from deleted topics with the same name.
    package var id: UInt64 = 0
    /// Replicas that each partition should have; 0: one on every member.
    package var replicationFactor: UInt32 = 0
    /// The topic's settings.
    package var settings: TopicSettings = TopicSettings()
    /// The partitions, ordered by number.
    package var partitions: [PartitionDescription]
}

/// The metadata that a client needs to route its requests.
package struct ClusterDescription: Hashable, Sendable {
    /// The cluster's id.
    package var clusterID: String
    /// The names and addresses of all members.
    package var members: [MemberAddress]
    /// The leader of the controller group, if known.
    package var controller: MemberAddress?
    /// The topics, sorted by name.
    package var topics: [TopicDescription]
    /// The names of the members that were silent at this node's last check, which was up to a second ago.
    package var away: [String] = []
    /// The racks of the members that have one, by name.
    package var racks: [String: String] = [:]
    /// The bytes a second at which each node copies to new replicas; nil for ``MoveProgress/usualRate``.
    package var copyRate: UInt64?
    /// Creates a description of a cluster.
    package init(clusterID: String, members: [MemberAddress], controller: MemberAddress?, topics: [TopicDescription]) {
        self.clusterID = clusterID
        self.members = members
        self.controller = controller
        self.topics = topics
    }
}

/// The records of the replicated log broker. `createTopic` is forwarded to the controller's leader; `produce` and
/// `fetch` answer `notLeader` on a follower, naming the leader.
package protocol BrokerService: AnyObject, Sendable {
    /// Creates a topic. With `ifNotExists`, an existing topic is a success whatever its partition count.
    func createTopic(
        _ topic: NewTopic, ifNotExists: Bool, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Completes once the new partitions of these topics take writes, or after `waitMilliseconds`. It does not wait for
    /// a partition whose majority is down, and gives up when no further partition gets a leader for seconds.
    /// - Parameter withOwnReplicas: also waits until this node's replicas follow their leaders.
    func awaitLeaders(
        of topics: [String], withOwnReplicas: Bool, waitMilliseconds: UInt32,
        completion: @escaping @Sendable () -> Void)

    /// Returns metadata that is no older than the call, for the named topics or, with an empty list, for all.
    ///
    /// The node names itself as a partition's leader only if a majority confirms that. Fails with `unavailable` if it
    /// can't catch up with the controller within `waitMilliseconds` (0: a default), unless it knows all named topics
    /// and is the confirmed leader of one of their partitions.
    func describe(
        topics: [String], waitMilliseconds: UInt32,
        completion: @escaping @Sendable (Result<ClusterDescription, RequestError>) -> Void)

    // MARK: writing

    /// Assigns an id to a new idempotent producer.
    ///
    /// The producer numbers its records per partition, so a resent batch is stored only once. Fails with `unsupported`
    /// while a member runs a version without producer ids; send batches without an id in that case.
    func initProducer(completion: @escaping @Sendable (Result<ProducerIdentity, RequestError>) -> Void)

    /// Bounds how many batches the node decompresses at a time.
    var decompression: DecompressionSlots { get }

    /// Whether the topic stores batches in a codec of its own, so that producing may take too long for an event loop.
    func recompresses(topic: String) -> Bool

    /// What Kafka's `acks=1` waits for in a topic; a majority if this node does not know the topic.
    func kafkaAcksOne(topic: String) -> Acks

    /// Appends one record batch (Kafka v2; checked here). Its base offset and leader epoch are stamped by the leader.
    ///
    /// Waits up to `waitMilliseconds` for this node to learn whether the topic exists, and as long again for a leader
    /// or for the partition to open here. If a wait times out, nothing was written.
    /// - Parameter client: tells senders apart. A small batch may overtake the large batches of other senders.
    func produce(
        topic: String, partition: UInt32, batch: [UInt8], acks: Acks, waitMilliseconds: UInt32, from client: UInt64,
        completion: @escaping @Sendable (Result<ProduceReceipt, RequestError>) -> Void)

    // MARK: reading

    /// Reads committed batches from an offset, as dense batches without the markers of transactions.
    ///
    /// At the end of the log it waits up to `waitMilliseconds` for more, then answers empty. An empty answer proves
    /// that the log ends there only if the fetch did not wait. An offset above the high watermark or below the log
    /// start is `offsetOutOfRange`.
    /// - Parameters:
    ///   - replica: whether a follower may answer.
    ///   - isolation: with `committed`, the log ends at the first open transaction, and aborted records are left out.
    func fetch(
        _ position: FetchPosition, waitMilliseconds: UInt32, from replica: ReadReplica, isolation: Isolation,
        completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void)

    /// Returns the readable offsets of a partition. The leader's offsets cover every batch that a majority acknowledged
    /// before the call.
    /// - Parameter replica: whether a follower may answer.
    func offsets(
        topic: String, partition: UInt32, from replica: ReadReplica,
        completion: @escaping @Sendable (Result<PartitionOffsets, RequestError>) -> Void)

    /// Completes with an offset from `offset` on, such that all records between the two are older than `time`.
    ///
    /// One call reads a bounded part of the log. Ask again until the offset stays the same, and then read the records.
    func skipRecords(
        olderThan time: Int64, topic: String, partition: UInt32, from offset: UInt64,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Returns the time of some record in a range of offsets: the newest that the index knows to lie there.
    func newestIndexedTime(topic: String, partition: UInt32, in offsets: Range<UInt64>) -> Int64?
}
