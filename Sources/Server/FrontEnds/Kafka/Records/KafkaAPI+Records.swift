// The APIs that write and read records.
import Broker
import KafkaProtocol

extension KafkaAPI {
    static let records: [KafkaAPI] = [
        KafkaAPI(pipelined: ProduceHandler.start),
        KafkaAPI(InitProducerIDHandler.answer, countsAs: "InitProducer"),
        KafkaAPI(FetchHandler.answer, countsAs: "Consume"),
        KafkaAPI(OffsetHandlers.listOffsets),
        KafkaAPI(OffsetHandlers.offsetForLeaderEpoch),
    ]
}
