// The life of one member: heartbeats, partitions that come and go, commits, and a departure. Its one rule is that
// nobody else may have what it reads: it counts its session from when a heartbeat was sent, which is before the
// coordinator counts it, and says that it has given a partition up only when its reader is done with it.
internal import GRPCCore
internal import StrataProtocol
internal import SwiftProtobuf
internal import Synchronization

final class Membership: Sendable {
    /// Share of a time-out that the client allows itself; the rest is for two clocks that don't run alike.
    private static let safeShare = 0.9
    /// Between two heartbeats at most: what others give up reaches this member with the next one.
    private static let heartbeatIntervalMax = Duration.seconds(1)
    /// Before a failed heartbeat is tried again.
    private static let retryPause = Duration.milliseconds(100)
    /// The longest that the end of a membership takes.
    private static let leavingTime = Duration.seconds(3)

    private struct State {
        /// 0: it has to join.
        var epoch: Int32 = 0
        /// Commits come one after the other, so that an older one is never the last.
        var lastCommit: Task<Void, any Error>?
    }

    let ownership: Ownership
    private let client: StrataClient
    private let group: String
    private let topics: [String]
    private let options: ConsumerOptions
    private let id: String
    private let state = Mutex(State())

    init(client: StrataClient, group: String, topics: [String], options: ConsumerOptions) {
        self.client = client
        self.group = group
        self.topics = topics
        self.options = options
        id = [UInt64.random(in: 0...(.max)), UInt64.random(in: 0...(.max))].map { String($0, radix: 36) }.joined()
        ownership = Ownership(recordsMax: options.recordsPerPartitionMax)
    }

    private var epoch: Int32 { state.withLock { $0.epoch } }
    /// How long one request may take: heartbeats must not wait for it until the session is over.
    private var patience: Duration { min(options.sessionTimeout / 3, client.options.requestTimeout) }

    // MARK: heartbeats

    /// Keeps the membership until it is cancelled.
    func run() async {
        async let committing: Void = commitRegularly()
        while !Task.isCancelled, !ownership.isClosed {
            if ownership.isOver { rejoin() }
            if ownership.hasRevoked {
                // Whoever gets them begins behind this. Without it, it reads a little twice.
                try? await commit(includesCurrent: false)
                ownership.dropRevoked()
            }
            await ownership.waitForReader(await beat())
        }
        _ = await committing
    }

    /// Everything may belong to others: begins anew.
    private func rejoin() {
        ownership.loseAll()
        state.withLock { $0.epoch = 0 }
    }

    /// One heartbeat.
    /// - Returns: how long to wait before the next.
    private func beat() async -> Duration {
        let request = heartbeat()
        let answer: (response: Strata_V1_GroupHeartbeatResponse, sent: ContinuousClock.Instant)
        do throws(ClientError) {
            answer = try await send(request)
        } catch {
            if error.code == .closed || error.code == .invalid || error.isRefusal { ownership.fail(error) }
            return Self.retryPause
        }
        guard !answer.response.hasError else { return refused(answer.response.error) }
        // Nobody has renewed what was over when the answer came.
        let end = answer.sent + options.sessionTimeout * Self.safeShare
        guard ContinuousClock.now < end else { return .zero }
        state.withLock { $0.epoch = answer.response.memberEpoch }
        let assigned = answer.response.assignment.flatMap { topic in
            topic.partitions.map { OwnedPartition(topic: topic.topic, topicID: topic.topicID, number: $0) }
        }
        let new = ownership.assign(
            Set(assigned), until: end, revocationEnd: answer.sent + options.rebalanceTimeout * Self.safeShare)
        if !new.isEmpty { await begin(new) }
        // Somebody waits for what this member has lost.
        if ownership.hasRevoked { return .zero }
        return min(.milliseconds(Int(answer.response.heartbeatIntervalMs)), Self.heartbeatIntervalMax)
    }

    private func heartbeat() -> Strata_V1_GroupHeartbeatRequest {
        let owned = ownership.all
        var request = Strata_V1_GroupHeartbeatRequest()
        request.group = group
        request.memberID = id
        request.memberEpoch = epoch
        if let instance = options.instanceID { request.instanceID = instance }
        request.clientID = options.clientID
        request.sessionTimeoutMs = StrataClient.milliseconds(options.sessionTimeout)
        request.rebalanceTimeoutMs = StrataClient.milliseconds(options.rebalanceTimeout)
        request.assignor = options.assignor ?? ""
        if request.memberEpoch == 0 { request.subscribedTopics = .with { $0.names = topics } }
        request.owned = .with { list in
            for partition in owned {
                if list.topics.last?.topicID != partition.topicID {
                    list.topics.append(.with { $0.topicID = partition.topicID })
                }
                list.topics[list.topics.count - 1].partitions.append(partition.number)
            }
        }
        return request
    }

    private func send(
        _ request: Strata_V1_GroupHeartbeatRequest
    ) async throws(ClientError) -> (response: Strata_V1_GroupHeartbeatResponse, sent: ContinuousClock.Instant) {
        let (client, group) = (client, group)
        typealias Answer = (response: Strata_V1_GroupHeartbeatResponse, sent: ContinuousClock.Instant)
        return try await client.retrying(first: client.coordinators.leader(group, 0), until: .now + patience) {
            (address, options) async -> Attempt<Answer> in
            let sent = ContinuousClock.now
            let result: Attempt<Strata_V1_GroupHeartbeatResponse> = await client.attempt(at: address) {
                try await $0.heartbeat(request, options: options)
            } error: {
                $0.hasError ? $0.error : nil
            }
            switch result {
            case .done(let response):
                client.coordinators.learn(group, 0, address)
                return .done((response, sent))
            case .retry(let error, let coordinator):
                client.coordinators.learn(group, 0, coordinator)
                return .retry(error, leader: coordinator)
            case .failed(let error): return .failed(error)
            }
        }
    }

