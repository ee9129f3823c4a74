// Decides where a member begins in a partition for which its group has no offset. "Latest" means the time at which the
// group began to read the topic. It is never resolved anew, which would skip the records written since.
internal import StrataProtocol

struct StartPlan {
    private let start: ConsumeStart
    /// For `latest`: the partitions of the topics that were new to the group, each with its end before the member
    /// joined. A partition that had no leader is still `latest`.
    private var ends: [OwnedPartition: ConsumeStart] = [:]

    init(_ start: ConsumeStart) {
        self.start = start
    }

    /// Whether a start differs from one run to the next, so that the group must store it before anything is read.
    var dependsOnTime: Bool { start == .latest }

    /// Notes the ends of a topic in which the group has no offset.
    mutating func noteEnds(of topic: TopicInfo) {
        for partition in topic.partitions {
            ends[OwnedPartition(topic: topic.name, topicID: topic.id, number: partition.partition)] =
                partition.isFromLeader ? .offset(partition.stableEnd) : .latest
        }
    }

    /// A partition without a noted end came into being after the group began, so all its records are new.
    func start(of partition: OwnedPartition) -> ConsumeStart {
        dependsOnTime ? ends[partition] ?? .earliest : start
    }
}

extension StrataClient {
    /// Looks up what a member needs before it joins.
    /// - Parameter timeout: the time limit for each request.
    func startPlan(
        _ start: ConsumeStart, group: String, topics: [String], readsUncommitted: Bool = false, timeout: Duration
    ) async throws(ClientError) -> StartPlan {
        var plan = StartPlan(start)
        guard plan.dependsOnTime else { return plan }
        let stored = try await storedOffsets(of: group, until: clock.now + timeout)
        let known = Set(stored.map(\.topic))
        let new = topics.filter { !known.contains($0) }
        guard !new.isEmpty else { return plan }
        for topic in try await describeTopics(new, withFirstOpen: !readsUncommitted, until: clock.now + timeout) {
            plan.noteEnds(of: topic)
        }
        return plan
    }
}
