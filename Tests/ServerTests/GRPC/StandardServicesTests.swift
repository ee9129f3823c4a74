// The services that every gRPC tool expects: reflection, by which grpcurl learns the calls, and the health check that
// Kubernetes and load balancers make.
import Cluster
import Foundation
import GRPCCore
import GRPCProtobuf
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import GRPCFrontEnd

@Suite(.exclusive) struct StandardServicesTests {
    private typealias Question = Grpc_Reflection_V1_ServerReflectionRequest
    private typealias Answer = Grpc_Reflection_V1_ServerReflectionResponse
    private typealias Health = Grpc_Health_V1_Health.Client<LoopbackTransport>

    private func withServices(
        _ node: FakeNode = FakeNode(), _ body: @escaping @Sendable (GRPCClient<LoopbackTransport>) async throws -> Void
    ) async throws {
        let files = try DescriptorIndex()
        let services: [any RegistrableRPCService] = [
            HealthGRPCService(node: node, services: files.services), ReflectionGRPCService(files: files),
        ]
        try await withGRPCServices(FakeBroker(), beside: services) { port in
            try await withLoopbackClient(port: port) { try await body($0) }
        }
    }

    private static func ask(
        _ questions: [Question], _ client: GRPCClient<LoopbackTransport>, version: String = "v1"
    ) async throws -> [Answer] {
        try await client.bidirectionalStreaming(
            request: StreamingClientRequest { try await $0.write(contentsOf: questions) },
            descriptor: MethodDescriptor(
                fullyQualifiedService: "grpc.reflection.\(version).ServerReflection", method: "ServerReflectionInfo"),
            serializer: ProtobufSerializer<Question>(), deserializer: ProtobufDeserializer<Answer>(), options: .defaults
        ) { response in try await response.messages.reduce(into: [Answer]()) { $0.append($1) } }
    }

    /// What grpcurl does for `list`, `describe` and a call.
    @Test(arguments: ["v1", "v1alpha"])
    func aToolLearnsTheCallsFromTheServer(version: String) async throws {
        try await withServices { client in
            let questions: [Question] = [
                .with { $0.listServices = "" }, .with { $0.fileContainingSymbol = "strata.v1.LogBroker.Produce" },
                .with { $0.fileByFilename = "strata/v1/groups.proto" },
            ]
            let answers = try await Self.ask(questions, client, version: version)
            try #require(answers.count == 3 && answers.map(\.originalRequest) == questions)
            let services = answers[0].listServicesResponse.service.map(\.name)
            for name in [
                "strata.v1.LogBroker", "strata.v1.ConsumerGroups", "strata.v1.Transactions", "grpc.health.v1.Health",
                "etcdserverpb.KV",
            ] {
                #expect(services.contains(name), "\(services)")
            }
            for (answer, name) in [(answers[1], "Produce"), (answers[2], "CommitOffsets")] {
                let files = try answer.fileDescriptorResponse.fileDescriptorProto.map {
                    try Google_Protobuf_FileDescriptorProto(serializedBytes: $0)
                }
                #expect(files[0].service[0].method.contains { $0.name == name })
                let known = Set(files.map(\.name))
                #expect(files.allSatisfy { Set($0.dependency).isSubset(of: known) }, "all imports are there: \(known)")
            }
        }
    }

    @Test func whatIsNotThereIsNamed() async throws {
        try await withServices { client in
            let questions: [Question] = [
                .with { $0.fileContainingSymbol = "strata.v1.Nothing" }, .with { $0.fileByFilename = "a.proto" },
                .with { $0.allExtensionNumbersOfType = "strata.v1.Record" }, Question(),
            ]
            let errors = try await Self.ask(questions, client).map(\.errorResponse)
            #expect(errors.map(\.errorCode) == [5, 5, 5, 3])
            #expect(errors[0].errorMessage.contains("strata.v1.Nothing"))
        }
    }

    @Test func theHealthCheckSaysWhetherTheNodeServes() async throws {
        let node = FakeNode()
        try await withServices(node) { client in
            let health = Health(wrapping: client)
            #expect(try await health.check(.init()).status == .serving)
            #expect(try await health.check(.with { $0.service = "strata.v1.KeyValue" }).status == .serving)
            let error = await #expect(throws: RPCError.self) { _ = try await health.check(.with { $0.service = "x" }) }
            #expect(error?.code == .notFound && error?.message.contains("'x'") == true)
            let seen = try await health.watch(.init()) { response in
                var seen: [Grpc_Health_V1_HealthCheckResponse.ServingStatus] = []
                for try await message in response.messages {
                    seen.append(message.status)
                    if seen.count == 2 { break }
                    node.change { $0.isHealthy = false }
                }
                return seen
            }
            #expect(seen == [.serving, .notServing])
            #expect(try await health.check(.init()).status == .notServing)
        }
    }
}