    /// The coordinator does not want this member as it is.
    private func refused(_ error: Strata_V1_GroupError) -> Duration {
        switch error.code {
        case .groupErrorUnknownMemberID, .groupErrorFencedMemberEpoch:
            rejoin()
            return .zero
        case .groupErrorStorage, .groupErrorRequestTimedOut: return Self.retryPause
        default:
            // It would be refused again; the reader has to know.
            ownership.loseAll()
            ownership.fail(ClientError(error))
            return options.sessionTimeout
        }
    }

    // MARK: reading

    private func begin(_ partitions: [OwnedPartition]) async {
        var offsets: [OwnedPartition: UInt64] = [:]
        while true {
            do throws(ClientError) {
                for offset in try await client.storedOffsets(of: group, until: .now + patience) {
                    let partition = OwnedPartition(
                        topic: offset.topic, topicID: offset.topicID, number: offset.partition)
                    offsets[partition] = offset.offset
                }
                break
            } catch {
                if error.isRefusal { return ownership.fail(error) }
                // Without the offsets nothing can be read, and others should not wait for it.
                if ownership.isOver || Task.isCancelled { return }
            }
        }
        for partition in partitions {
            let offset = offsets[partition]
            ownership.begin(partition, at: offset, Task { await read(partition, from: offset.map { .offset($0) }) })
        }
    }

    private func read(_ partition: OwnedPartition, from committed: ConsumeStart?) async {
        var reading = ReadOptions()
        reading.allowsFollowers = options.allowsFollowers
        reading.bufferBytesMax = 1 << 20
        var start = committed ?? options.start
        // Known from the first stream on: the offsets of another topic of that name are other records.
        var partitionID: UInt64 = 0
        while !Task.isCancelled {
            let position = ConsumePosition(start, of: partitionID)
            do throws(ClientError) {
                let records = client.records(
                    of: partition.topic, partition: partition.number, at: position, options: reading)
                for try await record in records {
                    guard await ownership.offer(record, of: partition) else { return }
                    start = .offset(record.offset + 1)
                }
            } catch {
                switch error.code {
                case .offsetOutOfRange:
                    // Retention has removed what the group had not read.
                    start = error.nextOffset.map { .offset($0) } ?? .earliest
                case .unavailable, .unknown, .storage: break
                // It was deleted, which the group learns too.
                case .unknownTopic, .closed: return
                default: return ownership.fail(error)
                }
            }
            partitionID = position.partitionID
            try? await Task.sleep(for: Self.retryPause)
        }
    }

    // MARK: commits

    private func commitRegularly() async {
        guard let interval = options.commitInterval else { return }
        while (try? await Task.sleep(for: interval)) != nil, !ownership.isClosed {
            // The next one commits the same and more.
            try? await commit(includesCurrent: false)
        }
    }

    func commit(includesCurrent: Bool) async throws(ClientError) {
        let task = state.withLock { state in
            let previous = state.lastCommit
            let task = Task {
                _ = await previous?.result
                try await send(ownership.uncommitted(includesCurrent: includesCurrent))
            }
            state.lastCommit = task
            return task
        }
        do {
            try await task.value
        } catch {
            throw error as? ClientError ?? ClientError(.unknown, "\(error)")
        }
    }

    private func send(_ offsets: [OwnedPartition: UInt64]) async throws(ClientError) {
        guard !offsets.isEmpty else { return }
        let deadline = ContinuousClock.now + patience
        while true {
            let epoch = epoch
            var request = Strata_V1_CommitOffsetsRequest()
            request.group = group
            request.memberID = id
            request.memberEpoch = epoch
            request.offsets = offsets.sorted { $0.key < $1.key }.map { partition, offset in
                .with {
                    $0.topic = partition.topic
                    $0.topicID = partition.topicID
                    $0.partition = partition.number
                    $0.offset = offset
                }
            }
            let message = request
            do throws(ClientError) {
                try await client.commit(message, until: deadline)
                return ownership.noteCommitted(offsets)
            } catch {
                // A heartbeat that is under way brings the new epoch.
                guard error.code == .sessionExpired, ContinuousClock.now + Self.retryPause < deadline,
                    self.epoch != 0, !ownership.isOver, (try? await Task.sleep(for: Self.retryPause)) != nil,
                    self.epoch != epoch
                else { throw error }
            }
        }
    }

    // MARK: the end

    /// Commits what was processed and gives everything to the others.
    /// - Parameter isDone: the reader is done with its newest record too.
    func leave(_ running: Task<Void, Never>, isDone: Bool) async {
        if isDone { ownership.finishCurrent() }
        ownership.close()
        running.cancel()
        await running.value
        let isMember = epoch != 0 && !ownership.isOver
        let deadline = ContinuousClock.now + Self.leavingTime
        if isMember {
            if options.commitInterval != nil { try? await commit(includesCurrent: false) }
            ownership.loseAll()
            var request = Strata_V1_LeaveGroupRequest()
            request.group = group
            request.memberID = id
            if let instance = options.instanceID {
                request.instanceID = instance
                request.comesBack = true
            }
            let message = request
            _ = try? await client.askCoordinator(of: group, until: deadline) {
                try await $0.leaveGroup(message, options: $1)
            } error: {
                $0.hasError ? $0.error : nil
            }
        }
        ownership.loseAll()
    }
}
