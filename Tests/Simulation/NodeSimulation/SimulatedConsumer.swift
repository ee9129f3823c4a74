// A simulated member of a consumer group. Like every client, it stops reading when its session may have expired, and it
// reports released partitions before others get them. A shared ledger records commits and violations.
import Cluster
import ConsumerGroups
import GroupService
import StrataNode
import Synchronization
import Testing

/// The acknowledged commits and the violations of all consumers in a run.
final class GroupLedger: Sendable {
    /// Highest offset of each partition whose commit was acknowledged.
    private let committed = Mutex<[TopicPartition: UInt64]>([:])
    private let problems = Mutex<[String]>([])

    func commit(_ offsets: [TopicPartition: UInt64]) {
        committed.withLock { $0.merge(offsets, uniquingKeysWith: max) }
    }

    var acknowledged: [TopicPartition: UInt64] { committed.withLock { $0 } }

    func report(_ problem: String) { problems.withLock { $0.append(problem) } }

    var found: [String] { problems.withLock { $0 } }
}

final class SimulatedConsumer: Sendable {
    fileprivate struct State {
        var epoch: Int32 = 0
        /// The next offset to read in each owned partition; nil until the committed offset is known.
        var owned: [TopicPartition: UInt64?] = [:]
        /// Until this time (nanoseconds on the world's clock), no other member owns this one's partitions.
        var sessionEnd: UInt64 = 0
        var nextHeartbeat: UInt64 = 0
        var isAsking = false
        var isCommitting = false
        var isDead = false
        /// The consumer does nothing until this time, then resumes unaware of the pause.
        var pausedUntil: UInt64 = 0
        var target = 0
        /// When the oldest request without an answer was sent.
        var waitingSince: UInt64?
        /// Counts the connections. An answer on an earlier one never arrives.
        var connection = 0
        /// The partitions of the last heartbeat; nil if that has failed.
        var reported: Set<TopicPartition>?
    }

    static let group = "billing"
    static let sessionTimeoutMs: UInt32 = 2_000
    /// In nanoseconds, with a margin of 10% for clock error and rounding.
    private static let session: UInt64 = UInt64(sessionTimeoutMs) * 900_000
    private static let heartbeatInterval: UInt64 = 400_000_000

    let id: String
    private let speaksKafka: Bool
    private let ledger: GroupLedger
    private let state = Mutex(State())

    /// - Parameter speaksKafka: whether it subscribes by a pattern, and names only what has changed.
    init(_ id: String, ledger: GroupLedger, speaksKafka: Bool = false) {
        (self.id, self.speaksKafka) = (id, speaksKafka)
        self.ledger = ledger
    }

    /// The partitions that the consumer may read at `now`.
    func owned(at now: UInt64) -> Set<TopicPartition> {
        state.withLock { $0.isDead || now >= $0.sessionEnd ? [] : Set($0.owned.keys) }
    }

    /// The process is killed.
    func kill() { state.withLock { $0.isDead = true } }

    func pause(until time: UInt64) { state.withLock { $0.pausedUntil = time } }

    /// Reads, commits and sends a heartbeat, each if it is due.
    /// - Parameter others: all members of the group, including dead ones.
    func step(in cluster: SimulatedCluster, _ others: [SimulatedConsumer]) {
        let now = cluster.world.now
        let (heartbeat, commit) = state.withLock { state -> (GroupHeartbeat?, [NamedOffset]) in
            guard !state.isDead, now >= state.pausedUntil else { return (nil, []) }
            if now >= state.sessionEnd { state.lose() }
            state.giveUpSilentNode(now: now)
            let offsets = state.isCommitting || state.epoch == 0 ? [] : state.read()
            if !offsets.isEmpty { state.isCommitting = true }
            guard !state.isAsking, now >= state.nextHeartbeat else { return (nil, offsets) }
            state.isAsking = true
            var heartbeat = GroupHeartbeat(group: Self.group, memberID: id, memberEpoch: state.epoch, time: 0)
            heartbeat.sessionTimeoutMs = Self.sessionTimeoutMs
            heartbeat.rebalanceTimeoutMs = 5_000
            if state.epoch == 0 { heartbeat.subscribedTopics = [TopicOracle.topic] }
            let isKnown = state.reported == Set(state.owned.keys)
            state.reported = Set(state.owned.keys)
            if !speaksKafka || !isKnown { heartbeat.ownedPartitions = Array(state.owned.keys) }
            return (heartbeat, offsets)
        }
        // A paused process answers nothing, but a call into it would get its stale hint of the leader.
        let target = cluster.nodes[state.withLock { $0.target } % cluster.nodes.count]
        let node = target.pausedUntil > now ? nil : target.node
        if let heartbeat { send(heartbeat, to: node, in: cluster, others) }
        if !commit.isEmpty { send(commit, to: node) }
    }

    private func send(
        _ heartbeat: GroupHeartbeat, to node: Node?, in cluster: SimulatedCluster, _ others: [SimulatedConsumer]
    ) {
        let sent = cluster.world.now
        let names = cluster.nodes.map(\.member.name)
        let world = cluster.world
        guard let node else { return finish(.failure(.unavailable("down")), sent, sent, names, []) }
        let others = others.filter { $0 !== self }
        let connection = state.withLock { $0.connection }
        // The world's thread is the only one that runs anything.
        nonisolated(unsafe) let clock = world
        let groups = node.consumerGroups
        let completion: @Sendable (Result<HeartbeatAnswer, RequestError>) -> Void = { [self] result in
            guard state.withLock({ $0.connection == connection }) else { return }
            finish(result, sent, clock.now, names, others)
            fetchOffsets(from: groups)
        }
        guard speaksKafka else { return groups.heartbeat(heartbeat, completion: completion) }
        var unnamed = heartbeat
        let pattern = unnamed.subscribedTopics.take()?.first.map { "^\($0)|absent-.*" }
        let changes = KafkaHeartbeat(
            unnamed, rebalanceTimeoutMs: pattern == nil ? nil : heartbeat.rebalanceTimeoutMs, pattern: pattern,
            readable: .all)
        groups.heartbeat(changes, completion: completion)
    }

