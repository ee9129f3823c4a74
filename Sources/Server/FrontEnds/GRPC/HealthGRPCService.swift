// The standard health check of gRPC, for Kubernetes, load balancers and client libraries. It says what `/readyz` says
// over HTTP: whether this node can serve now.
package import Cluster
import FrontEndKit
package import GRPCCore
package import StrataProtocol
import SwiftProtobuf

/// `grpc.health.v1.Health` for the whole server and for each of its services. They all report the node's status.
package struct HealthGRPCService: Grpc_Health_V1_Health.SimpleServiceProtocol {
    /// How often `watch` polls the node's status.
    private static let interval = Duration.milliseconds(250)

    package let node: any NodeStatusService
    /// The fully qualified names of the services.
    package let services: [String]

    package init(node: any NodeStatusService, services: [String]) {
        self.node = node
        self.services = services
    }

    /// Returns nil for an unknown service.
    private func status(of service: String) -> Grpc_Health_V1_HealthCheckResponse.ServingStatus? {
        guard service.isEmpty || services.contains(service) else { return nil }
        return node.status().isReady ? .serving : .notServing
    }

    package func check(
        request: Grpc_Health_V1_HealthCheckRequest, context: ServerContext
    ) async throws -> Grpc_Health_V1_HealthCheckResponse {
        guard let status = status(of: request.service) else {
            throw RPCError(
                code: .notFound,
                message: "there is no service '\(request.service)'; the services are "
                    + services.joined(separator: ", "))
        }
        return .with { $0.status = status }
    }

    /// Streams status changes. When the node shuts down, reports NOT_SERVING and ends.
    package func watch(
        request: Grpc_Health_V1_HealthCheckRequest, response: RPCWriter<Grpc_Health_V1_HealthCheckResponse>,
        context: ServerContext
    ) async throws {
        let end = StreamEnd()
        try await withRPCCancellationHandler {
            var last: Grpc_Health_V1_HealthCheckResponse.ServingStatus?
            while !end.isReached {
                let status = status(of: request.service) ?? .serviceUnknown
                if status != last { try await response.write(.with { $0.status = status }) }
                last = status
                try await Task.sleep(for: Self.interval)
            }
            if last == .serving { try await response.write(.with { $0.status = .notServing }) }
        } onCancelRPC: {
            end.reach()
        }
    }
}
