// Topics: making them, listing them, finding who leads their partitions.
internal import GRPCCore
internal import StrataProtocol
internal import Synchronization

/// A partition as a server described it.
public struct PartitionInfo: Hashable, Sendable {
    /// Its number in the topic, from 0.
    public var partition: UInt32
    /// host:port of the leader's gRPC listener; nil while there is none.
    public var leader: String?
    /// Names of the members that should hold it, the preferred leader first.
    public var replicas: [String]
    /// First offset that the answering server still keeps; 0 if it has no replica. Prefer ``offsets``.
    public var logStartOffset: UInt64
    /// First offset that the answering server does not know to be committed; 0 if it has no replica. Prefer
    /// ``offsets``.
    public var highWatermark: UInt64
    /// Why the answering server's replica is out of service; nil if it is not.
    public var problem: String?
    /// The offsets that can be read, as the leader gave them. Nil means unknown: the leader did not answer.
    ///
    /// ``StrataClient/describeTopics(_:)`` asks the leaders.
    public var offsets: Range<UInt64>?
    /// How far the leader's replica is cleaned. Nil if the topic is not compacted, or if ``offsets`` is nil.
    public var cleaning: CleaningProgress?

    /// Where the oldest open transaction begins, if that was asked for.
    var firstOpen: UInt64?

    var isFromLeader: Bool { offsets != nil }
    var stableEnd: UInt64 { min(firstOpen ?? .max, highWatermark) }
}

/// How far a partition of a compacted topic is cleaned.
public struct CleaningProgress: Hashable, Sendable {
    /// The records before this offset are cleaned: each key has at most one record there.
    public var cleanedOffset: UInt64
    /// About the size of the records that are left to clean.
    public var dirtyBytes: UInt64
}

/// A topic as a server described it.
public struct TopicInfo: Hashable, Sendable {
    /// The topic's name.
    public var name: String
    /// The topic's id, which differs from that of an earlier topic with the same name.
    public var id: UInt64
    /// Replicas that each partition should have; 0: one on every member.
    public var replicationFactor: UInt32
    /// All settings, including those that have their default value.
    public var settings: [TopicSetting]
    /// The topic's partitions.
    public var partitions: [PartitionInfo]
}

/// One setting of a topic.
public struct TopicSetting: Hashable, Sendable {
    /// The setting's name, such as `retention.ms`.
    public var name: String
    /// The value in effect.
    public var value: String
    /// Whether the value comes from the default.
    public var isDefault: Bool
}

extension StrataClient {
    /// Creates a topic, and returns once it takes writes.
    ///
    /// Each partition beyond the first 100 adds 20 ms to the time that the request may take.
    /// - Parameters:
    ///   - name: the topic's name.
    ///   - partitions: the number of partitions.
    ///   - replicationFactor: replicas of each partition. Nil means 3, or all voting members if there are fewer.
    ///   - settings: by name, for example `retention.ms`; see Docs/Use/Topics.md.
    ///   - failIfExists: throws ``ClientError/Code/topicExists`` for an existing topic, instead of succeeding.
    public func createTopic(
        _ name: String, partitions: UInt32, replicationFactor: UInt32? = nil, settings: [String: String] = [:],
        failIfExists: Bool = false
    ) async throws(ClientError) {
        var request = Strata_V1_CreateTopicRequest()
        request.name = name
        request.partitions = partitions
        request.replicationFactor = replicationFactor ?? 0
        request.settings = settings
        request.ifNotExists = !failIfExists
        let message = request
        try await retrying(
            first: nil, until: newDeadline, isRepeatable: !failIfExists, effect: .write,
            extraTime: Self.openingTime(of: partitions)
        ) { (address, options) async -> Attempt<Void> in
            let sent = SentFlag()
            let response: Strata_V1_CreateTopicResponse
            do {
                response = try await self.pool.connection(to: address).once(
                    message, Strata_V1_LogBroker.Method.CreateTopic.descriptor, options: options, sent: sent)
            } catch {
                return self.judge(error, from: address, wasSent: sent.isSet, isIdempotent: !failIfExists)
            }
            guard let error = ClientError(response.error, response.errorMessage) else {
                return .done(())
            }
            let leader = response.hasLeaderHint ? response.leaderHint.address : nil
            // An unknown outcome can be retried if an existing topic counts as success.
            let isRetryable = error.code == .unavailable || error.code == .unknown && !failIfExists
            return isRetryable ? .retry(error, leader: leader) : .failed(error)
        }
    }

    /// Returns the named topics as one server sees them, or all topics if `names` is empty.
    ///
    /// It omits topics that the user may not see, and the internal topic unless it is named.
    public func topics(_ names: [String] = []) async throws(ClientError) -> [TopicInfo] {
        try await topics(names, until: newDeadline)
    }

    /// Returns the same topics as ``StrataClient/topics(_:)``, with each partition described by its leader.
    ///
    /// It waits for elections in progress. When the request's time is nearly up, it returns without those leaders, and
    /// their partitions have no ``PartitionInfo/offsets``.
    public func describeTopics(_ names: [String] = []) async throws(ClientError) -> [TopicInfo] {
        try await describeTopics(names, until: newDeadline)
    }