    private func finish(
        _ result: Result<HeartbeatAnswer, RequestError>, _ sent: UInt64, _ now: UInt64, _ names: [String],
        _ others: [SimulatedConsumer]
    ) {
        let taken = state.withLock { state -> Set<TopicPartition> in
            state.isAsking = false
            guard !state.isDead else { return [] }
            if case .failure = result { state.reported = nil }
            switch result {
            case .success(let answer): return state.take(answer, sent: sent, session: Self.session, now: now)
            case .failure(.notLeader(let leader)):
                state.target = names.firstIndex { $0 == leader?.name } ?? (state.target + 1) % names.count
            case .failure(.invalid(let kind, _)) where kind.groupErrorCode == 25 || kind.groupErrorCode == 110:
                state.lose()
                state.nextHeartbeat = now
                return []
            case .failure: state.target = (state.target + 1) % names.count
            }
            state.nextHeartbeat = now + 50_000_000
            return []
        }
        for other in others {
            let shared = other.owned(at: now).intersection(taken)
            if !shared.isEmpty { ledger.report("\(now): \(id) takes \(shared.count) partitions that \(other.id) has") }
        }
    }

    /// Fetches the committed offsets of newly assigned partitions.
    private func fetchOffsets(from groups: ReplicatedGroups) {
        // Else it could resume before an offset that its own commit is about to store.
        let missing = state.withLock { $0.isCommitting ? [] : $0.owned.filter { $0.value == nil }.map(\.key) }
        guard !missing.isEmpty else { return }
        let (expected, asker) = (ledger.acknowledged, state.withLock { ($0.connection, $0.epoch) })
        groups.offsets(of: Self.group) { [self] result in
            guard case .success(let offsets) = result else { return }
            let known = Dictionary(uniqueKeysWithValues: offsets.map { ($0.value.partition, $0.value.offset) })
            for (partition, offset) in expected where known[partition, default: 0] < offset {
                ledger.report(
                    "\(id): the offset \(offset) of \(partition) went back to \(known[partition, default: 0])")
            }
            state.withLock { state in
                // The partition may have had another owner since.
                guard (state.connection, state.epoch) == asker else { return }
                for partition in missing {
                    if case .some(.none) = state.owned[partition] {
                        state.owned[partition] = known[partition, default: 0]
                    }
                }
            }
        }
    }

    private func send(_ offsets: [NamedOffset], to node: Node?) {
        guard let node else { return state.withLock { $0.isCommitting = false } }
        let (epoch, connection) = state.withLock { ($0.epoch, $0.connection) }
        let commit = NamedCommit(group: Self.group, member: id, epoch: epoch, offsets: offsets)
        node.consumerGroups.commit([commit]) { [self] results in
            guard state.withLock({ $0.connection == connection }) else { return }
            state.withLock { $0.isCommitting = false }
            guard case .success = results[0] else { return }
            let places = offsets.map { (TopicPartition(topic: $0.topicID, partition: $0.partition), $0.offset) }
            ledger.commit(Dictionary(uniqueKeysWithValues: places))
        }
    }
}

extension SimulatedConsumer.State {
    /// The session may be over: it reads nothing any more and joins anew.
    fileprivate mutating func lose() {
        (owned, epoch, reported) = ([:], 0, nil)
    }

    /// Goes to the next node if this one has left a request without an answer for longer than any timeout of its own.
    fileprivate mutating func giveUpSilentNode(now: UInt64) {
        waitingSince = isAsking || isCommitting ? waitingSince ?? now : nil
        guard let waitingSince, now > waitingSince + 6_000_000_000 else { return }
        lose()
        (isAsking, isCommitting, self.waitingSince) = (false, false, nil)
        (target, connection) = (target + 1, connection + 1)
    }

    /// Reads a record of each partition.
    fileprivate mutating func read() -> [NamedOffset] {
        owned.keys.sorted().compactMap { partition in
            guard let known = owned[partition], let offset = known else { return nil }
            owned[partition] = offset + 1
            return NamedOffset(
                topic: TopicOracle.topic, topicID: partition.topic, partition: partition.partition, offset: offset + 1)
        }
    }

    /// Adopts the coordinator's assignment and returns the new partitions.
    fileprivate mutating func take(
        _ answer: HeartbeatAnswer, sent: UInt64, session: UInt64, now: UInt64
    ) -> Set<TopicPartition> {
        guard sent + session > now else {
            lose()
            nextHeartbeat = now
            return []
        }
        sessionEnd = max(sessionEnd, sent + session)
        epoch = answer.memberEpoch
        let assignment = Set(answer.assignment)
        let hasLost = owned.keys.contains { !assignment.contains($0) }
        let taken = assignment.subtracting(owned.keys)
        owned = owned.filter { assignment.contains($0.key) }
        for partition in taken { owned[partition] = .some(nil) }
        nextHeartbeat = hasLost ? now : now + 400_000_000
        return taken
    }
}
