// AddPartitionsToTxn, AddOffsetsToTxn and EndTxn. Each makes one call to the transaction's coordinator.
import Broker
import Cluster
import ConsumerGroups
import FrontEndKit
import GroupService
import KafkaProtocol

/// The requests of a transactional producer.
enum TransactionHandlers {
    /// The first version of these APIs that has PRODUCER_FENCED.
    private static let fencedVersionMin: Int16 = 2

    // MARK: AddPartitionsToTxn

    /// Adds all partitions or none. If some are at fault, the others get OPERATION_NOT_ATTEMPTED.
    static func addPartitions(
        _ request: AddPartitionsToTxnRequest, _ context: KafkaContext
    ) async -> AddPartitionsToTxnResponse {
        var codes = await codes(for: request, KafkaCalls(context, .transactions))[...]
        let knowsFenced = context.version >= fencedVersionMin
        var response = AddPartitionsToTxnResponse()
        response.topics = request.topics.map { topic in
            let partitions = topic.partitions.map {
                AddPartitionsToTxnResponse.Partition(
                    index: $0, errorCode: codes.removeFirst().forClient(knowsFenced: knowsFenced))
            }
            return AddPartitionsToTxnResponse.Topic(name: topic.name, partitions: partitions)
        }
        return response
    }

    /// Returns a code for each partition of the request.
    private static func codes(for request: AddPartitionsToTxnRequest, _ calls: KafkaCalls) async -> [KafkaErrorCode] {
        let id = request.transactionalID
        let count = request.topics.reduce(0) { $0 + $1.partitions.count }
        func forAll(_ code: KafkaErrorCode) -> [KafkaErrorCode] { Array(repeating: code, count: count) }
        if let refusal = calls.refusal(of: .transact(id)) ?? KafkaFailure(transactionalID: id) {
            return forAll(refusal.code)
        }
        guard (1...TransactionLimits.participantsMax).contains(count) else { return forAll(.policyViolation) }
        var faults: [KafkaErrorCode?] = []
        var allowed: [NamedPartition] = []
        for topic in request.topics {
            let fault = fault(ofTopic: topic.name, calls)
            faults += repeatElement(fault, count: topic.partitions.count)
            guard fault == nil else { continue }
            // A negative index becomes a number that no topic reaches.
            allowed += topic.partitions.map { NamedPartition(topic: topic.name, partition: UInt32(bitPattern: $0)) }
        }
        var code = KafkaErrorCode.operationNotAttempted
        if allowed.count == count {
            let producer = TransactionalProducer(id: id, producerID: request.producerID, epoch: request.producerEpoch)
            code = await add(allowed, groups: [], to: producer, calls)
            guard [.unknownTopicOrPartition, .invalidTopic, .policyViolation].contains(code) else {
                return forAll(code)
            }
        }
        let checked = await calls.read(.transact(id)) { $0.groups.check(allowed, completion: $1) }
        guard case .success(let errors) = checked else { return forAll(checked.errorCode) }
        for (place, error) in zip(faults.indices.filter { faults[$0] == nil }, errors) {
            faults[place] = error.map { calls.failure($0).code }
        }
        // librdkafka gives the transaction up after OPERATION_NOT_ATTEMPTED, so a temporary failure must not cause it.
        if faults.contains(.notCoordinator) { return forAll(.notCoordinator) }
        return faults.allSatisfy { $0 == nil } ? forAll(code) : faults.map { $0 ?? .operationNotAttempted }
    }

    private static func fault(ofTopic name: String, _ calls: KafkaCalls) -> KafkaErrorCode? {
        if let refusal = calls.refusal(of: .produce(name), .topicsOfGroups) { return refusal.code }
        let canExist = name.utf8.count <= BrokerLimits.topicNameBytesMax && name != TopicRecord.consumerGroups
        return canExist ? nil : .unknownTopicOrPartition
    }

    private static func add(
        _ partitions: [NamedPartition], groups: [String], to producer: TransactionalProducer, _ calls: KafkaCalls
    ) async -> KafkaErrorCode {
        let result = await calls.change(.transact(producer.id), unless: KafkaFailure(transactionalID: producer.id)) {
            $0.groups.add(partitions, groups: groups, to: producer, completion: $1)
        }
        if case .success(let number) = result { calls.context.session.remember(number, of: producer.producerID) }
        return result.errorCode
    }

    // MARK: AddOffsetsToTxn and EndTxn

    static func addOffsets(_ request: AddOffsetsToTxnRequest, _ context: KafkaContext) async -> AddOffsetsToTxnResponse
    {
        let calls = KafkaCalls(context, .transactions)
        let producer = TransactionalProducer(
            id: request.transactionalID, producerID: request.producerID, epoch: request.producerEpoch)
        var response = AddOffsetsToTxnResponse()
        let committing = ServiceOperation.commitOffsets(.init(group: request.groupID, topics: []))
        if let refusal = calls.refusal(of: .transact(producer.id)) ?? calls.refusal(of: committing, .groups) {
            response.errorCode = refusal.code
            return response
        }
        response.errorCode = await add([], groups: [request.groupID], to: producer, calls)
            .forClient(knowsFenced: context.version >= fencedVersionMin)
        return response
    }

    static func end(_ request: EndTxnRequest, _ context: KafkaContext) async -> EndTxnResponse {
        let producer = TransactionalProducer(
            id: request.transactionalID, producerID: request.producerID, epoch: request.producerEpoch)
        let proof = context.session.proof(for: producer.producerID)
        let result: Result<Void, KafkaFailure> = await KafkaCalls(context, .transactions).change(
            .transact(producer.id), unless: KafkaFailure(transactionalID: producer.id)
        ) { engine, completion in
            engine.groups.end(producer, commits: request.commits, proof: proof) { result in
                // No error code makes a client reconnect, so close the connection. A client that still waits then
                // reconnects, and repeats its request.
                if case .failure(.invalid(.lateEnd, let reason)) = result {
                    context.closeConnection(because: reason, sendingAnswer: false)
                }
                completion(result)
            }
        }
        var response = EndTxnResponse()
        response.errorCode = result.errorCode.forClient(knowsFenced: context.version >= fencedVersionMin)
        return response
    }
}
