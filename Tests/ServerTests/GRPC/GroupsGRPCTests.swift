// Consumer groups over loopback, as a generated client sees them: a member's life cycle, refusals with Kafka's error
// codes, and redirects to the coordinator.
import Cluster
import ConsumerGroups
import GRPCCore
import GRPCNIOTransportHTTP2
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import Testing

@testable import GRPCFrontEnd
@testable import GroupService
@testable import ServerConfig

/// One coordinator without a log or transactions; the only topic is `events`, with two partitions.
private final class FakeGroups: ConsumerGroupService {
    private static let events = TopicLayout(name: "events", id: 7, partitions: 2)
    private let groups = Mutex(GroupCoordinator(limits: GroupLimits()))
    private let elsewhere: MemberAddress?

    init(elsewhere: MemberAddress? = nil) { self.elsewhere = elsewhere }

    private func apply(_ command: GroupCommand) -> Result<GroupResult, RequestError> {
        if let elsewhere { return .failure(.notLeader(leader: elsewhere)) }
        return groups.withLock { $0.apply(command) }.mapError { RequestError($0) }
    }

    func heartbeat(
        _ heartbeat: GroupHeartbeat, completion: @escaping @Sendable (Result<HeartbeatAnswer, RequestError>) -> Void
    ) {
        var heartbeat = heartbeat
        heartbeat.topics = [Self.events]
        completion(
            apply(.heartbeat(heartbeat)).flatMap { result in
                guard case .heartbeat(let answer) = result else { return .failure(.unavailable("no answer")) }
                return .success(answer)
            })
    }

    func leave(
        _ member: GroupMemberName, instanceID: String?, comesBack: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        let leave = GroupHeartbeat(group: member.group, memberID: member.member, memberEpoch: -1, time: 0)
        completion(apply(.heartbeat(leave)).map { _ in })
    }

    func commit(_ commits: [NamedCommit], completion: @escaping @Sendable ([Result<Void, RequestError>]) -> Void) {
        completion(
            commits.map { commit in
                apply(
                    .commitOffsets(
                        OffsetCommit(
                            group: commit.group, memberID: commit.member, epoch: commit.epoch,
                            offsets: commit.offsets.map(Self.place), time: 0))
                ).map { _ in }
            })
    }

    private static func place(_ offset: NamedOffset) -> OffsetToCommit {
        OffsetToCommit(
            partition: TopicPartition(topic: 7, partition: offset.partition), topicName: offset.topic,
            offset: offset.offset)
    }

    func offsets(of group: String, completion: @escaping @Sendable (Result<[CommittedOffset], RequestError>) -> Void) {
        completion(.success(groups.withLock { $0.committedOffsets(of: group) }))
    }

    func stableOffsets(
        of group: String, completion: @escaping @Sendable (Result<StableOffsets, RequestError>) -> Void
    ) {
        offsets(of: group) { completion($0.map { StableOffsets(offsets: $0, unstable: []) }) }
    }

    func describe(_ group: String, completion: @escaping @Sendable (Result<GroupDescription, RequestError>) -> Void) {
        let found = groups.withLock { $0.group(group) }
        completion(found.map { .success($0) } ?? .failure(RequestError(.groupNotFound(group))))
    }

    func list(completion: @escaping @Sendable (Result<GroupListing, RequestError>) -> Void) {
        let all = groups.withLock { $0.allGroups }
        completion(.success(GroupListing(groups: all, coordinators: [0], coordinatorCount: 1)))
    }

    func delete(_ group: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        completion(apply(.deleteGroup(group)).map { _ in })
    }

    func setOffsets(
        _ offsets: [NamedOffset], of group: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        completion(
            apply(.setOffsets(OffsetCommit(group: group, offsets: offsets.map(Self.place), time: 0))).map { _ in })
    }

    func topicName(_ id: UInt64) -> String? { id == 7 ? "events" : nil }
}

@Suite(.exclusive) struct GroupsGRPCTests {
    private typealias Groups = Strata_V1_ConsumerGroups.Client<LoopbackTransport>

