// The codec against bytes that follow Kafka's specification, and against bytes that do not.
import Base
import KafkaProtocol
import NIOCore
import SuiteTraits
import Testing

@Suite(.shared) struct KafkaCoderTests {
    private func bytes(_ hex: String) throws -> ByteBuffer { try ByteBuffer(plainHexEncodedBytes: hex) }

    private func metadata(_ hex: String, version: Int16) throws -> MetadataRequest {
        try KafkaFrame.readRequest(MetadataRequest.self, version: version, from: bytes(hex))
    }

    @Test func aProduceInUsedMemoryKeepsNothingOfTheOneBefore() throws {
        var (used, frame) = (ProduceRequest(), ByteBuffer())
        for (version, count) in [(Int16(9), 3), (2, 3), (3, 1), (9, 0), (8, 20)] {
            var (request, topic, partition) = (ProduceRequest(), ProduceRequest.Topic(), ProduceRequest.Partition())
            (partition.index, partition.records) = (Int32(version), version == 2 ? [] : [1, 2])
            (topic.name, topic.partitions) = ("t\(version)", Array(repeating: partition, count: count))
            (request.transactionalID, request.topics) = (version == 9 ? "id" : nil, [topic])
            var body = try KafkaFrame.request(request, version: version, correlationID: 0, clientID: "")
            body.moveReaderIndex(forwardBy: 14)
            try KafkaFrame.readRequest(into: &used, version: version, from: body)
            #expect(used == request)

            var response = ProduceResponse()
            response.topics = Array(repeating: ProduceResponse.Topic(), count: 10 * count)
            let new = try KafkaFrame.response(response, to: ProduceRequest.self, version: version, correlationID: 7)
            try KafkaFrame.writeResponse(&response, version: version, correlationID: 7, into: &frame)
            #expect(frame == new)
        }
    }

    @Test(arguments: [
        (Int16(4), "00000015 0003 0004 00000007 000163 00000001 0003616263 01"),
        (9, "00000016 0003 0009 00000007 000163 00 02 0461626300 01 00 00 00"),
        (12, "00000025 0003 000c 00000007 000163 00 02 00000000000000000000000000000000 0461626300 01 00 00"),
    ])
    func aRequestHasTheBytesOfTheSpecification(version: Int16, hex: String) throws {
        var request = MetadataRequest()
        request.topics = [.init(name: "abc")]
        var frame = try KafkaFrame.request(request, version: version, correlationID: 7, clientID: "c")
        #expect(try frame == bytes(hex))
        frame.moveReaderIndex(forwardBy: 4)
        let header = try KafkaRequestHeader(reading: &frame)
        #expect(header.key == 3 && header.version == version && header.correlationID == 7 && header.clientID == "c")
        #expect(try KafkaFrame.readRequest(MetadataRequest.self, version: version, from: frame) == request)
    }

    @Test(arguments: [
        (Int16(0), "000174 000167 0000000000000009 0002 00000001 000161 00000001 00000003 0000000000000004 ffff"),
        (2, "000174 000167 0000000000000009 0002 00000001 000161 00000001 00000003 0000000000000004 ffffffff ffff"),
        (3, "00 0274 0267 0000000000000009 0002 ffffffff 0100 020261 02 00000003 0000000000000004 ffffffff 00 000000"),
    ])
    func aTransactionsOffsetsHaveTheBytesOfTheSpecification(version: Int16, hex: String) throws {
        var (request, offset) = (TxnOffsetCommitRequest(), TxnOffsetCommitRequest.Partition())
        (request.transactionalID, request.groupID, request.producerID, request.producerEpoch) = ("t", "g", 9, 2)
        (offset.index, offset.offset) = (3, 4)
        request.topics = [.init(name: "a", partitions: [offset])]
        #expect(try KafkaFrame.readRequest(TxnOffsetCommitRequest.self, version: version, from: bytes(hex)) == request)
    }

    @Test func onlyTheHeaderOfApiVersionsNeverHasTaggedFields() throws {
        var versions = ApiVersionsResponse()
        versions.apis = [.init(.fetch, 4...12)]
        let first = try KafkaFrame.response(versions, to: ApiVersionsRequest.self, version: 3, correlationID: 7)
        #expect(try first == bytes("00000013 00000007 0000 02 00010004000c00 00000000 00"))
        let second = try KafkaFrame.response(.init(), to: SaslAuthenticateRequest.self, version: 2, correlationID: 7)
        #expect(try second == bytes("00000012 00000007 00 0000 00 01 0000000000000000 00"))
    }

