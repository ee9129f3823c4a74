// The APIs that write and read records.
package import Broker
import KafkaProtocol

/// What these APIs ask of the broker.
package typealias KafkaRecordService = BrokerService & TimeIndexService & LeaderService & ReplicaInspection
    & IsolatingService

extension KafkaAPI {
    static let records: [KafkaAPI] = [
        KafkaAPI(pipelined: ProduceHandler.start),
        KafkaAPI(InitProducerIDHandler.answer, countsAs: "InitProducer"),
        KafkaAPI(FetchHandler.answer, countsAs: "Consume"),
        KafkaAPI(OffsetHandlers.listOffsets),
        KafkaAPI(OffsetHandlers.offsetForLeaderEpoch),
    ]
}
