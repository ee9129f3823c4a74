// The streams of a transaction's steps: one answer for each request, and how they end.
import GRPCCore
import GRPCNIOTransportHTTP2
import GRPCProtobuf
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd

@Suite(.exclusive) struct TransactionStreamTests {
    private typealias Method = Strata_V1_Transactions.Method.AddParticipants

    /// Answers each request with the count of its groups.
    private struct Counting: RegistrableRPCService {
        func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
            let operation = GRPCOperations().addParticipants
            router.registerHandler(
                forMethod: Method.descriptor, deserializer: ProtobufDeserializer<Method.Input>(),
                serializer: ProtobufSerializer<Method.Output>()
            ) { request, context in
                StreamingServerResponse<Method.Output> { writer in
                    try await writer.answerEach(of: request.messages, as: operation, context) { message in
                        Method.Output.with { $0.number = UInt64(message.groups.count) }
                    }
                    return [:]
                }
            }
        }
    }

    private static func request(_ count: Int) -> Method.Input {
        .with { $0.groups = Array(repeating: "g", count: count) }
    }

    @Test func requestsAreAnsweredInOrderUntilTheNodeStops() async throws {
        let (port, server) = try await bindGRPC([Counting()])
        async let serving: Void = server.serve()
        try await withLoopbackClient(port: port) { client in
            let client = Strata_V1_Transactions.Client(wrapping: client)
            let numbers: [UInt64] = try await client.addParticipants { writer in
                try await writer.write(contentsOf: (1...50).map(Self.request))
            } onResponse: { response in
                try await response.messages.reduce(into: [UInt64]()) { $0.append($1.number) }
            }
            #expect(numbers == Array(1...50))
            let error = await #expect(throws: RPCError.self) {
                try await client.addParticipants { writer in
                    try await writer.write(Self.request(1))
                    try? await Task.sleep(for: .seconds(3600))
                } onResponse: { response in
                    for try await _ in response.messages { server.beginGracefulShutdown() }
                }
            }
            #expect(error?.code == .unavailable)
            #expect(error.map { Array($0.metadata[stringValues: StatusMetadata.errorCode]) } == ["19"])
        }
        try await serving
    }
}
