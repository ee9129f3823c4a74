// Which servers of a target a run must not fill.
import LabCluster
import LoadCore

extension Target {
    /// One for each server that outlives the run. Blocks the main thread.
    func spaceGauges() throws(LoadGenError) -> [SpaceGauge] {
        switch self {
        case .embedded, .scripted: return []
        case .foreign(.nats, let endpoints): return endpoints.map { .nats($0) }
        case .foreign(.redis, let endpoints): return endpoints.map { .redis($0) }
        case .foreign(.etcd, let endpoints): return endpoints.map { .etcd($0) }
        case .foreign(.kafka, let endpoints):
            let driver = KafkaDriver(bootstrap: endpoints, access: .current)
            return try Blocking.run { try await driver.brokers() }.map { .broker($0) }
        case .running(let cluster):
            return cluster.members.map(Self.addresses).compactMap { member in
                member.grpc.map { .broker($0, http: member.http ?? $0) }
            }
        }
    }
}
