// The administration of topics over gRPC: it only translates. Every refusal is a status that carries the error's code.
package import Broker
package import Cluster
import Foundation
package import FrontEndKit
import GRPCCore
import Raft
package import StrataClient
import StrataProtocol
import SwiftProtobuf

/// `strata.v1.Admin` over a node's topics.
package struct AdminGRPCService: Strata_V1_Admin.SimpleServiceProtocol {
    let cluster: ServiceHandle<any ClusterAdministration>
    /// Returns this node's details.
    package let node: @Sendable () -> NodeDetails
    let broker: ServiceHandle<ReplicatedBroker>
    let requests: RequestMetrics

    package init(
        broker: ServiceHandle<ReplicatedBroker>, cluster: ServiceHandle<any ClusterAdministration>,
        requests: RequestMetrics, node: @escaping @Sendable () -> NodeDetails
    ) {
        self.broker = broker
        self.requests = requests
        self.cluster = cluster
        self.node = node
    }

    func deleteTopic(
        request: Strata_V1_DeleteTopicRequest, context: ServerContext
    ) async throws -> Strata_V1_DeleteTopicResponse {
        try await broker.call(.write) { $0.deleteTopic(request.name, completion: $1) }.orStatus()
        return .init()
    }

    func addPartitions(
        request: Strata_V1_AddPartitionsRequest, context: ServerContext
    ) async throws -> Strata_V1_AddPartitionsResponse {
        try await broker.call(.write) {
            $0.addPartitions(to: request.name, count: request.count, on: [], isDryRun: false, completion: $1)
        }.orStatus()
        await broker.awaitLeaders(of: [request.name], for: ServiceCall.creationWait) { $0 }
        return .init()
    }

    func changeTopic(
        request: Strata_V1_ChangeTopicRequest, context: ServerContext
    ) async throws -> Strata_V1_ChangeTopicResponse {
        let settings = try request.settings.asTopicSettings().orStatus()
        try await broker.call(.write) {
            $0.changeTopic(
                request.name, replicationFactor: request.replicationFactor, settings: settings, completion: $1)
        }.orStatus()
        return .init()
    }

    func deleteRecords(
        request: Strata_V1_DeleteRecordsRequest, context: ServerContext
    ) async throws -> Strata_V1_DeleteRecordsResponse {
        let start = try await broker.call(.write) {
            $0.deleteRecords(
                topic: request.topic, partition: request.partition, before: request.beforeOffset, completion: $1)
        }.orStatus()
        return .with { $0.logStartOffset = start }
    }

    func placePartition(
        request: Strata_V1_PlacePartitionRequest, context: ServerContext
    ) async throws -> Strata_V1_PlacePartitionResponse {
        try await place(request, isDryRun: false)
    }

    func checkPlacement(
        request: Strata_V1_PlacePartitionRequest, context: ServerContext
    ) async throws -> Strata_V1_PlacePartitionResponse {
        try await place(request, isDryRun: true)
    }

    private func place(
        _ request: Strata_V1_PlacePartitionRequest, isDryRun: Bool
    ) async throws -> Strata_V1_PlacePartitionResponse {
        try await broker.call(.write) {
            $0.place(
                topic: request.topic, partition: request.partition, on: request.nodes, isDryRun: isDryRun,
                completion: $1)
        }.orStatus()
        return .init()
    }

    func balanceReplicas(
        request: Strata_V1_BalanceReplicasRequest, context: ServerContext
    ) async throws -> Strata_V1_BalanceReplicasResponse {
        let moves = try await broker.call(.write) { $0.balance(isDryRun: request.dryRun, completion: $1) }.orStatus()
        return .with { response in
            response.moves = moves.map { move in
                .with {
                    $0.topic = move.topic
                    $0.partition = move.partition
                    $0.before = move.before
                    $0.after = move.after
                }
            }
        }
    }
}

extension AdminGRPCService {
    func describeNode(
        request: Strata_V1_DescribeNodeRequest, context: ServerContext
    ) async throws -> Strata_V1_DescribeNodeResponse {
        var configurations: [UInt64: Configuration] = [:]
        if request.withVoters {
            let overview = try await cluster.call(.read) { $0.overview(completion: $1) }.orStatus()
            for group in overview.groups { configurations[group.group.rawValue] = group.configuration }
        }
        let details = node()
        return .with { response in
            response.version = details.version
            response.timeMs = details.timeMilliseconds
            response.commit = details.commit
            response.listeners = details.listeners
            response.switches = details.runtimeOptions
            response.leadsKeys = details.leadsKeys
            response.traffic = Strata_V1_NodeTraffic(requests.traffic)
            response.groups = details.groups.map { group, position in
                .with {
                    $0.group = group
                    $0.committed = position.committed
                    $0.last = position.last
                    $0.voters = configurations[group]?.voters.map(\.rawValue) ?? []
                    $0.outgoingVoters = configurations[group]?.outgoing.map(\.rawValue) ?? []
                }
            }
        }
    }

    func previewRecords(
        request: Strata_V1_PreviewRecordsRequest, context: ServerContext
    ) async throws -> Strata_V1_PreviewRecordsResponse {
        do {
            let records = try await RecordPreview.newest(
                of: request.topic, partition: request.partition, in: broker.result.get(),
                within: PendingRequests.defaultMilliseconds)
            return .with { $0.records = records.map { Strata_V1_RecordPreview($0) } }
        } catch let error as RequestError {
            throw error.status
        }
    }
}

extension Strata_V1_NodeTraffic {
    fileprivate init(_ traffic: NodeTraffic) {
        self.init()
        run = traffic.run
        elapsedMs = traffic.elapsedMilliseconds
        frontEnds = traffic.frontEnds.map { totals in
            .with {
                $0.name = totals.frontEnd
                $0.counts = totals.counts
                $0.unserved = totals.unserved
                $0.connections = totals.connections
                $0.receivedBytes = totals.receivedBytes
                $0.sentBytes = totals.sentBytes
            }
        }
    }
}

extension Strata_V1_RecordPreview {
    fileprivate init(_ record: RecordPreview) {
        func excerpt(_ part: RecordPreview.Excerpt) -> Strata_V1_Excerpt {
            .with {
                $0.head = Data(part.head)
                $0.size = part.size
            }
        }
        self.init()
        offset = record.offset
        timestampMs = record.timestamp
        if let key = record.key { self.key = excerpt(key) }
        if let value = record.value { self.value = excerpt(value) }
        headers = record.headers.map { header in
            .with {
                $0.name = excerpt(header.name)
                if let value = header.value { $0.value = excerpt(value) }
            }
        }
        headerCount = record.headerCount
    }
}

extension [String: String] {
    /// The most topic settings of one request. More get `INVALID_CONFIG`.
    private static let topicSettingsMax: Int = 256

    /// Parses the topic settings of a request.
    func asTopicSettings() -> Result<[TopicSettings.Change], RequestError> {
        guard count <= Self.topicSettingsMax else {
            return .failure(
                .invalid(.invalidSetting, "a request takes at most \(Self.topicSettingsMax) settings, not \(count)"))
        }
        return Result { () throws(RequestError) in
            var changes: [TopicSettings.Change] = []
            for (name, value) in sorted(by: { $0.key < $1.key }) { changes.append(try .init(name: name, value: value)) }
            return changes
        }
    }
}
