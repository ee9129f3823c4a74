// Runs one member of a consumer group: heartbeats, assignments, commits and leaving. No other member may own a
// partition that this member reads. So the member counts its session from when it sent a heartbeat, earlier than the
// coordinator does, and releases a partition only after its reader is done with it.
internal import GRPCCore
internal import StrataProtocol
internal import SwiftProtobuf
internal import Synchronization

final class Membership: Sendable {
    /// The fraction of a time-out that the client uses. The rest allows for clock drift.
    private static let safeShare = 0.9
    /// The longest pause after an accepted heartbeat. Partitions that others release arrive with the next heartbeat.
    private static let heartbeatIntervalMax = Duration.seconds(1)
    /// The pause before a failed heartbeat or commit is retried.
    private static let retryPause = Duration.milliseconds(100)
    /// The deadline of the leave request, counted from before the last commit.
    private static let leavingTime = Duration.seconds(3)

    private struct State {
        /// 0 while the member has not joined.
        var epoch: Int32 = 0
        /// Commits run in order, so that an older one can't overwrite a newer one unless it arrives after its time-out.
        var lastCommit: Task<Void, any Error>?
        /// Why the last request to the coordinator failed.
        var problem: ClientError?
    }

    /// The offsets that a commit includes.
    enum CommitScope {
        /// Only the start offsets of the partitions that have no committed offset.
        case starts
        /// The start offsets, and the offsets of the processed records.
        case processed
        /// Like `processed`, plus the record that the reader is processing.
        case delivered
    }

