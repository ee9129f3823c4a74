// Checks a produced batch, gives it the form in which its topic stores it, and proposes it to the partition's group.
package import Cluster
import Raft
import Records

extension ReplicatedBroker {
    package func recompresses(topic: String) -> Bool { topics.hasCodec(topic) }

    package func kafkaAcksOne(topic: String) -> Acks { topics.record(topic)?.settings.kafkaAcksOne ?? .quorum }

    /// Appends one record batch, waiting up to `waitMilliseconds` for a leader.
    package func produce(
        topic: String, partition: UInt32, batch: [UInt8], acks: Acks, waitMilliseconds: UInt32, from client: UInt64,
        completion: @escaping @Sendable (Result<ProduceReceipt, RequestError>) -> Void
    ) {
        let (record, timeout) = (topics.record(topic), UInt64(waitMilliseconds) * 1_000_000)
        guard let checked = check(batch, for: record, acks: acks, timeout: timeout, from: client, completion) else {
            return
        }
        // Usually the topic is known. Otherwise this node may be behind the controller, and `locate` waits for it. The
        // batch is then checked again if the topic turns out to have settings that concern it.
        if let record, let group = record.group(of: partition), BrokerLimits.check(access: topic) == nil {
            return enqueue(checked, for: group, topic, partition, record)
        }
        locate(topic, partition, timeout: timeout, completion) { [self] group in
            let found = topics.record(topic)
            guard let settings = found?.settings, settings != record?.settings,
                settings.compacts || settings.usesAppendTime || settings.codec != nil
                    || settings.allowedTimes(at: { wallClock.now() }) != nil
            else { return enqueue(checked, for: group, topic, partition, found) }
            // This is the host's thread, which must not read or compress records.
            let isTaken = blocking.offer { [self] in
                guard let again = check(batch, for: found, acks: acks, timeout: timeout, from: client, completion)
                else { return }
                enqueue(again, for: group, topic, partition, found)
            }
            if !isTaken { completion(.failure(.tooManyReads)) }
        }
    }

    /// Validates a batch and gives it the form in which the topic stores it. Returns nil after it has refused it.
    private func check(
        _ batch: [UInt8], for topic: TopicRecord?, acks: Acks, timeout: UInt64, from client: UInt64,
        _ completion: @escaping @Sendable (Result<ProduceReceipt, RequestError>) -> Void
    ) -> CheckedBatch? {
        let arrival = acks == .none ? 0 : inbox.timer?.now() ?? 0
        let settings = topic?.settings ?? TopicSettings()
        let time = settings.usesAppendTime ? wallClock.now() : nil
        do {
            let admitted = try admit(batch, to: settings)
            // A transaction must not commit a record that a new leader may lack, so its batches wait for a majority.
            if admitted.isTransactional, acks == .none {
                throw RequestError.invalid(
                    .invalidRecord, "a transaction's batch must be acknowledged; set acks to all")
            }
            // The slice is a whole array, so this copies nothing unless the topic changes the batch.
            return CheckedBatch(
                bytes: try admitted.rewritten(codec: settings.codec, appendTime: time), records: UInt32(admitted.count),
                appendTime: time, acks: admitted.isTransactional && acks == .leader ? .quorum : acks,
                leaderTimeout: timeout, arrival: arrival, client: client, completion: completion)
        } catch {
            completion(.failure(error as? RequestError ?? .invalid(.invalidRecord, "\(error)")))
            return nil
        }
    }

    /// Validates a batch against the broker's limits. The topic's own size limit applies later,
    /// to the batch as it is stored.
    private func admit(_ batch: [UInt8], to settings: TopicSettings) throws(RequestError) -> RecordBatchView {
        let isRaised = batch.count > BrokerLimits.batchBytesMax && inbox.allows(FeatureLevel.oldest)
        let bytesMax = isRaised ? BrokerLimits.raisedBatchBytesMax : BrokerLimits.batchBytesMax
        let admitted: RecordBatchView
        do {
            admitted = try BrokerLimits.admit(batch, bytesMax: bytesMax, needsKeys: settings.compacts)
        } catch {
            guard settings.compacts, let whole = try? BrokerLimits.admit(batch, bytesMax: bytesMax) else { throw error }
            throw RefusedRecords(keylessIn: whole)?.error ?? error
        }
        if let times = settings.allowedTimes(at: { wallClock.now() }),
            let refused = RefusedRecords(of: admitted, outside: times)
        {
            throw refused.error
        }
        return admitted
    }

