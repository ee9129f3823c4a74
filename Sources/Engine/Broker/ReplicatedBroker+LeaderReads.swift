// What a client that tracks leaders and their terms asks of a partition's leader: one read over many partitions, and
// where a term ends. A leader must never call an offset out of range that its successor may have committed.
package import Cluster
import Raft
import SegmentedLog

/// A partition that this node leads and can serve, as far as the node knows.
package struct Leadership: Hashable, Sendable {
    package let term: UInt64
    package let logStartOffset: UInt64
}

/// Where the records of a term end.
package struct TermEnd: Hashable, Sendable {
    /// The newest term of the log that is not above the one that was asked for.
    package let term: UInt64
    /// The first offset of a later term; the end of the log for the leader's own term.
    package let offset: UInt64
}

extension ReplicatedBroker {
    private typealias Source = Result<FetchedPartitions.Replica, RequestError>

    /// Returns nil unless this node leads the partition and has applied an entry of its own term. Does not wait.
    package func leadership(topic: String, partition: UInt32) -> Leadership? {
        guard let local = topics.partition(partition, of: topic), let status = statuses.status(of: local.group),
            status.role == .leader, local.appliedTerm == status.term
        else { return nil }
        return Leadership(term: status.term, logStartOffset: local.logStartOffset)
    }

    /// Whether this node would serve a read at this position now. Does not wait.
    package func serves(_ position: FetchPosition) -> Bool { (try? source(of: position).get()) != nil }

    /// Reads committed batches of many partitions, in their order, until `maxBytes` are used. Waits for no records.
    ///
    /// The first batch that is found is returned whatever its size, so that a consumer always advances.
    /// While memory is short, the read returns less; if it has waited too long for memory, it returns no batch.
    /// Markers and aborted records are among the batches, as Kafka's clients expect.
    package func fetch(
        _ positions: [FetchPosition], maxBytes: Int, isolation: Isolation,
        completion: @escaping @Sendable (FetchedPartitions) -> Void
    ) {
        // A majority must confirm two answers: that a partition does not exist, and that an offset is beyond the end.
        // It must also confirm a read on a follower of a compacted partition, because that follower may still have
        // values whose tombstones the other replicas have removed.
        var topic: TopicRecord?
        let sources = positions.map { source(of: $0, lastTopic: &topic) }
        var doubted: Set<GroupID> = []
        for (position, source) in zip(positions, sources) {
            if let group = doubt(source, at: position) { doubted.insert(group) }
        }
        guard !doubted.isEmpty else {
            // A live consumer is served on its own thread.
            let allowance = reads.immediateAllowance(maxBytes: maxBytes)
            var fetched = collect(sources, positions, .memory(maxBytes: allowance.maxBytes), isolation, confirmed: [])
            if fetched.needsDisk { return read(sources, positions, maxBytes, isolation, confirmed: [], completion) }
            fetched.grant = allowance.keep(bytes: fetched.heldBytes)
            return completion(fetched)
        }
        inbox.confirm(doubted.sorted(), timeout: Self.confirmationTimeout) { [self] confirmed in
            let settled = positions.map { position in
                let found = source(of: position)
                guard let group = doubt(found, at: position), !confirmed.contains(group) else {
                    return found
                }
                return .failure(.unavailable("no majority has confirmed this node's view of the partition; try again"))
            }
            read(settled, positions, maxBytes, isolation, confirmed: confirmed, completion)
        }
    }

    private func source(of position: FetchPosition) -> Source {
        var topic: TopicRecord?
        return source(of: position, lastTopic: &topic)
    }

    /// - Parameter lastTopic: that of the previous position, because a request names hundreds of a topic's partitions.
    private func source(of position: FetchPosition, lastTopic: inout TopicRecord?) -> Source {
        let (topic, number): (String, UInt32) = (position.topic, position.partition)
        if let id = position.repeatsReadOf {
            return topics.partition(GroupID(rawValue: id)).map { .success(.init($0, statuses.status(of: $0.group))) }
                ?? .failure(.unavailable("\(topic)-\(number) has left this node"))
        }
        if lastTopic?.name.utf8.elementsEqual(topic.utf8) != true {
            if let error = BrokerLimits.check(lengthOf: topic) ?? BrokerLimits.check(access: topic) {
                return .failure(error)
            }
            lastTopic = topics.record(topic)
        }
        guard let group = lastTopic?.group(of: number) else {
            return .failure(.invalid(.unknownTopic, "there is no partition \(number) of a topic \(topic.excerpt)"))
        }
        let status = statuses.status(of: group)
        // A follower that is cut off would let its reader wait for records that only other replicas get.
        let replica = position.replica == .any && status?.leader != nil ? ReadReplica.any : .leader
        return Result { () throws(RequestError) in
            try .init(readable(group, with: status, topic, number, from: replica, offset: position.offset), status)
        }
    }

    private func followsCompacted(_ replica: FetchedPartitions.Replica) -> Bool {
        !replica.isLeader && topics.record(replica.local.topic)?.settings.compacts == true
    }

