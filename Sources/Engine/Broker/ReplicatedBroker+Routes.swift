// What a client needs to reach the partitions: the wait for the first leaders of new ones, and a description that costs
// the partitions nothing. A partition that has ever had records, or has lost its majority, must never delay an answer.
package import Cluster
import Raft
import Synchronization

/// How new the routes to known topics must be.
package enum RouteFreshness: Sendable {
    /// The controller must confirm them.
    case confirmed
    /// The node waits a moment for that, but not for a slow controller or its election. Nor does it wait while the
    /// topics move: clients then ask all the time for leaders, of which the controller knows nothing.
    case preferred
    /// A node that is in contact with the controller answers at once.
    case known
}

extension ReplicatedBroker {
    /// Nanoseconds between two looks at the new partitions.
    private static let lookInterval: UInt64 = 5_000_000
    /// Nanoseconds in which the next partition must get its leader, or the wait ends.
    private static let standstillTime: UInt64 = 5_000_000_000
    /// Milliseconds that a confirmation may take if the node can answer without it, or expects none.
    private static let shortWaitMilliseconds: UInt32 = 250

    /// Completes once this node has every topic that was created before the call, with a closure that describes the
    /// named ones. Call that on another thread, because thousands of partitions take milliseconds.
    ///
    /// Unlike ``describe(topics:waitMilliseconds:completion:)``, it wakes no partition. So it may name a leader that
    /// has just been deposed, and the offsets prove nothing.
    /// - Parameter freshness: it counts only if the node knows all the named topics.
    package func routes(
        to names: [String], _ freshness: RouteFreshness,
        completion: @escaping @Sendable (Result<@Sendable () -> ClusterDescription, RequestError>) -> Void
    ) {
        guard inbox.counters.hearsMajority.load(ordering: .relaxed) else {
            return describe(topics: names, waitMilliseconds: Self.shortWaitMilliseconds) { result in
                completion(result.map { cluster in { @Sendable in cluster } })
            }
        }
        let isKnown = freshness != .confirmed && !names.isEmpty && names.allSatisfy { topics.record($0) != nil }
        let routes: @Sendable () -> ClusterDescription = { [self] in describe(records(named: names)) { _ in true } }
        if isKnown, reachesController,
            freshness == .known || records(named: names).contains(where: { $0.partitions.contains(where: \.isMoving) })
        {
            return completion(.success(routes))
        }
        let timeout = isKnown ? UInt64(Self.shortWaitMilliseconds) * 1_000_000 : Self.confirmationTimeout
        catchUp(timeout: timeout) { [self] result in
            if case .failure(let error) = result, !(isKnown && reachesController) { return completion(.failure(error)) }
            completion(.success(routes))
        }
    }

    private var reachesController: Bool {
        inbox.counters.hearsMajority.load(ordering: .relaxed)
            && !inbox.counters.lacksController.load(ordering: .relaxed) && statuses.outage(of: .controller) == nil
    }

    package func awaitLeaders(
        of names: [String], withOwnReplicas: Bool, waitMilliseconds: UInt32, completion: @escaping @Sendable () -> Void
    ) {
        let (now, records) = (clock(), names.compactMap(topics.record))
        let partitions = records.flatMap { topic in topic.partitions.indices.map { (topic: topic.id, number: $0) } }
        let end = now + UInt64(waitMilliseconds) * 1_000_000
        look(at: partitions[...], withOwnReplicas, until: end, progressed: now, completion)
    }

    private func look(
        at partitions: ArraySlice<(topic: UInt64, number: Int)>, _ withOwnReplicas: Bool, until end: UInt64,
        progressed: UInt64, _ completion: @escaping @Sendable () -> Void
    ) {
        let rest = partitions.drop { partition in
            topics.record(id: partition.topic).map { !isOpening(partition.number, of: $0, withOwnReplicas) } ?? true
        }
        let now = clock()
        let progressed = rest.count < partitions.count ? now : progressed
        guard !rest.isEmpty, now < min(end, progressed + Self.standstillTime) else { return completion() }
        inbox.post(
            .run { [self] host in
                host.after(Self.lookInterval) { [self] in
                    look(at: rest, withOwnReplicas, until: end, progressed: progressed, completion)
                }
            }, lane: .control)
    }

    /// Whether a partition without records is about to get a leader that serves.
    /// - Parameter withOwnReplica: this node's replica must have heard from that leader too.
    func isOpening(_ number: Int, of topic: TopicRecord, _ withOwnReplica: Bool = false) -> Bool {
        let record = topic.partitions[number]
        let status = statuses.status(of: record.group)
        guard status?.lastIndex ?? 0 <= 1, !record.isMoving else { return false }
        if status?.role == .leader { return topics.partition(record.group)?.appliedTerm == 0 }
        let isBehind = withOwnReplica && status?.leader == nil && topic.isHeld(UInt32(number), by: member.id)
        guard isBehind || statuses.leader(of: record.group) == nil, statuses.outage(of: record.group) == nil,
            inbox.counters.hearsMajority.load(ordering: .relaxed)
        else { return false }
        return record.replicas.count(where: silentMembers.contains) * 2 < record.replicas.count
    }
}