    func describeTopics(
        _ names: [String], withFirstOpen: Bool = false, waitsForLeaders: Bool = true,
        until deadline: ClientClock.Instant
    ) async throws(ClientError) -> [TopicInfo] {
        var described = try await topics(names, withFirstOpen: withFirstOpen, until: deadline)
        while true {
            let leaders = Set(described.flatMap(\.partitions).filter { !$0.isFromLeader }.compactMap(\.leader))
            for leader in leaders.sorted() {
                let seen = try? await topics(names, first: leader, withFirstOpen: withFirstOpen, until: deadline)
                Self.take(seen ?? [], into: &described)
            }
            let isComplete = !waitsForLeaders || described.allSatisfy { $0.partitions.allSatisfy(\.isFromLeader) }
            if isComplete || clock.now + options.retryPause * 4 >= deadline { return described }
            try? await clock.sleep(for: options.retryPause * 4)
            do throws(ClientError) {
                let earlier = described
                described = try await topics(names, withFirstOpen: withFirstOpen, until: deadline)
                Self.take(earlier, into: &described)
            } catch {
                guard clock.now + options.retryPause * 4 >= deadline else { throw error }
                return described
            }
        }
    }

    /// Merges the partitions that their leader described into `described`.
    private static func take(_ seen: [TopicInfo], into described: inout [TopicInfo]) {
        let places = Dictionary(described.indices.map { (described[$0].name, $0) }) { first, _ in first }
        for topic in seen {
            guard let place = places[topic.name], described[place].id == topic.id else { continue }
            let numbers = Dictionary(described[place].partitions.enumerated().map { ($1.partition, $0) }) { $1 }
            for partition in topic.partitions where partition.isFromLeader {
                if let number = numbers[partition.partition] { described[place].partitions[number] = partition }
            }
        }
    }

    /// The node whose description of the topics is accepted. A node that is cut off or behind may lack the newest
    /// partitions.
    enum TopicSource {
        case anyNode
        /// The controller's leader.
        case controller
        /// The controller's leader, or else the node that knows most partitions. A partition can work while the
        /// controller can't.
        case controllerIfPossible
    }

    /// Returns a topic, or nil if there is none.
    func topic(
        _ name: String, from source: TopicSource, until deadline: ClientClock.Instant
    ) async throws(ClientError) -> TopicInfo? {
        let best = Mutex<TopicInfo?>(nil)
        do throws(ClientError) {
            return try await topics([name], isCurrent: source != .anyNode, until: deadline) { seen in
                guard let topic = seen.first(where: { $0.name == name }) else { return }
                best.withLock { if topic.partitions.count >= $0?.partitions.count ?? 0 { $0 = topic } }
            }.first { $0.name == name }
        } catch {
            guard source == .controllerIfPossible, error.code == .unavailable, let topic = best.withLock({ $0 }) else {
                throw error
            }
            return topic
        }
    }

    /// - Parameters:
    ///   - isCurrent: only the answer of the controller's leader counts.
    ///   - onOther: receives the answers that don't count.
    private func topics(
        _ names: [String], first: String? = nil, isCurrent: Bool = false, withFirstOpen: Bool = false,
        until deadline: ClientClock.Instant,
        onOther: @escaping @Sendable ([TopicInfo]) -> Void = { _ in }
    ) async throws(ClientError) -> [TopicInfo] {
        var request = Strata_V1_FetchMetadataRequest()
        (request.topics, request.withFirstOpen) = (names, withFirstOpen)
        let message = request
        let topics = try await retryingIdempotent(first: first, until: deadline) {
            (address, options) -> Attempt<[TopicInfo]> in
            let begun = self.clock.now
            let response = try await self.broker(address).fetchMetadata(message, options: options)
            self.learnMembers(from: response, of: address, askedAt: begun)
            let topics = response.topics.map { Self.info($0, from: address) }
            guard isCurrent, let retry: Attempt<[TopicInfo]> = Self.askController(after: response, of: address)
            else { return .done(topics) }
            onOther(topics)
            return retry
        }
        for topic in topics {
            for partition in topic.partitions { routing.learn(topic.name, partition.partition, partition.leader) }
        }
        return topics
    }

    /// Remembers the members that may stand in for the endpoints, and passes over a node that seems to be cut off.
    private func learnMembers(
        from response: Strata_V1_FetchMetadataResponse, of asked: String, askedAt begun: ClientClock.Instant
    ) {
        guard !response.nodes.isEmpty else { return }
        servers.learn(
            members: response.nodes.map { Self.address(of: $0, from: asked) }.filter { address in
                guard let host = try? ConnectionPool.parse(address).host else { return false }
                guard let credentials = options.credentials else { return true }
                return (try? credentials.checkSending(to: host, isEncrypted: options.tls != nil)) != nil
            })
        let lacksLeader =
            response.nodes.count > 1 && response.topics.contains { $0.partitions.contains { !$0.hasLeader } }
        if !response.hasController || lacksLeader { servers.avoid(asked, afterAttemptSince: begun) }
    }

