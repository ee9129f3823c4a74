// The group coordinator of a fake node. It assigns the same partitions of "events" to every member.
import GRPCCore
import StrataProtocol
import SwiftProtobuf
import Synchronization

final class FakeCoordinator: Strata_V1_ConsumerGroups.SimpleServiceProtocol {
    let heartbeats = Counter()
    /// Requests for offsets.
    let fetches = Counter()
    let assigned = Mutex<[UInt32]>([0])
    /// The newest offset of each partition.
    let stored = Mutex<[UInt32: UInt64]>([:])
    /// How many more requests for stable offsets find partition 0 held by a transaction.
    let unstableFetches: Mutex<Int> = Mutex(0)
    private let offsets = Mutex<[UInt64]>([])
    private let firstFetchError: RPCError?
    private let answeredHeartbeats: Int

    /// - Parameter answeredHeartbeats: later heartbeats fail.
    init(firstFetchError: RPCError? = nil, answeredHeartbeats: Int = .max) {
        self.firstFetchError = firstFetchError
        self.answeredHeartbeats = answeredHeartbeats
    }

    /// The offsets of all commits, in order.
    var committed: [UInt64] { offsets.withLock { $0 } }

    func heartbeat(
        request: Strata_V1_GroupHeartbeatRequest, context: ServerContext
    ) throws -> Strata_V1_GroupHeartbeatResponse {
        heartbeats.add()
        guard heartbeats.value <= answeredHeartbeats else { throw RPCError(code: .unavailable, message: "cut off") }
        return .with { response in
            response.memberEpoch = 1
            response.heartbeatIntervalMs = 1000
            response.assignment = [
                .with {
                    $0.topic = "events"
                    $0.partitions = assigned.withLock { $0 }
                }
            ]
        }
    }

    func fetchOffsets(
        request: Strata_V1_FetchOffsetsRequest, context: ServerContext
    ) throws -> Strata_V1_FetchOffsetsResponse {
        fetches.add()
        if fetches.value == 1, let firstFetchError { throw firstFetchError }
        if request.requireStable, takeUnstableFetch() {
            return .with { $0.unstable = [.with { ($0.topic, $0.partitions) = ("events", [0]) }] }
        }
        return .with { response in
            response.offsets = stored.withLock { $0 }.map { partition, offset in
                .with { ($0.topic, $0.partition, $0.offset) = ("events", partition, offset) }
            }
        }
    }

    private func takeUnstableFetch() -> Bool {
        unstableFetches.withLock { count in
            count -= 1
            return count >= 0
        }
    }

    func leaveGroup(request: Strata_V1_LeaveGroupRequest, context: ServerContext) -> Strata_V1_LeaveGroupResponse {
        .init()
    }

    func commitOffsets(
        request: Strata_V1_CommitOffsetsRequest, context: ServerContext
    ) -> Strata_V1_CommitOffsetsResponse {
        .init()
    }

    func commitMany(request: Strata_V1_CommitManyRequest, context: ServerContext) -> Strata_V1_CommitManyResponse {
        offsets.withLock { $0 += request.commits.flatMap(\.offsets).map(\.offset) }
        for offset in request.commits.flatMap(\.offsets) { stored.withLock { $0[offset.partition] = offset.offset } }
        return .with { $0.commits = request.commits.map { _ in Strata_V1_CommitOffsetsResponse() } }
    }

    func listGroups(request: Strata_V1_ListGroupsRequest, context: ServerContext) -> Strata_V1_ListGroupsResponse {
        .init()
    }

    func describeGroup(
        request: Strata_V1_DescribeGroupRequest, context: ServerContext
    ) -> Strata_V1_DescribeGroupResponse {
        .init()
    }

    func deleteGroup(request: Strata_V1_DeleteGroupRequest, context: ServerContext) -> Strata_V1_DeleteGroupResponse {
        .init()
    }

    func resetOffsets(request: Strata_V1_ResetOffsetsRequest, context: ServerContext) -> Strata_V1_ResetOffsetsResponse
    {
        .init()
    }
}