    let ownership: Ownership
    private let client: StrataClient
    let group: String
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
        ownership = Ownership(recordsMax: options.recordsPerPartitionMax, clock: client.clock)
    }

    private var clock: ClientClock { client.clock }
    private var epoch: Int32 { state.withLock { $0.epoch } }
    /// The time limit for one request: at most a third of the session, because heartbeats may wait for it.
    private var timeout: Duration { min(options.sessionTimeout / 3, client.options.requestTimeout) }

    /// The problems that keep the member from reading at the moment.
    var problems: [ClientError] { [state.withLock { $0.problem }].compactMap(\.self) + ownership.problems }

    /// Reports a failed request. A final failure ends the consumer.
    private func report(_ error: ClientError) {
        if Self.isFinal(error) { return ownership.fail(error) }
        state.withLock { $0.problem = ClientError(error.code, "a request for group \(group) failed: \(error)") }
    }

    /// Whether a request to the coordinator would fail in the same way again.
    private static func isFinal(_ error: ClientError) -> Bool {
        error.code == .closed || error.code == .invalid || error.isRefusal
    }

    // MARK: heartbeats

    /// Keeps the membership until it is cancelled.
    func run() async {
        guard let plan = await startPlan() else { return }
        async let committing: Void = commitRegularly()
        while !Task.isCancelled, !ownership.isClosed {
            if ownership.isOver { rejoin() }
            if ownership.hasRevoked {
                // The next owner resumes at the last commit. Without this one, some records are read twice.
                await commitBeforeRelease()
                ownership.dropRevoked()
            }
            await ownership.waitForReader(await sendHeartbeat(plan))
        }
        _ = await committing
    }

    /// Drops all partitions, which other members may own by now, and joins again with the next heartbeat.
    private func rejoin() {
        ownership.loseAll()
        state.withLock { $0.epoch = 0 }
    }

    /// One heartbeat.
    /// - Returns: how long to wait before the next.
    private func sendHeartbeat(_ plan: StartPlan) async -> Duration {
        let request = heartbeat()
        let answer: (response: Strata_V1_GroupHeartbeatResponse, sent: ClientClock.Instant)
        do throws(ClientError) {
            answer = try await send(request)
        } catch {
            report(error)
            return Self.retryPause
        }
        state.withLock { $0.problem = nil }
        guard !answer.response.hasError else { return refused(answer.response.error) }
        // A response that arrives too late does not renew the session.
        let end = answer.sent + options.sessionTimeout * Self.safeShare
        guard clock.now < end else { return .zero }
        state.withLock { $0.epoch = answer.response.memberEpoch }
        let assigned = answer.response.assignment.flatMap { topic in
            topic.partitions.map { OwnedPartition(topic: topic.topic, topicID: topic.topicID, number: $0) }
        }
        let new = ownership.assign(
            Set(assigned), until: end, revocationEnd: answer.sent + options.rebalanceTimeout * Self.safeShare)
        let isPlaced = new.isEmpty ? true : await begin(new, plan)
        // Another member is waiting for the revoked partitions.
        if ownership.hasRevoked { return .zero }
        guard isPlaced else { return Self.retryPause }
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
    ) async throws(ClientError) -> (response: Strata_V1_GroupHeartbeatResponse, sent: ClientClock.Instant) {
        let (client, group) = (client, group)
        typealias Answer = (response: Strata_V1_GroupHeartbeatResponse, sent: ClientClock.Instant)
        return try await client.retrying(first: client.coordinators.leader(group, 0), until: clock.now + timeout) {
            (address, options) async -> Attempt<Answer> in
            let sent = client.clock.now
            let result = await client.attempt(at: address) {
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

    /// Handles a refused heartbeat. Returns the time to wait before the next one.
    private func refused(_ error: Strata_V1_GroupError) -> Duration {
        switch error.code {
        case .groupErrorUnknownMemberID, .groupErrorFencedMemberEpoch:
            rejoin()
            return .zero
        case .groupErrorStorage, .groupErrorRequestTimedOut: return Self.retryPause
        default:
            // A retry would be refused too, so report the error to the reader.
            ownership.loseAll()
            ownership.fail(ClientError(error))
            return options.sessionTimeout
        }
    }

    // MARK: reading

    /// Returns nil if the consumer has ended or failed first.
    private func startPlan() async -> StartPlan? {
        while true {
            do throws(ClientError) {
                return try await client.startPlan(
                    options.start, group: group, topics: topics, readsUncommitted: options.readsUncommitted,
                    timeout: timeout)
            } catch {
                report(error)
                guard !Self.isFinal(error), (try? await clock.sleep(for: Self.retryPause)) != nil else { return nil }
            }
        }
    }

    /// - Returns: false if an unfinished transaction holds an offset, so that its partition must wait.
    private func begin(_ assigned: [OwnedPartition], _ plan: StartPlan) async -> Bool {
        var offsets: [OwnedPartition: UInt64] = [:]
        var unstable: Set<AssignedPartition> = []
        while true {
            do throws(ClientError) {
                let stored = try await client.fetchOffsets(of: group, requiresStable: true, until: clock.now + timeout)
                for topic in stored.unstable {
                    unstable.formUnion(topic.partitions.map { AssignedPartition(topic: topic.topic, partition: $0) })
                }
                for offset in stored.offsets {
                    let partition = OwnedPartition(
                        topic: offset.topic, topicID: offset.topicID, number: offset.partition)
                    offsets[partition] = offset.offset
                }
                break
            } catch {
                report(error)
                // Reading needs the offsets. Stop retrying once other members may have the partitions.
                if Self.isFinal(error) || ownership.isOver || Task.isCancelled { return true }
                try? await clock.sleep(for: Self.retryPause)
            }
        }
        let partitions = assigned.filter {
            !unstable.contains(AssignedPartition(topic: $0.topic, partition: $0.number))
        }
        var resumed: [OwnedPartition: UInt64] = [:]
        for partition in partitions {
            let start: UInt64? =
                switch plan.start(of: partition) {
                case .offset(let offset) where plan.dependsOnTime: offset
                case .earliest: 0
                // The partition's first stream reports the start offset.
                case .offset, .latest, .timestamp: nil
                }
            resumed[partition] = ownership.place(partition, committed: offsets[partition], start: start)
        }
        let storing = plan.dependsOnTime ? Task { await storeStarts() } : nil
        for partition in partitions {
            let reader = PartitionReader(client: client, ownership: ownership, partition: partition, options: options)
            let (committed, resume) = (offsets[partition], resumed[partition])
            ownership.begin(
                partition,
                Task {
                    if committed == nil { await storing?.value }
                    await reader.run(from: resume.map { .offset($0) } ?? plan.start(of: partition))
                })
        }
        return partitions.count == assigned.count
    }

    // MARK: commits

    /// Commits the start offsets, and retries until that succeeds or the partitions are gone. Otherwise, after a crash,
    /// the next member would resolve `latest` again and skip records.
    private func storeStarts() async {
        while !ownership.isClosed, !ownership.unstoredStarts.isEmpty {
            do throws(ClientError) {
                try await commit(.starts)
            } catch {
                report(error)
                if Self.isFinal(error) { return }
                try? await clock.sleep(for: Self.retryPause)
            }
        }
    }

    /// Commits the offsets at which the next owner of a partition should resume.
    private func commitBeforeRelease() async {
        if options.commitInterval != nil {
            try? await commit(.processed)
        } else if options.start == .latest {
            try? await commit(.starts)
        }
    }

    private func commitRegularly() async {
        guard let interval = options.commitInterval else { return }
        while (try? await clock.sleep(for: interval)) != nil, !ownership.isClosed {
            // If this commit fails, the next one covers its offsets.
            try? await commit(.processed)
        }
    }

    func commit(_ scope: CommitScope) async throws(ClientError) {
        let task = state.withLock { state in
            let previous = state.lastCommit
            let task = Task {
                _ = await previous?.result
                try await send(scope)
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

    private func send(_ scope: CommitScope) async throws(ClientError) {
        let deadline = clock.now + timeout
        var includesCurrent = scope == .delivered
        while true {
            // Read the epoch first. Offsets from before a lost session must never be sent with a later epoch.
            let epoch = epoch
            let offsets =
                scope == .starts ? ownership.unstoredStarts : ownership.uncommitted(includesCurrent: includesCurrent)
            guard !offsets.isEmpty else { return }
            includesCurrent = false
            do throws(ClientError) {
                try await client.commit(request(offsets, epoch: epoch), until: deadline)
                return ownership.noteCommitted(offsets)
            } catch {
                // A heartbeat in flight may bring the new epoch.
                guard error.code == .sessionExpired || error.code == .unknown, clock.now + Self.retryPause < deadline,
                    self.epoch != 0, !ownership.isOver, (try? await clock.sleep(for: Self.retryPause)) != nil,
                    self.epoch != epoch
                else { throw error }
            }
        }
    }

    private func request(_ offsets: [OwnedPartition: UInt64], epoch: Int32) -> Strata_V1_CommitOffsetsRequest {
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
        return request
    }

    // MARK: transactions

    /// From now on, a revoked partition waits for the commit of its delivered records.
    func keepUncommittedPartitions() throws(ClientError) {
        guard options.commitInterval == nil else {
            throw ClientError(
                .invalid, "this consumer would commit records before they are processed; set its commitInterval to nil")
        }
        ownership.keepUncommitted()
    }

    /// Puts the offsets of all delivered records into a transaction.
    /// - Throws: also if another member may have read some of those records.
    func commit(in transaction: OpenTransaction) async throws(ClientError) {
        ownership.finishCurrent()
        // A plain commit that came later would win over the transaction's.
        _ = await state.withLock { $0.lastCommit }?.result
        let deadline = clock.now + timeout
        while true {
            // Read the epoch first and check for lost partitions last. A partition that is lost in between either makes
            // the epoch stale, or is found by that check.
            let (epoch, offsets) = (epoch, ownership.uncommitted(includesCurrent: false))
            guard !ownership.takeLoss() else {
                throw ClientError(
                    .sessionExpired, "partitions went to other members, which will read the records again")
            }
            guard !offsets.isEmpty else { return }
            do throws(ClientError) {
                try await transaction.commit(request(offsets, epoch: epoch))
                transaction.consumed = offsets
                return
            } catch {
                // A heartbeat in flight may bring the new epoch.
                guard error.code == .sessionExpired, error.reason == nil, !transaction.isInDoubt, clock.now < deadline,
                    (try? await clock.sleep(for: Self.retryPause)) != nil, self.epoch != epoch
                else { throw error }
            }
        }
    }

    // MARK: leaving

    /// Commits the processed records, if commits are automatic, and leaves the group.
    /// - Parameter isDone: the reader is done with its newest record too.
    func leave(_ running: Task<Void, Never>, isDone: Bool) async {
        if isDone { ownership.finishCurrent() }
        ownership.close()
        running.cancel()
        await running.value
        let isMember = epoch != 0 && !ownership.isOver
        let deadline = clock.now + Self.leavingTime
        if isMember {
            await commitBeforeRelease()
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
