// InitProducerId: gives an idempotent producer its id, and declines transactions.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol

enum InitProducerIDHandler {
    /// Every client retries COORDINATOR_LOAD_IN_PROGRESS.
    private static let codes: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .clusterAuthorizationFailed, otherwise: .coordinatorLoadInProgress)

    /// As in Kafka, a producer that names its former id gets a new one. Clients raise their epoch without asking.
    static func answer(_ request: InitProducerIDRequest, _ context: KafkaContext) async -> InitProducerIDResponse {
        var response = InitProducerIDResponse()
        guard request.transactionalID == nil else {
            context.note(.invalid(.unsupported, "there are no transactions"))
            // librdkafka retries most other codes, UNSUPPORTED_VERSION too, until its time is over.
            response.errorCode = .transactionalIDAuthorizationFailed
            return response
        }
        switch await KafkaCalls(context, codes).change(.initProducer, { $0.broker.initProducer(completion: $1) }) {
        case .success(let identity): (response.producerID, response.producerEpoch) = (identity.id, identity.epoch)
        case .failure(let failure): response.errorCode = failure.code == codes.denied ? codes.denied : codes.unavailable
        }
        return response
    }
}