    /// Returns a retry at the controller's leader; nil if the response came from that leader, or from a cluster of one
    /// node.
    private static func askController<Value>(
        after response: Strata_V1_FetchMetadataResponse, of asked: String
    ) -> Attempt<Value>? {
        guard response.nodes.count > 1 else { return nil }
        let controller = response.hasController ? address(of: response.controller, from: asked) : nil
        guard controller != asked else { return nil }
        let text = "\(asked) may not know all partitions, and the controller's leader could not be reached"
        return .retry(ClientError(.unavailable, text), leader: controller)
    }

    /// A topic as the server at `asked` described it.
    private static func info(_ topic: Strata_V1_TopicMetadata, from asked: String) -> TopicInfo {
        TopicInfo(
            name: topic.name, id: topic.id, replicationFactor: topic.replicationFactor,
            settings: topic.settings.map { TopicSetting(name: $0.name, value: $0.value, isDefault: $0.isDefault) },
            partitions: topic.partitions.map { partition in
                let leader = partition.hasLeader ? address(of: partition.leader, from: asked) : nil
                return PartitionInfo(
                    partition: partition.partition, leader: leader,
                    replicas: partition.replicas,
                    logStartOffset: partition.logStartOffset, highWatermark: partition.highWatermark,
                    problem: partition.problem.isEmpty ? nil : partition.problem,
                    offsets: offsets(of: partition), cleaning: cleaning(of: partition),
                    firstOpen: partition.offsets.hasFirstOpen ? partition.offsets.firstOpen : nil)
            })
    }

    private static func cleaning(of partition: Strata_V1_PartitionMetadata) -> CleaningProgress? {
        guard partition.hasCleaning else { return nil }
        let cleaning = partition.cleaning
        return CleaningProgress(cleanedOffset: cleaning.cleanedOffset, dirtyBytes: cleaning.dirtyBytes)
    }

    /// Only the partition's leader sends them.
    private static func offsets(of partition: Strata_V1_PartitionMetadata) -> Range<UInt64>? {
        partition.hasOffsets ? min(partition.offsets.start, partition.offsets.end)..<partition.offsets.end : nil
    }

    /// The address of a leader that the server at `asked` named. A wildcard host or port 0 can't be connected to; it is
    /// taken to mean that server, so `asked` is used instead.
    static func address(of leader: Strata_V1_NodeEndpoint, from asked: String) -> String {
        let address = leader.address
        let isNowhere = address.hasPrefix("0.0.0.0:") || address.hasPrefix("[::]:") || address.hasSuffix(":0")
        return isNowhere ? asked : address
    }

    /// Returns the cached address of a partition's leader, or asks the cluster.
    /// - Returns: nil if no leader is known. The caller may then try any server.
    func leader(
        _ topic: String, _ partition: UInt32, until deadline: ClientClock.Instant
    ) async throws(ClientError) -> String? {
        if let known = routing.leader(topic, partition) { return known }
        guard routing.beginLookup(of: topic) else {
            await routing.waitForLookup(of: topic, until: deadline, on: clock)
            return routing.leader(topic, partition)
        }
        defer { routing.endLookup(of: topic) }
        var info = try await self.topic(topic, from: .anyNode, until: deadline)
        if let seen = info, partition >= seen.partitions.count {
            info = try await self.topic(topic, from: .controller, until: deadline)
        }
        guard let info else { throw ClientError(.unknownTopic, "there is no topic '\(topic)'; create it first") }
        guard let found = info.partitions.first(where: { $0.partition == partition }) else {
            throw ClientError(.unknownTopic, "topic '\(topic)' has no partition \(partition)")
        }
        return found.leader
    }

    /// Fetches the high watermark from the partition's leader.
    func endOffset(
        _ topic: String, _ partition: UInt32, isStable: Bool = false, until deadline: ClientClock.Instant
    ) async throws(ClientError) -> UInt64 {
        var request = Strata_V1_FetchMetadataRequest()
        (request.topics, request.withFirstOpen) = ([topic], isStable)
        let message = request
        let first = try await leader(topic, partition, until: deadline)
        return try await retryingIdempotent(first: first, until: deadline) { (address, options) -> Attempt<UInt64> in
            let response = try await self.broker(address).fetchMetadata(message, options: options)
            let partitions = response.topics.first { $0.name == topic }?.partitions
            guard let found = partitions?.first(where: { $0.partition == partition }) else {
                let text = "there is no partition \(partition) of a topic '\(topic)'"
                return Self.askController(after: response, of: address) ?? .failed(ClientError(.unknownTopic, text))
            }
            guard found.hasLeader else {
                return .retry(ClientError(.unavailable, "\(topic)-\(partition) has no leader now"), leader: nil)
            }
            let leader = Self.address(of: found.leader, from: address)
            self.routing.learn(topic, partition, leader)
            // A follower's high watermark may lag.
            guard leader == address else {
                let text = "\(topic)-\(partition) is led by \(leader), which could not be reached"
                return .retry(ClientError(.unavailable, text), leader: leader)
            }
            return .done(min(found.offsets.hasFirstOpen ? found.offsets.firstOpen : .max, found.highWatermark))
        }
    }
}
