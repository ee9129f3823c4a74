// A message that is larger than the listener takes: the call ends as RESOURCE_EXHAUSTED with a sentence that names the
// limit, over any kind of call, and the connection lives on.
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import GRPCFrontEnd

@Suite(.exclusive) struct MessageLimitTests {
    private func expectLimit(_ error: RPCError?) {
        #expect(error?.code == .resourceExhausted, "\(String(describing: error))")
        #expect(error?.message.contains("at most \(GRPCServerSettings.requestBytesMax) are allowed") == true)
        let metadata = error?.metadata ?? [:]
        #expect(Array(metadata[stringValues: StatusMetadata.errorCode]) == ["10"])
    }

    @Test func aMessageOverTheLimitIsResourceExhausted() async throws {
        let store = FakeStore()
        try await withGRPCServices(FakeBroker(), store) { port in
            try await withLoopbackClient(port: port) { client in
                let keyValue = Strata_V1_KeyValue.Client(wrapping: client)
                let put = Strata_V1_PutRequest.with {
                    $0.key = Data([1])
                    $0.value = Data(count: GRPCServerSettings.requestBytesMax)
                }
                expectLimit(await #expect(throws: RPCError.self) { _ = try await keyValue.put(put) })
                let broker = Strata_V1_LogBroker.Client(wrapping: client)
                let batch = Strata_V1_ProduceRequest.with {
                    $0.topic = "events"
                    $0.recordBatch = Data(count: GRPCServerSettings.requestBytesMax)
                }
                expectLimit(await #expect(throws: RPCError.self) { _ = try await broker.produce(batch) })
                // In a stream, the oversized message follows a valid one.
                _ = try await broker.createTopic(.with { $0.name = "events" })
                let error = await #expect(throws: RPCError.self) {
                    try await broker.produceStream { writer in
                        try await writer.write(
                            .with {
                                $0.topic = "events"
                                $0.records = [.with { $0.value = Data([1]) }]
                            })
                        try await writer.write(batch)
                    } onResponse: { response in
                        for try await _ in response.messages {}
                    }
                }
                expectLimit(error)
                // The connection still works.
                let small = try await keyValue.put(
                    .with {
                        $0.key = Data([1])
                        $0.value = Data([2])
                    })
                #expect(small.revision == 1)
            }
        }
    }

    /// The prefix of a message may be cut anywhere, and many messages may come in one frame.
    @Test func messagesAreToldApartWhereverFramesAreCut() throws {
        func message(_ count: Int) -> [UInt8] {
            var bytes: [UInt8] = [0]
            withUnsafeBytes(of: UInt32(count).bigEndian) { bytes += $0 }
            return bytes + [UInt8](repeating: 7, count: min(count, 100))
        }
        let run = message(3) + message(0) + message(100) + message(101)
        for step in 1...run.count {
            var reader = MessageReader(bytesMax: 100)
            let error = #expect(throws: RPCError.self) {
                for start in stride(from: 0, to: run.count, by: step) {
                    try run[start..<min(start + step, run.count)].withUnsafeBytes { try reader.append($0) }
                }
            }
            #expect(error?.code == .resourceExhausted && error?.message.contains("101 bytes; at most 100") == true)
            #expect((0..<4).map { _ in reader.next()?.count } == [3, 0, 100, nil])
        }
    }
}