    /// The group that must be confirmed before a read from this source is answered.
    private func doubt(_ source: Source, at position: FetchPosition) -> GroupID? {
        switch source {
        case .success where position.repeatsReadOf != nil: nil
        case .success(let replica):
            replica.local.isBeyondLog(position.offset) || followsCompacted(replica) ? replica.local.group : nil
        case .failure(.invalid(.unknownTopic, _)): GroupID.controller
        case .failure: nil
        }
    }

    private func collect(
        _ sources: [Source], _ positions: [FetchPosition], _ origin: FetchedPartitions.Source,
        _ isolation: Isolation, confirmed: Set<GroupID>
    ) -> FetchedPartitions {
        FetchedPartitions(
            reading: sources, at: positions, from: origin, isolation: isolation, confirmed: confirmed, pool: recent
        ) { group, damage in
            inbox.post(.run { $0.noteDamage(of: group, "\(damage)") }, lane: .control)
        }
    }

    private func read(
        _ sources: [Source], _ positions: [FetchPosition], _ maxBytes: Int,
        _ isolation: Isolation, confirmed: Set<GroupID>, _ completion: @escaping @Sendable (FetchedPartitions) -> Void
    ) {
        var (needsDisk, size) = (false, ReadSize())
        for case (.success(let replica), let position) in zip(sources, positions) {
            let local = replica.local
            let end = local.knownOffsets.map { isolation == .committed ? $0.stableOffset : $0.highWatermark }
            if let end, position.offset >= end { continue }
            needsDisk = true
            // Any partition's first batch may be read, if only to find that it does not fit.
            let part = local.sizeOfRead(from: position.offset, isolation: .uncommitted)
            // A repeated read must not shrink, because its answer has announced these batches.
            let least = position.repeatsReadOf == nil ? part.firstBytes : position.maxBytes
            size = ReadSize(
                firstBytes: max(size.firstBytes, least),
                allBytes: size.allBytes + min(part.allBytes, max(position.maxBytes, 0)))
        }
        guard needsDisk else { return completion(collect(sources, positions, .none, isolation, confirmed: confirmed)) }
        reads.submit(size, maxBytes: min(maxBytes, BrokerLimits.fetchBytesMax)) { [self] admission in
            switch admission {
            case .success(let allowance):
                let origin = FetchedPartitions.Source.disk(maxBytes: allowance.maxBytes, readsAhead)
                var fetched = collect(sources, positions, origin, isolation, confirmed: confirmed)
                fetched.grant = allowance.keep(bytes: fetched.heldBytes)
                readsAhead.expect(fetched.nextReads)
                completion(fetched)
            // An answer without records slows the consumer down. An error would make it look for another leader.
            case .failure(let error) where error == .noMemoryForReads:
                completion(collect(sources, positions, .none, isolation, confirmed: confirmed))
            case .failure(let error): completion(FetchedPartitions(failing: positions.count, with: error))
            }
        }
    }

    /// Finds the end of a term. Completes with nil for a future term. The ends of earlier terms are committed and never
    /// change, so only the others wait for a majority to confirm the leader.
    package func end(
        ofTerm term: UInt64, topic: String, partition: UInt32,
        completion: @escaping @Sendable (Result<TermEnd?, RequestError>) -> Void
    ) {
        locate(topic, partition, timeout: Self.confirmationTimeout, completion) { [self] group in
            do throws(RequestError) {
                let local = try readable(group, topic, partition, from: .leader)
                let find: @Sendable (Partition) -> Void = { [blocking] local in
                    let isTaken = blocking.offer { completion(local.end(ofTerm: term)) }
                    if !isTaken { completion(.failure(.tooManyReads)) }
                }
                if term < local.appliedTerm { return find(local) }
                confirmEnd(of: local, from: .leader, completion, find)
            } catch {
                completion(.failure(error))
            }
        }
    }
}

extension Partition {
    /// Whether an offset is beyond the records that are committed or on their way. A producer with `Acks.leader`
    /// learns offsets that are not committed yet.
    func isBeyondLog(_ offset: UInt64) -> Bool { offset > highWatermark && offset > log.nextOffset }

    /// See ``ReplicatedBroker/end(ofTerm:topic:partition:completion:)``. Blocks on the disk.
    fileprivate func end(ofTerm term: UInt64) -> Result<TermEnd?, RequestError> {
        let current = appliedTerm
        guard term < current else {
            return .success(term == current ? TermEnd(term: term, offset: max(highWatermark, log.nextOffset)) : nil)
        }
        if let end = baseEnd(ofTerm: term) { return .success(end) }
        // Terms never fall along a log, so bisection finds the first entry of a later one.
        var (low, high): (UInt64, UInt64) = (log.firstIndex, log.lastIndex + 1)
        while low < high {
            let middle = low + (high - low) / 2
            if log.term(at: middle) ?? 0 > term { high = middle } else { low = middle + 1 }
        }
        do throws(SegmentedLogError) {
            // The log has no such entry if all its records were removed.
            let offset = try log.header(at: low)?.baseOffset ?? highWatermark
            let before = log.term(at: low - 1) ?? 0
            return .success(TermEnd(term: before == 0 ? term : min(before, term), offset: max(offset, logStartOffset)))
        } catch {
            return .failure(.storage("\(error)"))
        }
    }
}
