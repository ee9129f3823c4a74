// A broker may cut the last batch of an answer to a fetch. Tests/Scripts/check-kafka runs the driver against servers.
import LoadCore
import SuiteTraits
import Testing

@Suite(.shared) struct KafkaDriverTests {
    /// Ten records from `offset` on.
    private func batch(at offset: UInt8) -> [UInt8] {
        var bytes = IngestCodec(seed: 1, log: 0, shape: BatchShape(recordBytes: 16...16, records: 10), timestamp: 1)
            .encode(0)
        bytes.replaceSubrange(0..<8, with: [0, 0, 0, 0, 0, 0, 0, offset])
        return bytes
    }

    @Test func aCutBatchIsDropped() {
        let (first, second) = (batch(at: 30), batch(at: 40))
        for count in 0..<second.count {
            let found = KafkaDriver.wholeBatches(first + second.prefix(count))
            #expect(found?.bytes == first && found?.end == 40)
            #expect(KafkaDriver.wholeBatches(Array(second.prefix(count))) == nil)
        }
        #expect(KafkaDriver.wholeBatches(first + second)?.end == 50)
    }

    @Test(arguments: [0, 0xFF] as [UInt8]) func anImpossibleLengthIsNoBatch(byte: UInt8) {
        var bytes = batch(at: 0)
        bytes.replaceSubrange(8..<12, with: [byte, byte, byte, byte])
        #expect(KafkaDriver.wholeBatches(bytes) == nil)
    }
}
