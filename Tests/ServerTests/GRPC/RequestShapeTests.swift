// A request with too many elements is refused before it is decoded, whatever its method and wherever they stand.
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import Testing

@testable import GRPCFrontEnd

@Suite(.exclusive) struct RequestShapeTests {
    private static let produce = "/strata.v1.LogBroker/Produce"
    private let most = RequestShape.elementsMax

    /// A length-delimited field with a number below 16.
    private func field(_ number: UInt8, _ content: [UInt8] = []) -> [UInt8] {
        var bytes: [UInt8] = [number << 3 | 2]
        var length = content.count
        while length >= 0x80 {
            bytes.append(UInt8(length & 0x7f) | 0x80)
            length >>= 7
        }
        return bytes + [UInt8(length)] + content
    }

    private func copies(_ count: Int, of bytes: [UInt8]) -> [UInt8] {
        var all = bytes
        while all.count < count * bytes.count { all += all }
        return Array(all.prefix(count * bytes.count))
    }

    @Test func tooManySettingsAreRefusedBeforeAnyIsParsed() {
        let settings = Dictionary(uniqueKeysWithValues: (0...256).map { ("name\($0)", "1") })
        let error = #expect(throws: (any Error).self) { try settings.asTopicSettings().get() }
        #expect(error.map { "\($0)" }?.contains("at most 256 settings") == true)
    }

    private func expectRefusal(_ request: [UInt8], to path: String, limit: Int = RequestShape.elementsMax) {
        let error = #expect(throws: RPCError.self, "\(path)") { try RequestShape.check(request, to: path) }
        #expect(error?.code == .resourceExhausted)
        #expect(error?.message.contains("at most \(limit) are allowed") == true)
        let metadata = error?.metadata ?? [:]
        #expect(Array(metadata[stringValues: StatusMetadata.errorCode]) == ["10"])
    }

    @Test func theLimitItselfIsAllowedAndBytesAreNotLookedInto() throws {
        try RequestShape.check(copies(most, of: field(5)), to: Self.produce)
        try RequestShape.check(field(6, copies(most + 1, of: field(5))), to: Self.produce)
    }

    @Test func elementsCountInEveryKindOfField() {
        expectRefusal(field(5, copies(most, of: field(3))), to: Self.produce)
        expectRefusal(copies(most + 1, of: field(15)), to: Self.produce)
        expectRefusal(copies(most + 1, of: field(1)), to: "/strata.v1.LogBroker/FetchMetadata")
        expectRefusal(copies(most + 1, of: field(3)), to: "/strata.v1.Admin/ChangeTopic")
        expectRefusal(field(1, copies(most, of: field(5))), to: "/strata.v1.Peer/Handshake")
        let partitions = field(3, [UInt8](repeating: 1, count: most))
        expectRefusal(field(10, field(1, partitions)), to: "/strata.v1.ConsumerGroups/Heartbeat")
    }

    @Test func aNestedMessageIsNotMergedWithoutEnd() {
        for method in ReflectionGRPCService.methods {
            let request = copies(RequestShape.uncheckedBytesMax, of: field(5))
            expectRefusal(request, to: "/" + method.fullyQualifiedMethod, limit: RequestShape.nestedMax)
        }
    }

    @Test func aStreamAnswersEarlierBatchesBeforeItEnds() async throws {
        let good = Strata_V1_ProduceRequest.with {
            $0.topic = "events"
            $0.requestID = 1
            $0.records = [.with { $0.value = Data([1]) }]
        }
        let bad = Strata_V1_ProduceRequest.with {
            $0.topic = "events"
            $0.records = [Strata_V1_Record](repeating: Strata_V1_Record(), count: RequestShape.elementsMax + 1)
        }
        try await withGRPCServices(FakeBroker(produceMillisecondsMax: 20)) { port in
            try await withLoopbackClient(port: port) { client in
                let broker = Strata_V1_LogBroker.Client(wrapping: client)
                _ = try await broker.createTopic(.with { $0.name = "events" })
                let answered = Mutex<[UInt64]>([])
                let error = await #expect(throws: RPCError.self) {
                    try await broker.produceStream { writer in
                        try await writer.write(contentsOf: [good, bad])
                    } onResponse: { response in
                        for try await answer in response.messages { answered.withLock { $0.append(answer.requestID) } }
                    }
                }
                #expect(error?.code == .resourceExhausted)
                let identifiers = answered.withLock { $0 }
                #expect(identifiers == [1])
                let next = try await broker.produce(good)
                #expect(next.baseOffset == 1)
            }
        }
    }
}
