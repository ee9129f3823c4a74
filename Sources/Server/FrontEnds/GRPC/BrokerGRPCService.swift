// The broker over gRPC: topics and metadata. It only translates; a `notLeader` failure carries the leader's address if
// that is known. Consumers are served in BrokerGRPCService+Streams.swift, and producers by ``ProduceCall``.
import AccessControl
package import Broker
package import Cluster
import Foundation
package import FrontEndKit
import GRPCCore
import GRPCProtobuf
import StrataProtocol
import SwiftProtobuf

/// `strata.v1.LogBroker` over a broker.
package struct BrokerGRPCService: RegistrableRPCService {
    let broker: ServiceHandle<any BrokerService>
    let operations: GRPCOperations
    let batches: ProduceRequests.Service

    package init(
        broker: ServiceHandle<any BrokerService>, inbox: HostInbox? = nil,
        operations: GRPCOperations = GRPCOperations()
    ) {
        self.operations = operations
        self.broker = broker
        batches = ProduceRequests.Service(broker: broker, inbox: inbox, metrics: operations.produce)
    }

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
        typealias Methods = Strata_V1_LogBroker.Method
        router.register(Methods.CreateTopic.descriptor, unary: createTopic)
        router.register(Methods.ListTopics.descriptor, unary: listTopics)
        router.register(Methods.FetchMetadata.descriptor, unary: fetchMetadata)
        router.register(Methods.InitProducer.descriptor, unary: initProducer)
        router.register(Methods.Consume.descriptor, download: consume)
        router.register(Methods.ConsumeBatches.descriptor, download: consumeBatches)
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
            result = await broker.call(.write) {
                $0.createTopic(topic, ifNotExists: request.ifNotExists, completion: $1)
            }
            if case .success = result {
                await broker.awaitLeaders(of: [topic.name], for: ServiceCall.creationWait) { $0 }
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
        var response = Strata_V1_FetchMetadataResponse.with { response in
            response.clusterID = cluster.clusterID
            response.nodes = cluster.members.map { Strata_V1_NodeEndpoint($0) }
            response.topics = cluster.topics
                .filter { wanted.isEmpty ? !$0.isInternal : wanted.contains(Array($0.name.utf8)) }
                .map { Strata_V1_TopicMetadata($0) }
            if let controller = cluster.controller { response.controller = Strata_V1_NodeEndpoint(controller) }
        }
        for place in response.topics.indices where request.withFirstOpen {
            await addFirstOpen(to: &response.topics[place])
        }
        return response
    }

    /// A partition whose open transactions are not known is described as having no leader.
    private func addFirstOpen(to topic: inout Strata_V1_TopicMetadata) async {
        for place in topic.partitions.indices where topic.partitions[place].hasOffsets {
            let (name, number) = (topic.name, topic.partitions[place].partition)
            let result = await broker.call(.read) {
                $0.offsets(topic: name, partition: number, from: .any, completion: $1)
            }
            guard case .success(let offsets) = result else {
                topic.partitions[place].clearOffsets()
                topic.partitions[place].clearLeader()
                continue
            }
            if offsets.stableOffset < offsets.highWatermark {
                topic.partitions[place].offsets.firstOpen = offsets.stableOffset
            }
        }
    }

    /// Returns this node's view of the cluster, with only the topics for which the caller has a permission. Fails with
    /// UNAVAILABLE if the node can't confirm that its view is current.
    private func describe(_ topics: [String]) async throws -> ClusterDescription {
        var cluster = try await broker.call(.read) {
            $0.describe(topics: topics, waitMilliseconds: BrokerLimits.readyWaitMilliseconds, completion: $1)
        }.orStatus()
        let grants = try Caller.ofCall.currentGrants()
        cluster.topics.removeAll { !grants.allowsAnyAction(on: .topic($0.name)) }
        return cluster
    }

    func initProducer(
        request: Strata_V1_InitProducerRequest, context: ServerContext
    ) async throws -> Strata_V1_InitProducerResponse {
        let result = await broker.call(.write) { $0.initProducer(completion: $1) }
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
}

/// The generated protocol of a service can't leave a method out.
extension RPCRouter {
    fileprivate mutating func register<Input: SwiftProtobuf.Message, Output: SwiftProtobuf.Message>(
        _ method: MethodDescriptor, unary answer: @escaping @Sendable (Input, ServerContext) async throws -> Output
    ) {
        registerHandler(
            forMethod: method, deserializer: ProtobufDeserializer<Input>(), serializer: ProtobufSerializer<Output>()
        ) { request, context in
            let message = try await answer(ServerRequest(stream: request).message, context)
            return StreamingServerResponse(single: ServerResponse(message: message))
        }
    }

    fileprivate mutating func register<Input: SwiftProtobuf.Message, Output: SwiftProtobuf.Message>(
        _ method: MethodDescriptor,
        download answer: @escaping @Sendable (Input, RPCWriter<Output>, ServerContext) async throws -> Void
    ) {
        registerHandler(
            forMethod: method, deserializer: ProtobufDeserializer<Input>(), serializer: ProtobufSerializer<Output>()
        ) { request, context in
            let message = try await ServerRequest(stream: request).message
            return StreamingServerResponse { writer in
                try await answer(message, writer, context)
                return [:]
            }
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
                    if let cleaning = partition.cleaning {
                        $0.cleaning.cleanedOffset = cleaning.cleanedOffset
                        $0.cleaning.dirtyBytes = cleaning.dirtyBytes
                    }
                }
            }
        }
    }
}
