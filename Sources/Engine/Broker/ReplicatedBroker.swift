// The broker service of one node: checks requests, finds the group, proposes batches, reads committed ones. Answers
// `notLeader` with the leader's address instead of forwarding data; topic creation is small and is forwarded.
import Base
package import Cluster
import Raft
import SegmentedLog
import Synchronization

/// The broker service of one node, with a Raft group for each partition.
package final class ReplicatedBroker: BrokerService {
    let inbox: HostInbox
    let topics: TopicTable
    let controller: ControllerView
    let statuses: StatusTable
    package let clusterID: String
    let members: MembershipTable
    let member: Member
    let blocking: any BlockingExecutor
    /// Nanoseconds on the clock that `expire` is called with.
    let clock: @Sendable () -> UInt64
    package let decompression: DecompressionSlots
    let reads: ReadQueue
    let recent: RecentBatchPool
    let readsAhead: ReadsAhead
    let retention: Retention
    let cleaner: LogCleaner
    let intervalFlush: IntervalFlush
    let wallClock: AgreedClock
    /// The monitor of this node's free disk space.
    package let disk: DiskWatermark
    let producerIDs: ProducerIDs
    let transactionGate: TransactionGate
    let transactionWatch: TransactionWatch
    /// `max.message.bytes` of the topics that don't set it.
    let defaultBatchBytes: Int
    /// The `retention.ms` that a new topic gets unless it sets one; nil for no limit.
    let defaultRetention: UInt64?

    /// How long a reader waits to learn whether a topic exists, or where a log ends, in nanoseconds.
    static let confirmationTimeout = UInt64(BrokerLimits.readyWaitMilliseconds) * 1_000_000
    /// How long a read that accepts any replica waits to learn where a log ends. It then gets the replica's own end.
    private static let replicaTimeout: UInt64 = 500_000_000

    /// Creates the broker of a node. Disk reads run on `blocking`; `clock` returns monotonic nanoseconds.
    package init(
        inbox: HostInbox, topics: TopicTable, controller: ControllerView, statuses: StatusTable, clusterID: String,
        members: MembershipTable, member: Member, disk: DiskWatermark, blocking: any BlockingExecutor,
        readingAhead: any BlockingExecutor, cleaning: LogCleaner.Options, coordinators: any TransactionCoordinators,
        defaultBatchBytes: Int = BrokerLimits.batchBytesMax, defaultRetention: UInt64? = nil, wallClock: AgreedClock,
        clock: @escaping @Sendable () -> UInt64
    ) {
        (self.defaultBatchBytes, self.defaultRetention) = (defaultBatchBytes, defaultRetention)
        self.wallClock = wallClock
        cleaner = LogCleaner(
            topics: topics, statuses: statuses, inbox: inbox, disk: disk, blocking: blocking, options: cleaning)
        self.inbox = inbox
        self.topics = topics
        self.controller = controller
        self.statuses = statuses
        self.clusterID = clusterID
        self.members = members
        self.member = member
        self.blocking = blocking
        self.clock = clock
        self.disk = disk
        retention = Retention(topics: topics, statuses: statuses, inbox: inbox, blocking: blocking)
        intervalFlush = IntervalFlush(topics: topics, blocking: blocking)
        decompression = DecompressionSlots(memory: inbox.memory)
        reads = ReadQueue(memory: inbox.memory, blocking: blocking, clock: clock)
        recent = RecentBatchPool(memory: inbox.memory)
        readsAhead = ReadsAhead(memory: inbox.memory, blocking: readingAhead, clock: clock)
        producerIDs = ProducerIDs(inbox: inbox)
        transactionGate = TransactionGate(coordinators: coordinators, inbox: inbox)
        transactionWatch = TransactionWatch(
            topics: topics, statuses: statuses, inbox: inbox, coordinators: coordinators)
    }

    /// The node to redirect to for a partition; nil if this node holds the partition or knows no other holder.
    func holder(of partition: UInt32, in topic: TopicRecord?) -> MemberAddress? {
        guard let topic, !topic.isHeld(partition, by: member.id), let group = topic.group(of: partition) else {
            return nil
        }
        return leader(of: group) ?? members.address(of: topic.partitions[Int(partition)].replicas.first)
    }

    package func fetch(
        _ position: FetchPosition, waitMilliseconds: UInt32, from replica: ReadReplica, isolation: Isolation,
        completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void
    ) {
        let (topic, partition, offset) = (position.topic, position.partition, position.offset)
        locate(topic, partition, timeout: Self.confirmationTimeout, completion) { [self] group in
            do throws(RequestError) {
                let local = try readable(group, topic, partition, from: replica, offset: offset)
                if offset < local.end(for: isolation) || offset <= local.highWatermark && waitMilliseconds > 0 {
                    return fetch(local, position, isolation, waitMilliseconds, completion)
                }
                // An empty answer and "out of range" both tell the client where the log ends, so confirm that end
                // first.
                confirmEnd(of: local, from: replica, offset: offset, completion) { [self] in
                    fetch($0, position, isolation, waitMilliseconds, completion)
                }
            } catch {
                completion(.failure(error))
            }
        }
    }

    private func fetch(
        _ local: Partition, _ position: FetchPosition, _ isolation: Isolation, _ waitMilliseconds: UInt32,
        _ completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void
    ) {
        let (offset, bytes) = (position.offset, min(max(position.maxBytes, 1), BrokerLimits.fetchBytesMax))
        // A function, so that only a read that waits allocates a closure.
        @Sendable func read() {
            reads.submit(local.sizeOfRead(from: offset, isolation: isolation), maxBytes: bytes) { [self] admission in
                do throws(RequestError) {
                    let allowance = try admission.get()
                    let isLarge = allowance.maxBytes >= Partition.largeBytesMin
                    var batches = try local.read(
                        from: offset, maxBytes: allowance.maxBytes, isolation: isolation,
                        window: isLarge ? readsAhead.window(at: .init(group: local.group, offset: offset)) : nil
                    ) { damage in
                        inbox.post(.run { $0.noteDamage(of: local.group, "\(damage)") }, lane: .control)
                    }
                    batches.grant = allowance.keep(bytes: batches.bytes.capacity)
                    if batches.nextOffset >= batches.highWatermark { local.recent.follow(in: recent) }
                    if isLarge, batches.nextOffset > offset {
                        readAhead(in: local, from: batches.nextOffset, maxBytes: allowance.maxBytes)
                    }
                    completion(.success(batches))
                } catch {
                    completion(.failure(error))
                }
            }
        }
        let mayWait = waitMilliseconds > 0 && offset >= local.end(for: isolation) && offset <= local.highWatermark
        if mayWait, statuses.leader(of: local.group) == nil {
            // A follower that is cut off would let its reader wait for records that only other replicas get.
            return completion(.failure(.unavailable("the replica on \(member.name) has no leader; ask another")))
        }
        if mayWait,
            local.wait(
                past: offset, isolation: isolation, deadline: clock() + UInt64(waitMilliseconds) * 1_000_000, read)
        {
            return
        }
        read()
    }

    @inline(never) private func readAhead(in local: Partition, from offset: UInt64, maxBytes: Int) {
        if let next = local.readAhead(from: offset, maxBytes: maxBytes) { readsAhead.expect([next]) }
    }

    /// Returns the readable offsets of a partition; `replica` says whether a follower may answer.
    package func offsets(
        topic: String, partition: UInt32, from replica: ReadReplica,
        completion: @escaping @Sendable (Result<PartitionOffsets, RequestError>) -> Void
    ) {
        locate(topic, partition, timeout: Self.confirmationTimeout, completion) { [self] group in
            do throws(RequestError) {
                let local = try readable(group, topic, partition, from: replica)
                confirmEnd(of: local, from: replica, completion) { [blocking] confirmed in
                    if let offsets = confirmed.knownOffsets { return completion(.success(offsets)) }
                    let isTaken = blocking.offer {
                        completion(Result { () throws(RequestError) in try confirmed.readOffsets() })
                    }
                    if !isTaken { completion(.failure(.tooManyReads)) }
                }
            } catch {
                completion(.failure(error))
            }
        }
    }

    /// Passes a readable partition to `found` once its high watermark covers every batch acknowledged before the call.
    ///
    /// A leader that was frozen or cut off does not know yet that it has a successor, so a majority must confirm it
    /// (ReadIndex). A read from any replica goes on without that, unless `offset` is beyond the replica's end or the
    /// topic is compacted.
    func confirmEnd<Value: Sendable>(
        of local: Partition, from replica: ReadReplica, offset: UInt64 = 0,
        _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ found: @escaping @Sendable (Partition) -> Void
    ) {
        let timeout = replica == .any ? Self.replicaTimeout : Self.confirmationTimeout
        let read = ReadRequest(patience: timeout) { [self] result in
            do throws(RequestError) {
                let local = try readable(local.group, local.topic, local.number, from: replica, offset: offset)
                if case .failure = result, replica == .any, topics.record(local.topic)?.settings.compacts == true {
                    // This replica may still have values whose tombstones all other replicas have removed.
                    throw .unavailable("the replica of \(local.title) on \(member.name) may be behind; ask the leader")
                }
                if case .failure = result, replica == .leader || offset > local.highWatermark {
                    throw .unavailable("\(member.name) could not confirm that it still leads \(local.title); try again")
                }
                found(local)
            } catch {
                completion(.failure(error))
            }
        }
        inbox.post(.read(local.group, read))
    }

    var silentMembers: [NodeID] { inbox.counters.silentMembers.withLock { $0 } }

    func leader(of group: GroupID) -> MemberAddress? { members.address(of: statuses.leader(of: group)) }

    /// Passes a partition's group to `found`. Catches up with the controller before it reports an unknown topic or
    /// partition: this node may have just started, or another node may have just created it.
    func locate<Value: Sendable>(
        _ topic: String, _ partition: UInt32, timeout: UInt64,
        _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ found: @escaping @Sendable (GroupID) -> Void
    ) {
        if let error = BrokerLimits.check(lengthOf: topic) ?? BrokerLimits.check(access: topic) {
            return completion(.failure(error))
        }
        if let group = topics.record(topic)?.group(of: partition) { return found(group) }
        catchUp(timeout: timeout) { [self] result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            if let record = topics.record(topic) { return locate(record, partition, completion, found) }
            completion(
                .failure(
                    .invalid(
                        .unknownTopic,
                        "there is no topic \(topic.excerpt) on \(member.name); create it first, or list the topics"
                    )))
        }
    }

    private func locate<Value: Sendable>(
        _ record: TopicRecord, _ partition: UInt32,
        _ completion: @Sendable (Result<Value, RequestError>) -> Void, _ found: @Sendable (GroupID) -> Void
    ) {
        if let group = record.group(of: partition) { return found(group) }
        let last = record.partitionCount - 1
        completion(
            .failure(
                .invalid(
                    .unknownTopic,
                    "topic \(record.name) has partitions 0 to \(last), there is no partition \(partition)")))
    }

    /// Waits until this node has applied everything that the controller had committed when it was asked.
    func catchUp(timeout: UInt64, _ completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        let read = ReadRequest(.confirmed, patience: timeout) { [self] result in
            completion(result.mapError { _ in notCaughtUp })
        }
        inbox.post(.read(.controller, read))
    }

    var notCaughtUp: RequestError {
        statuses.outage(of: .controller)?.error
            ?? .unavailable(
                "\(member.name) is not ready: it could not confirm in time which topics there are; try again")
    }

    /// Returns the partition if this node may serve the read. A leader must have applied an entry of its own term, so
    /// that its high watermark is current. A follower must have applied an entry and reached `offset`.
    func readable(
        _ group: GroupID, _ topic: String, _ number: UInt32, from replica: ReadReplica, offset: UInt64 = 0
    ) throws(RequestError) -> Partition {
        try readable(group, with: statuses.status(of: group), topic, number, from: replica, offset: offset)
    }

    func readable(
        _ group: GroupID, with status: GroupStatus?, _ topic: String, _ number: UInt32, from replica: ReadReplica,
        offset: UInt64
    ) throws(RequestError) -> Partition {
        guard let status else {
            if let outage = statuses.outage(of: group) { throw outage.error }
            if let elsewhere = holder(of: number, in: topics.record(topic)) { throw .notLeader(leader: elsewhere) }
            throw Self.opening(topic, number)
        }
        guard status.role == .leader else {
            guard replica == .any, !status.isBehind else { throw .notLeader(leader: leader(of: group)) }
            guard let partition = topics.partition(group), partition.appliedTerm > 0, offset <= partition.highWatermark
            else { throw .unavailable("the replica of \(topic)-\(number) on \(member.name) is behind; ask the leader") }
            return partition
        }
        guard let partition = topics.partition(group), partition.appliedTerm == status.term else {
            throw .unavailable("\(topic)-\(number) has just changed its leader; try again in a moment")
        }
        return partition
    }

    static func opening(_ topic: String, _ partition: UInt32) -> RequestError {
        .unavailable("\(topic)-\(partition) is just being opened; try again in a moment")
    }
}

extension ReplicatedBroker {
    package func skipRecords(
        olderThan time: Int64, topic: String, partition: UInt32, from offset: UInt64,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        locate(topic, partition, timeout: Self.confirmationTimeout, completion) { [self] group in
            // Without a replica nothing is skipped, and the search's next fetch gets the reason.
            guard let local = topics.partition(group) else { return completion(.success(offset)) }
            let isTaken = blocking.offer { completion(.success(local.skipRecords(olderThan: time, from: offset))) }
            if !isTaken { completion(.failure(.tooManyReads)) }
        }
    }

    package func newestIndexedTime(topic: String, partition: UInt32, in offsets: Range<UInt64>) -> Int64? {
        topics.partition(partition, of: topic)?.newestIndexedTime(in: offsets)
    }
}
