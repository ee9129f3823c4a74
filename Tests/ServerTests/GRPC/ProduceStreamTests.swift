// The pipelined produce stream: requests run concurrently, answers match their requests, limits hold, and either side
// can end the stream cleanly.
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import TestSupport
import Testing

@testable import GRPCFrontEnd
@testable import ServerConfig

@Suite(.exclusive) struct ProduceStreamTests {
    private static func request(_ id: UInt64) -> Strata_V1_ProduceRequest {
        .with {
            $0.topic = id % 10 == 7 ? "missing" : "events"
            $0.requestID = id
            $0.timeoutMs = .init(waitSecondsMax * 1000)
            $0.records = [.with { $0.value = Data("\(id)".utf8) }]
        }
    }

    @Test func requestsRunTogetherAndEachIsAnswered() async throws {
        let broker = FakeBroker(produceMillisecondsMax: 20)
        broker.holdAnswers(untilInFlight: 33)
        try await withGRPCServices(broker) { port in
            try await withLoopbackClient(port: port) { client in
                let client = Strata_V1_LogBroker.Client(wrapping: client)
                _ = try await client.createTopic(.with { $0.name = "events" })
                let count: UInt64 = 3000
                let answers = try await client.produceStream { writer in
                    try await writer.write(contentsOf: (1...count).map { Self.request($0) })
                } onResponse: { response in
                    try await response.messages.reduce(into: [UInt64: Strata_V1_ProduceResponse]()) {
                        $0[$1.requestID] = $1
                    }
                }
                #expect(answers.count == Int(count))
                // A held batch that timed out would still count as in flight.
                #expect(answers.values.allSatisfy { $0.error != .errorRequestTimedOut })
                for (id, answer) in answers {
                    #expect((answer.error == .errorUnknownTopicOrPartition) == (id % 10 == 7))
                }
                let offsets = answers.values.filter { $0.error == .errorNone }.map(\.baseOffset).sorted()
                #expect(offsets == (0..<UInt64(offsets.count)).map { $0 })
                #expect(broker.inFlightMost > 32 && broker.inFlightMost <= ProduceCall.requestsMax)
            }
        }
    }

    @Test func shutdownAnswersWhatIsInFlightAndEndsTheStreamAsUnavailable() async throws {
        let broker = FakeBroker(produceMillisecondsMax: 30)
        let (port, server) = try await bindGRPC([BrokerGRPCService(broker: .running(broker))])
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await server.serve() }
            try await withLoopbackClient(port: port) { client in
                let client = Strata_V1_LogBroker.Client(wrapping: client)
                _ = try await client.createTopic(.with { $0.name = "events" })
                let answered = Mutex(0)
                let error = await #expect(throws: RPCError.self) {
                    try await client.produceStream { writer in
                        for id in 1...50 where id % 10 != 7 { try await writer.write(Self.request(UInt64(id))) }
                        // The client's side stays open; only the server ends the stream.
                        try? await Task.sleep(for: .seconds(3600))
                    } onResponse: { response in
                        for try await _ in response.messages {
                            let count = answered.withLock { count in
                                count += 1
                                return count
                            }
                            if count == 1 { server.beginGracefulShutdown() }
                        }
                    }
                }
                #expect(error?.code == .unavailable)
                #expect(answered.withLock { $0 } >= 1)
            }
            try await group.waitForAll()
        }
    }
}