    @Test func aNullArrayDiffersFromAnEmptyOne() throws {
        #expect(try metadata("ffffffff", version: 1).topics == nil)
        #expect(try metadata("00000000", version: 1).topics == [])
        #expect(try metadata("00 00 01 00 00 00", version: 9).topics == nil)
        #expect(try metadata("00 01 01 00 00 00", version: 9).topics == [])
    }

    @Test func unknownTaggedFieldsAreSkipped() throws {
        let request = try metadata("01 05 02aabb 02 0261 02 0000 8101 01cc 00 00 01 00", version: 9)
        #expect(request.topics == [.init(name: "a")])
        #expect(!request.allowAutoTopicCreation && request.includeTopicAuthorizedOperations)
    }

    @Test(arguments: [
        (Int16(1), "7fffffff 0000", KafkaCodingError.truncated), (1, "80000000", .invalidLength),
        (1, "00000001 0005 6162", .truncated), (1, "00000001 0002 c328", .invalidText), (4, "00000000", .truncated),
        (9, "00 ffffffff0f", .truncated), (9, "00 ffffffffff01", .invalidLength), (9, "01 00 7f", .truncated),
        (13, "00", .unsupportedVersion), (-1, "00", .unsupportedVersion),
    ])
    func badBytesAreRefused(version: Int16, hex: String, error: KafkaCodingError) {
        #expect(throws: error) { try metadata(hex, version: version) }
    }

    @Test func theElementsOfARequestAreBounded() throws {
        func read(_ count: Int) throws -> Int? {
            var body = ByteBuffer(integer: Int32(count))
            body.writeRepeatingByte(0, count: 2 * count)
            return try KafkaFrame.readRequest(MetadataRequest.self, version: 1, from: body).topics?.count
        }
        #expect(try read(KafkaFrame.requestElementsMax) == KafkaFrame.requestElementsMax)
        #expect(throws: KafkaCodingError.tooManyElements) { try read(KafkaFrame.requestElementsMax + 1) }
    }

    @Test func aStringThatIsTooLongIsNotWritten() {
        var request = SaslHandshakeRequest()
        request.mechanism = String(repeating: "a", count: KafkaCoder.stringBytesMax + 1)
        #expect(throws: KafkaCodingError.invalidLength) {
            try KafkaFrame.request(request, version: 1, correlationID: 0, clientID: "")
        }
    }

    @Test(arguments: KafkaAPIKey.allCases) func everyVersionReadsWhatItWritesAndNothingShorter(key: KafkaAPIKey) throws
    {
        let request: any KafkaRequest.Type = key.request
        let own = request.key
        #expect(own == key)
        try roundTrip(request)
    }

    /// Bytes that are mostly small are often a message.
    private func roundTrip<Request: KafkaRequest>(_: Request.Type) throws {
        var random = SeededRandom(seed: 1)
        func write(_ request: Request, _ version: Int16) throws -> ByteBuffer {
            var frame = try KafkaFrame.request(request, version: version, correlationID: 1, clientID: "")
            #expect(frame.readInteger(as: Int32.self).map { Int($0) } == frame.readableBytes)
            _ = try KafkaRequestHeader(reading: &frame)
            return frame
        }
        func write(_ response: Request.Response, _ version: Int16) throws -> ByteBuffer {
            var frame = try KafkaFrame.response(response, to: Request.self, version: version, correlationID: 1)
            #expect(frame.readInteger(as: Int32.self).map { Int($0) } == frame.readableBytes)
            frame.moveReaderIndex(forwardBy: 4)
            return frame
        }
        for version in Request.versions {
            var (requests, responses) = ([Request()], [Request.Response()])
            for _ in 0..<12 {
                let noise = ByteBuffer(bytes: (0..<200).map { _ in random.next() % 4 == 0 ? 2 : 0 })
                if let request = try? KafkaFrame.readRequest(Request.self, version: version, from: noise) {
                    requests.append(request)
                }
                if let response = try? KafkaFrame.readResponse(to: Request.self, version: version, from: noise) {
                    responses.append(response)
                }
            }
            for request in requests {
                let body = try write(request, version)
                #expect(try write(KafkaFrame.readRequest(Request.self, version: version, from: body), version) == body)
                guard body.readableBytes > 0 else { continue }
                let cut = ByteBuffer(bytes: body.readableBytesView.dropLast())
                #expect(throws: KafkaCodingError.truncated) {
                    try KafkaFrame.readRequest(Request.self, version: version, from: cut)
                }
            }
            for response in responses {
                let body = try write(response, version)
                let read = try KafkaFrame.readResponse(to: Request.self, version: version, from: body)
                #expect(try write(read, version) == body)
            }
        }
    }
}
