// A real client against a node whose budget is far smaller than what the client sends and reads at once.
import Cluster
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2
import ServerConfig
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd

@Suite(.exclusive) struct SmallNodeTests {
    private typealias Client = Strata_V1_LogBroker.Client<LoopbackTransport>

    /// Requests and answers have shares of 256 KiB.
    private let memory = MemoryBudget(totalBytes: 4 << 20)
    private let broker = FakeBroker()

    private func run(times: Int, _ body: @escaping @Sendable (Client, Int) async throws -> Void) async throws {
        let authenticator = Authenticator(AccessSettings(), connections: ConnectionGate(memory: memory))
        try await withGRPCServices(broker, authenticator: authenticator) { port in
            try await withLoopbackClient(port: port) { client in
                let client = Client(wrapping: client)
                _ = try await client.createTopic(.with { $0.name = "events" })
                for _ in 0..<3 { _ = try await client.produce(Self.request) }
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for place in 0..<times { group.addTask { try await body(client, place) } }
                    try await group.waitForAll()
                }
            }
        }
    }

    private static let request = Strata_V1_ProduceRequest.with {
        ($0.topic, $0.records) = ("events", [.with { $0.value = Data(count: 100_000) }])
    }

    @Test func largeWritesAreSlowedDownAndNotRefused() async throws {
        try await run(times: 12) { client, _ in
            let answer = try await client.produce(Self.request)
            #expect(answer.error == .errorNone)
        }
    }

    @Test func largeValuesAreSlowedDownAndNotRefused() async throws {
        let authenticator = Authenticator(AccessSettings(), connections: ConnectionGate(memory: memory))
        let request = Strata_V1_PutRequest.with { ($0.key, $0.value) = (Data([1]), Data(count: 100_000)) }
        try await withGRPCServices(broker, authenticator: authenticator) { port in
            try await withLoopbackClient(port: port) { client in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for _ in 0..<12 {
                        group.addTask { _ = try await Strata_V1_KeyValue.Client(wrapping: client).put(request) }
                    }
                    try await group.waitForAll()
                }
            }
        }
    }

    @Test func consumersOfOneConnectionTakeTurns() async throws {
        let request = Strata_V1_ConsumeRequest.with { $0.topic = "events" }
        try await run(times: 12) { client, place in
            if place.isMultiple(of: 2) {
                let offsets = try await client.consume(request) {
                    try await $0.messages.reduce([]) { $0 + [$1.offset] }
                }
                #expect(offsets == [0, 1, 2] as [UInt64])
            } else {
                let bytes = try await client.consumeBatches(request) {
                    try await $0.messages.reduce(0) { $0 + $1.recordBatches.count }
                }
                #expect(bytes / 100_000 == 3)
            }
        }
    }
}