    /// The most bytes of batches that wait to be proposed, or the memory ceiling for requests if that is less. A
    /// further batch is refused as unavailable, and is not written.
    static let waitingBytesMax: Int = 128 * 1024 * 1024
    /// The most batches that wait to be proposed, however small. A further batch is refused as unavailable.
    static let waitingMax: Int = 65_536
    /// How long a batch may wait to be proposed, in nanoseconds. It is then refused as unavailable.
    static let waitMax: UInt64 = 5_000_000_000

    private struct CheckedBatch: Sendable {
        let bytes: [UInt8]
        let records: UInt32
        let appendTime: Int64?
        let acks: Acks
        /// How long the batch may wait for an election to end, in nanoseconds.
        let leaderTimeout: UInt64
        /// See `Proposal.arrival`.
        let arrival: UInt64
        let client: UInt64
        let completion: @Sendable (Result<ProduceReceipt, RequestError>) -> Void
    }

    private func enqueue(
        _ batch: CheckedBatch, for group: GroupID, _ topic: String, _ partition: UInt32, _ record: TopicRecord?
    ) {
        if let error = refusal(of: group, topic, partition, record, batch.bytes.count, timeout: batch.leaderTimeout) {
            return batch.completion(.failure(error))
        }
        if batch.acks == .quorum, let error = record.flatMap({ shortage(of: partition, in: $0) }) {
            return batch.completion(.failure(error))
        }
        // A transaction's batch passes the gate, which asks the coordinator whether the partition was added to it. Only
        // a leader can ask. On any other node the proposal waits for a leader, and the producer is told to try again.
        guard BatchRole(of: batch.bytes[...]) == .transactional, let local = topics.partition(group),
            let status = statuses.status(of: group), status.role == .leader
        else { return spendBudget(on: batch, for: group) }
        let producer = RecordBatch.Producer(of: batch.bytes[...])
        transactionGate.enter(
            local, term: status.term, as: ProducerIdentity(id: producer.id, epoch: producer.epoch),
            bytes: batch.bytes.count
        ) { [self] refusal in
            if let refusal { batch.completion(.failure(refusal)) } else { spendBudget(on: batch, for: group) }
        }
    }

    /// Bounds the bytes that wait for a quorum, so that the node accepts no more than its disks and peers can handle in
    /// time. A further batch waits. A small one passes others, but never an earlier batch of its client and partition.
    private func spendBudget(on batch: CheckedBatch, for group: GroupID) {
        let (memory, bytes) = (inbox.memory, batch.bytes.count)
        var claimant = Claimant(
            bytes <= MemoryBudget.smallBytesMax ? .brief : .reading,
            lane: Claimant.Lane(client: batch.client, group: group), heldBytes: bytes)
        if memory.admits(bytes, for: .batches, by: claimant) { return propose(batch, to: group) }
        let count = memory.waitingCount(for: .batches)
        let bytesMax = min(Self.waitingBytesMax, memory.ceilingBytes(of: .requests))
        guard count == 0 || count < Self.waitingMax && memory.waitingBytes(for: .batches) + bytes <= bytesMax else {
            return batch.completion(.failure(.unavailable("too many batches are waiting on this node; slow down")))
        }
        // Once it is proposed, the host counts it as a write.
        let held = MemoryGrant(bytes, for: .requests, in: memory)
        claimant.deadline = clock() + Self.waitMax
        claimant.expired = {
            let why = "batches arrive faster than this node can store and replicate them; slow down"
            batch.completion(.failure(.unavailable(why)))
        }
        memory.wait(for: bytes, of: .batches, by: claimant) { [self] grant in
            held.resize(to: 0)
            withExtendedLifetime(grant) { propose(batch, to: group) }
        }
    }

