// A Produce request that is read while it arrives gives what the whole frame gives, but for the batches it skips.
import NIOCore
import SuiteTraits
import Testing

@testable import KafkaProtocol

@Suite(.shared) struct LargeProduceReaderTests {
    private func frame(_ sizes: [[Int]], version: Int16) throws -> ByteBuffer {
        var request = ProduceRequest()
        (request.transactionalID, request.acks, request.timeoutMs) = ("t", -1, 7)
        request.topics = sizes.enumerated().map { number, sizes in
            var topic = ProduceRequest.Topic()
            topic.name = "topic-\(number)"
            topic.partitions = sizes.enumerated().map { index, size in
                var partition = ProduceRequest.Partition()
                (partition.index, partition.records) = (Int32(index), (0..<size).map { UInt8($0 % 251) })
                return partition
            }
            return topic
        }
        return try KafkaFrame.request(request, version: version, correlationID: 5, clientID: "test")
    }

    @Test(arguments: [Int16(2), 8, 9], [1, 97, 10_000])
    func batchesAreKeptWhileThereIsRoom(version: Int16, step: Int) throws {
        var wire = try frame([[600, 300, 0], [], [400, 200]], version: version)
        let length: Int32? = wire.readInteger()
        var reader = LargeProduceReader(length: Int(length ?? 0), keptBytesMax: 700, batchBytesMax: 500)
        wire.writeString("next")
        var (input, whole): (ByteBuffer, ByteBuffer?) = (ByteBuffer(), nil)
        while whole == nil, wire.readableBytes > 0, let part = wire.readSlice(length: min(step, wire.readableBytes)) {
            input.writeImmutableBuffer(part)
            whole = try reader.read(from: &input)
        }
        #expect(try whole == frame([[0, 0, 0], [], [0, 0]], version: version))
        #expect(String(buffer: input) + String(buffer: wire) == "next")
        #expect(reader.batches.map(\.byteCount) == [600, 300, 0, 400, 200])
        #expect(reader.batches.map(\.bytes) == [61, 300, 0, 61, 200].map { (0..<$0).map { UInt8($0 % 251) } })
    }

    @Test(arguments: [Int16(8), 9]) func aRequestThatEndsEarlyIsRefused(version: Int16) throws {
        let wire = try frame([[70], [3]], version: version)
        for length in 0..<wire.readableBytes - 5 {
            var reader = LargeProduceReader(length: length, keptBytesMax: 50, batchBytesMax: 50)
            var input = wire
            input.moveReaderIndex(forwardBy: 4)
            #expect(throws: KafkaCodingError.self) { _ = try reader.read(from: &input) }
        }
    }
}
