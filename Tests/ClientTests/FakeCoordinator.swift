// The group coordinator of a fake node. It assigns partition 0 of "events" to every member, and stores no offsets.
import GRPCCore
import StrataProtocol
import SwiftProtobuf
import Synchronization

final class FakeCoordinator: Strata_V1_ConsumerGroups.SimpleServiceProtocol {
    /// When each request for offsets arrived.
    let fetches = Mutex<[ContinuousClock.Instant]>([])
    private let firstFetchError: RPCError?

    init(firstFetchError: RPCError? = nil) {
        self.firstFetchError = firstFetchError
    }

    func heartbeat(
        request: Strata_V1_GroupHeartbeatRequest, context: ServerContext
    ) -> Strata_V1_GroupHeartbeatResponse {
        .with { response in
            response.memberEpoch = 1
            response.heartbeatIntervalMs = 1000
            response.assignment = [
                .with {
                    $0.topic = "events"
                    $0.partitions = [0]
                }
            ]
        }
    }

    func fetchOffsets(
        request: Strata_V1_FetchOffsetsRequest, context: ServerContext
    ) throws -> Strata_V1_FetchOffsetsResponse {
        try fetches.withLock { fetches in
            fetches.append(.now)
            if fetches.count == 1, let firstFetchError { throw firstFetchError }
        }
        return .init()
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
        .init()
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
