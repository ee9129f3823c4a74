// The broker over gRPC: topics, metadata and single batches. It only translates; a `notLeader` failure carries the
// leader's address if that is known. The streams are in BrokerGRPCService+Streams.swift.
import AccessControl
package import Broker
package import Cluster
import Foundation
package import FrontEndKit
import GRPCCore
import StrataProtocol
import SwiftProtobuf

/// `strata.v1.LogBroker` over a broker.
package struct BrokerGRPCService: Strata_V1_LogBroker.SimpleServiceProtocol {
    let broker: any BrokerService
    let pending: PendingRequests
    let operations: GRPCOperations
    private let batches: ProduceRequests

    package init(
        broker: any BrokerService, inbox: HostInbox? = nil, pending: PendingRequests = .shared,
        operations: GRPCOperations = GRPCOperations()
    ) {
        self.operations = operations
        self.broker = broker
        self.pending = pending
        batches = ProduceRequests(broker: broker, inbox: inbox, pending: pending, metrics: operations.produce)
    }

    func createTopic(
        request: Strata_V1_CreateTopicRequest, context: ServerContext
    ) async throws -> Strata_V1_CreateTopicResponse {
        let result: Result<Void, RequestError>
        switch request.settings.asTopicSettings() {
        case .success(let settings):
            let topic = NewTopic(
                name: request.name, partitions: request.partitions == 0 ? 1 : request.partitions,
                replicationFactor: request.replicationFactor, settings: settings)
            result = await pending.run(.write) {
                broker.createTopic(topic, ifNotExists: request.ifNotExists, completion: $0)
            }
        case .failure(let error): result = .failure(error)
        }
        return .with { response in
            guard case .failure(let error) = result else { return }
            response.error = error.code
            response.errorMessage = "\(error)"
            if let leader = error.leaderHint { response.leaderHint = leader }
        }
    }

    func listTopics(
        request: Strata_V1_ListTopicsRequest, context: ServerContext
    ) async throws -> Strata_V1_ListTopicsResponse {
        let cluster = try await describe([])
        return .with { $0.topics = cluster.topics.filter { !$0.isInternal }.map { Strata_V1_TopicMetadata($0) } }
    }

    /// A topic that is asked for and does not exist is absent from the answer.
    func fetchMetadata(
        request: Strata_V1_FetchMetadataRequest, context: ServerContext
    ) async throws -> Strata_V1_FetchMetadataResponse {
        let cluster = try await describe(request.topics)
        let wanted = Set(request.topics.map { Array($0.utf8) })
        return .with { response in
            response.clusterID = cluster.clusterID
            response.nodes = cluster.members.map { Strata_V1_NodeEndpoint($0) }
            response.topics = cluster.topics
                .filter { wanted.isEmpty ? !$0.isInternal : wanted.contains(Array($0.name.utf8)) }
                .map { Strata_V1_TopicMetadata($0) }
            if let controller = cluster.controller { response.controller = Strata_V1_NodeEndpoint(controller) }
        }
    }

    /// Returns this node's view of the cluster, with only the topics for which the caller has a permission. Fails with
    /// UNAVAILABLE if the node can't confirm that its view is current.
    private func describe(_ topics: [String]) async throws -> ClusterDescription {
        var cluster = try await pending.run(.read) {
            broker.describe(topics: topics, waitMilliseconds: BrokerLimits.readyWaitMilliseconds, completion: $0)
        }.orStatus()
        let grants = try Caller.ofCall.currentGrants()
        cluster.topics.removeAll { !grants.allowsAnyAction(on: .topic($0.name)) }
        return cluster
    }

    func initProducer(
        request: Strata_V1_InitProducerRequest, context: ServerContext
    ) async throws -> Strata_V1_InitProducerResponse {
        let result = await pending.run(.write) { broker.initProducer(completion: $0) }
        // Answer UNIMPLEMENTED, like a server without this call, so that clients handle only one case.
        if case .failure(.invalid(.unsupported, _)) = result { _ = try result.orStatus() }
        return .with { response in
            switch result {
            case .success(let identity):
                response.producerID = identity.id
                response.producerEpoch = UInt32(identity.epoch)
            case .failure(let error):
                response.error = error.code
                response.errorMessage = "\(error)"
            }
        }
    }

    func produce(
        request: Strata_V1_ProduceRequest, context: ServerContext
    ) async throws -> Strata_V1_ProduceResponse {
        await besideEventLoops {
            await withCheckedContinuation { continuation in
                switch Result(catching: { () throws(RequestError) in try request.batch(now: Self.now) }) {
                case .success(let batch): start(request, batch) { continuation.resume(returning: $0) }
                case .failure(let error): continuation.resume(returning: .init(request.requestID, .failure(error)))
                }
            }
        }
    }

    /// Hands one batch to the broker; `respond` is called once, on any thread, with the result or a time-out.
    func start(
        _ request: Strata_V1_ProduceRequest, _ batch: [UInt8],
        respond: @escaping @Sendable (Strata_V1_ProduceResponse) -> Void
    ) {
        let id = request.requestID
        let acks: Acks
        switch request.acks {
        case .unspecified, .quorum: acks = .quorum
        case .leader: acks = .leader
        case .none: acks = .none
        case .UNRECOGNIZED(let number):
            let error = RequestError.invalid(.unsupported, "acks \(number) is not known; use NONE, LEADER or QUORUM")
            return respond(.init(id, .failure(error)))
        }
        batches.submit(
            batch, to: request.topic, request.partition, acks: acks,
            milliseconds: request.timeoutMs == 0 ? nil : request.timeoutMs
        ) { result, name in
            var response = Strata_V1_ProduceResponse(id, result)
            if let name { response.errorMessage += " (request \(name))" }
            respond(response)
        }
    }

    /// Milliseconds since 1970.
    package static var now: Int64 { Int64(Date().timeIntervalSince1970 * 1000) }
}

extension Strata_V1_ProduceResponse {
    init(_ requestID: UInt64, _ result: Result<ProduceReceipt, RequestError>) {
        self.init()
        self.requestID = requestID
        switch result {
        case .success(let receipt):
            baseOffset = receipt.baseOffset
            recordCount = receipt.recordCount
        case .failure(let error):
            self.error = error.code
            errorMessage = "\(error)"
            if let leader = error.leaderHint { leaderHint = leader }
        }
    }
}

extension Strata_V1_TopicMetadata {
    init(_ topic: TopicDescription) {
        self.init()
        name = topic.name
        id = topic.id
        replicationFactor = topic.replicationFactor
        settings = topic.settings.effective.map { setting in
            .with {
                $0.name = setting.name
                $0.value = setting.value
                $0.isDefault = setting.isDefault
            }
        }
        partitions = topic.partitions.map { partition in
            .with {
                $0.partition = partition.partition
                if let leader = partition.leader { $0.leader = Strata_V1_NodeEndpoint(leader) }
                $0.term = partition.term
                $0.replicas = partition.replicas
                $0.logStartOffset = partition.logStartOffset
                $0.highWatermark = partition.highWatermark
                $0.problem = partition.problem ?? ""
                if partition.isLedHere, let offsets = partition.offsets {
                    $0.offsets.start = offsets.lowerBound
                    $0.offsets.end = offsets.upperBound
                }
            }
        }
    }
}