    /// Proposes a batch that the budget has admitted, and counts it until its answer.
    private func propose(_ batch: CheckedBatch, to group: GroupID) {
        let (count, records, acks, completion) = (batch.bytes.count, batch.records, batch.acks, batch.completion)
        let (time, memory) = (batch.appendTime, inbox.memory)
        memory.change(.batches, by: count)
        var proposal = Proposal(
            payload: batch.bytes, operations: records, wait: acks == .quorum ? .applied : .appended, mayForward: false,
            leaderPatience: batch.leaderTimeout
        ) { result in
            if acks != .none {
                completion(result.map { ProduceReceipt(baseOffset: $0, recordCount: records, appendTime: time) })
            }
            memory.change(.batches, by: -count)
        }
        (proposal.isChecked, proposal.arrival) = (true, batch.arrival)
        inbox.post(moving: .propose(group, proposal))
        // The answer may release the producer's next batch, which must not overtake this one.
        if acks == .none { completion(.success(ProduceReceipt(baseOffset: 0, recordCount: records))) }
    }

    /// Refuses batches and reads that have waited too long in their queues. Call it several times a second.
    package func expireWaiting(now: UInt64) {
        inbox.memory.advance(.batches, to: now)
        reads.expire(now: now)
        recent.expire(now: now)
        readsAhead.expire(now: now)
    }

    /// Returns a reason to refuse a batch before it reaches the host. Nil also if a leader may still be found in time.
    private func refusal(
        of group: GroupID, _ topic: String, _ partition: UInt32, _ record: TopicRecord?, _ byteCount: Int,
        timeout: UInt64
    ) -> RequestError? {
        // Any other node names the leader, so that the producer moves there.
        if let refusal = disk.refusal, statuses.status(of: group)?.role == .leader { return refusal }
        if let most = record?.settings.withDefault(batchBytes: defaultBatchBytes).maxMessageBytes, byteCount > most {
            return .invalid(
                .batchTooLarge,
                "the batch has \(byteCount) bytes; topic \(topic) takes at most \(most) (max.message.bytes)")
        }
        guard let status = statuses.status(of: group) else {
            if let outage = statuses.outage(of: group) { return outage.error }
            if let elsewhere = holder(of: partition, in: record) { return .notLeader(leader: elsewhere) }
            return timeout > 0 ? nil : Self.opening(topic, partition)
        }
        if status.role == .leader { return nil }
        let leader = leader(of: group)
        guard leader != nil || timeout == 0 else { return nil }
        return .notLeader(leader: leader)
    }

    /// Returns an error if a majority of the replicas is fewer than `min.insync.replicas`. That can happen after
    /// members were removed.
    private func shortage(of partition: UInt32, in topic: TopicRecord) -> RequestError? {
        guard let least = topic.settings[.minInSyncReplicas], partition < topic.partitionCount else { return nil }
        let count = topic.isEverywhere ? members.current.voters.count : topic.partitions[Int(partition)].replicas.count
        guard least > count / 2 + 1 else { return nil }
        return .unavailable(
            "\(topic.name)-\(partition) has \(count) replicas, whose majority is below min.insync.replicas=\(least); "
                + "add replicas, or lower the setting")
    }
}

extension BrokerLimits {
    /// Validates a record batch. Every batch must pass this check before it is proposed.
    /// - Returns: the number of records.
    /// - Throws: `batchTooLarge`; `corruptBatch` if bytes were lost or changed in transit; `invalidRecord` if the batch
    ///   is intact but its content is not allowed.
    package static func check(batch: [UInt8]) throws(RequestError) -> UInt32 { UInt32(try admit(batch).count) }

    /// Validates a record batch as ``check(batch:)`` does, and returns the form in which it is stored.
    static func admit(
        _ batch: [UInt8], bytesMax: Int = batchBytesMax, needsKeys: Bool = false
    ) throws(RequestError) -> RecordBatchView {
        guard batch.count <= bytesMax else {
            throw .invalid(
                .batchTooLarge,
                "the batch has \(batch.count) bytes; at most \(bytesMax) are allowed, send smaller ones")
        }
        do throws(RecordsError) {
            return try RecordBatchView.admitting(batch, needsKeys: needsKeys)
        } catch {
            throw error.code.isDamage
                ? .invalid(.corruptBatch, "the record batch is malformed: \(error)")
                : .invalid(.invalidRecord, "the record batch is refused: \(error)")
        }
    }
}
