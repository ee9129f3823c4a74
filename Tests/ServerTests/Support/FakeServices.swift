// Stands in for the services of a node in the tests of its front ends.
import Cluster
import FrontEndKit
import Raft

extension ServiceHandle {
    /// The handle of a node that runs already.
    static func running(_ service: Service) -> ServiceHandle { ServiceHandle { .success(service) } }
}

/// Answers everything with 503, so that a test sees whether a request got this far.
final class BusyCluster: ClusterAdministration, ClusterReports {
    var administration: ServiceHandle<any ClusterAdministration> { .running(self) }
    var applicants: [Member] { [] }

    func reports(from members: [Member]) async -> [NodeID: MemberReport] { [:] }

    func risk(ofRemoving name: String) async throws -> RemovalRisk? { nil }

    func throttleMoves(to rate: UInt64?) async throws { throw RequestError.unavailable("busy") }

    func overview(completion: @escaping @Sendable (Result<ClusterOverview, RequestError>) -> Void) {
        completion(.failure(.unavailable("busy")))
    }

    func change(
        _ command: MembershipCommand, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        completion(.failure(.unavailable("busy")))
    }

    func transfer(
        group: GroupID?, to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void
    ) {
        completion(.failure(.unavailable("busy")))
    }
}
