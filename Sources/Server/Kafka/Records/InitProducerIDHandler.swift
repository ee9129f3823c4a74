// InitProducerId: gives an idempotent producer its id, and declines transactions.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol

enum InitProducerIDHandler {
    /// As in Kafka, a producer that names its former id gets a new one. Clients raise their epoch without asking.
    static func answer(_ request: InitProducerIDRequest, _ context: KafkaContext) async -> InitProducerIDResponse {
        var response: InitProducerIDResponse = InitProducerIDResponse()
        guard request.transactionalID == nil else {
            context.note(.invalid(.unsupported, "there are no transactions"))
            // librdkafka retries most other codes, UNSUPPORTED_VERSION too, until its time is over.
            response.errorCode = .transactionalIDAuthorizationFailed
            return response
        }
        // Every client retries this code.
        let passing: KafkaErrorCode = .coordinatorLoadInProgress
        if let failure: KafkaFailure = context.check(
            .initProducer, denied: .clusterAuthorizationFailed, unavailable: passing)
        {
            response.errorCode = failure.code
            return response
        }
        let result: Result<ProducerIdentity, RequestError> = await context.services.pending.run(.write) {
            context.services.broker.initProducer(completion: $0)
        }
        switch result {
        case .success(let identity): (response.producerID, response.producerEpoch) = (identity.id, identity.epoch)
        case .failure(let error):
            context.note(error)
            response.errorCode = passing
        }
        return response
    }
}
