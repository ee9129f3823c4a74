// InitProducerId: gives an idempotent producer its id. A transactional one also gets an epoch that fences the others.
import Broker
import Cluster
import ConsumerGroups
import FrontEndKit
import GroupService
import KafkaProtocol

enum InitProducerIDHandler {
    /// Every client retries COORDINATOR_LOAD_IN_PROGRESS.
    private static let codes: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .clusterAuthorizationFailed, otherwise: .coordinatorLoadInProgress)

    /// As in Kafka, an idempotent producer that names its former id gets a new one. It raises its epoch without asking.
    static func answer(_ request: InitProducerIDRequest, _ context: KafkaContext) async -> InitProducerIDResponse {
        if let id = request.transactionalID { return await answer(request, id: id, context) }
        var response = InitProducerIDResponse()
        switch await KafkaCalls(context, codes).change(.initProducer, { $0.broker.initProducer(completion: $1) }) {
        case .success(let identity): (response.producerID, response.producerEpoch) = (identity.id, identity.epoch)
        case .failure(let failure): response.errorCode = failure.code == codes.denied ? codes.denied : codes.unavailable
        }
        return response
    }

    private static func answer(
        _ request: InitProducerIDRequest, id: String, _ context: KafkaContext
    ) async -> InitProducerIDResponse {
        var problem = KafkaFailure(transactionalID: id)
        if (request.producerID == -1) != (request.producerEpoch == -1) {
            problem = KafkaFailure(.invalidRequest, "name both the former producer id and its epoch, or neither")
        }
        let former =
            request.producerID == -1
            ? nil : TransactionalProducer(id: id, producerID: request.producerID, epoch: request.producerEpoch)
        let result = await KafkaCalls(context, .transactions).change(.transact(id), unless: problem) {
            $0.groups.initProducer(id, timeoutMs: request.transactionTimeoutMs, former: former, completion: $1)
        }
        var response = InitProducerIDResponse()
        response.errorCode = result.errorCode.forClient(knowsFenced: context.version >= 4)
        if case .success(let producer) = result {
            (response.producerID, response.producerEpoch) = (producer.producerID, producer.epoch)
        }
        return response
    }
}