    private func withGroups(
        _ groups: FakeGroups = FakeGroups(), _ body: @escaping @Sendable (Groups) async throws -> Void
    ) async throws {
        let (port, server) = try await bindGRPC([GroupsGRPCService(groups: .running(groups))])
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { try await server.serve() }
            try await withLoopbackClient(port: port) { try await body(Groups(wrapping: $0)) }
            server.beginGracefulShutdown()
            try await tasks.waitForAll()
        }
    }

    private static func join(_ member: String) -> Strata_V1_GroupHeartbeatRequest {
        .with {
            $0.group = "billing"
            $0.memberID = member
            $0.subscribedTopics = .with { $0.names = ["events"] }
        }
    }

    @Test func tooManyCommitsInOneCallAreRefusedTogether() async throws {
        try await withGroups { client in
            let many = Strata_V1_CommitManyRequest.with { $0.commits = Array(repeating: .init(), count: 16_385) }
            let error = await #expect(throws: RPCError.self) { _ = try await client.commitMany(many) }
            #expect(error?.message.contains("at most 16384 commits") == true)
        }
    }

    @Test func aMemberReadsCommitsAndLeaves() async throws {
        try await withGroups { client in
            let joined = try await client.heartbeat(Self.join("a"))
            #expect(!joined.hasError && joined.memberEpoch > 0 && joined.heartbeatIntervalMs == 3_333)
            #expect(joined.assignment.map(\.topic) == ["events"] && joined.assignment.map(\.partitions) == [[0, 1]])
            let commit = Strata_V1_CommitOffsetsRequest.with {
                $0.group = "billing"
                $0.memberID = "a"
                $0.memberEpoch = joined.memberEpoch
                $0.offsets = [
                    .with {
                        $0.topic = "events"
                        $0.topicID = 7
                        $0.partition = 1
                        $0.offset = 12
                    }
                ]
            }
            #expect(try await !client.commitOffsets(commit).hasError)
            let offsets = try await client.fetchOffsets(.with { $0.group = "billing" }).offsets
            #expect(offsets.map(\.offset) == [12] && offsets.map(\.topic) == ["events"])
            let described = try await client.describeGroup(.with { $0.group = "billing" })
            #expect(described.group.state == "Stable" && described.group.type == "consumer")
            #expect(described.members.map(\.id) == ["a"] && described.members[0].assignment == joined.assignment)
            #expect(!described.members[0].clientHost.isEmpty)

            let refused = try await client.deleteGroup(.with { $0.group = "billing" })
            #expect(refused.error.code == .groupErrorNonEmptyGroup && refused.error.message.contains("billing"))
            let left = try await client.leaveGroup(
                .with {
                    $0.group = "billing"
                    $0.memberID = "a"
                })
            #expect(!left.hasError)
            #expect(try await client.listGroups(.init()).groups.map(\.state) == ["Empty"])
            let late = try await client.commitOffsets(commit)
            #expect(late.error.code == .groupErrorUnknownMemberID)
            #expect(try await !client.deleteGroup(.with { $0.group = "billing" }).hasError)
            let gone = try await client.describeGroup(.with { $0.group = "billing" })
            #expect(gone.error.code == .groupErrorGroupIDNotFound)
        }
    }

    @Test func refusalsHaveKafkasNumbers() async throws {
        var unnamed = Self.join("a")
        unnamed.group = ""
        var unfair = Self.join("a")
        unfair.assignor = "fair"
        var hasty = Self.join("a")
        hasty.sessionTimeoutMs = 10
        var unknown = Self.join("nobody")
        unknown.memberEpoch = 3
        let requests = [unnamed, unfair, hasty, unknown]
        try await withGroups { client in
            for (request, number) in zip(requests, [24, 112, 26, 25]) {
                let response = try await client.heartbeat(request)
                #expect(response.error.code.rawValue == number)
            }
        }
    }

    @Test func anotherNodeNamesTheCoordinator() async throws {
        let groups = FakeGroups(elsewhere: MemberAddress(name: "node2", address: "10.0.0.2:9092"))
        try await withGroups(groups) { client in
            let error = try await client.heartbeat(Self.join("a")).error
            #expect(error.code == .groupErrorNotCoordinator && error.coordinator.address == "10.0.0.2:9092")
        }
    }
}
