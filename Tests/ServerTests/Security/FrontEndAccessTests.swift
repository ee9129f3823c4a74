// Permissions as clients of RESP and gRPC meet them, over loopback.
import AccessControl
import EtcdFrontEnd
import Foundation
import GRPCCore
import NIOPosix
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd
@testable import RESPFrontEnd

@Suite(.exclusive) struct FrontEndAccessTests {
    @Test func everyMethodHasARule() throws {
        let rules = GRPCRules()
        for file in try Google_Protobuf_FileDescriptorSet(serializedBytes: ProtocolDescriptors.fileSet).file {
            for service in file.service where service.name != "Peer" {
                for method in service.method {
                    let name = "\(file.package).\(service.name)"
                    if EtcdMethod.packages.contains(file.package) {
                        #expect(EtcdMethod.byPath["/\(name)/\(method.name)"] != nil, "its calls check it")
                        continue
                    }
                    if service.name == "KeyValue" {
                        #expect(KeyMethod.byPath["/\(name)/\(method.name)"] != nil, "the request layer checks it")
                        continue
                    }
                    // A `ProduceCall` checks its messages itself.
                    if ProduceMethod.allCases.contains(where: { $0.path == "/\(name)/\(method.name)" }) { continue }
                    // A descriptor may carry the type of its call, which is then a part of its identity.
                    let found = ([nil] + MethodDescriptor.RPCType.allCases.map(Optional.some)).compactMap {
                        rules[MethodDescriptor(fullyQualifiedService: name, method: method.name, type: $0)]?.shape
                    }
                    let stream: GRPCRule.Shape = service.name == "Transactions" ? .exchange : .upload
                    let shape: GRPCRule.Shape =
                        method.clientStreaming ? stream : method.serverStreaming ? .download : .unary
                    #expect(found == [shape], "\(name)/\(method.name)")
                }
            }
        }
    }

    @Test func pipelinedCommandsAreJudgedInOrder() async throws {
        let (users, store) = (try await FakeUsers(), FakeStore())
        let server = try await RESPServer.start(
            host: "127.0.0.1", port: 0, group: .ofTests, layer: store.layer,
            status: FakeNode(), authenticator: users.authenticator())
        let steps = [
            ("HELLO 3", "-NOAUTH"), ("AUTH ada guess", "-WRONGPASS"), ("SET a/0 x", "-NOAUTH"),
            ("AUTH ada secret", "+OK"), ("SET a/1 x", "+OK"), ("DEL a/1 b", "-NOPERM"), ("INFO", "-NOPERM"),
            ("CLIENT LIST", "-NOPERM"), ("CLIENT KILL ID 9", "-NOPERM"), ("SLOWLOG GET", "-NOPERM"),
            ("SLOWLOG RESET", "-NOPERM"), ("SENTINEL replicas strata", "*0"),
            ("SESSION CLOSE \(1 << 50)", "-ERR"), ("AUTH root secret", "+OK"), ("SET b x", "+OK"),
            ("CLIENT KILL ID 9", ":0"), ("SLOWLOG RESET", "+OK"),
            ("AUTH \(users.token.text)", "+OK"), ("GET b", "-NOPERM"),
            // The fake store answers -ERR to a transaction that the caller is allowed.
            ("SCAN 0 MATCH a/*", "-ERR"), ("SCAN 0 MATCH a*", "-NOPERM"), ("KEYS *", "-NOPERM"), ("FLUSHDB", "-NOPERM"),
            ("SETEX b 9 x", "-NOPERM"), ("COPY b a/1", "-NOPERM"), ("MULTI", "+OK"), ("SET a/2 x", "+QUEUED"),
            ("GET b", "+QUEUED"), ("EXEC", "-NOPERM"), ("MULTI", "+OK"), ("INFO", "-NOPERM"), ("EXEC", "-EXECABORT"),
            ("WATCH b", "-NOPERM"), ("RESET", "+RESET"), ("GET a/1", "-NOAUTH"), ("MULTI", "-NOAUTH"),
            ("SENTINEL masters", "-NOAUTH"),
        ]
        let client = try LoopbackClient(port: server.port)
        try await client.send(steps.map { $0.0 + "\r\n" }.joined())
        client.closeSending()
        let words = try await client.receiveAll().split(separator: "\r\n").map { String($0.prefix { $0 != " " }) }
        await server.close()
        #expect(words == steps.map(\.1))
        #expect(store.value("a/0") == nil && store.value("a/1") != nil)
    }

    @Test(arguments: ["INFO", "INFO keyspace", "INFO all keyspace"])
    func aMonitorMayAskForAnySectionOfInfo(command: String) async throws {
        let users = try await FakeUsers()
        try users.apply(.changeUser(name: "ada", password: nil, roles: ["monitor"]))
        let server = try await RESPServer.start(
            host: "127.0.0.1", port: 0, group: .ofTests, layer: FakeStore().layer,
            status: FakeNode(), authenticator: users.authenticator())
        let client = try LoopbackClient(port: server.port)
        try await client.send("AUTH ada secret\r\nDBSIZE\r\n\(command)\r\n")
        client.closeSending()
        let lines = try await client.receiveAll().split(separator: "\r\n")
        await server.close()
        try #require(lines.count >= 3)
        #expect(lines[1].hasPrefix("-NOPERM") && lines[2].hasPrefix("$"))
    }

    @Test func callsListsAndStreamsAreChecked() async throws {
        let users = try await FakeUsers()
        let root: Metadata = ["authorization": "Basic cm9vdDpzZWNyZXQ="]
        let ada: Metadata = ["authorization": "Basic YWRhOnNlY3JldA=="]
        try await withGRPCServices(FakeBroker(), authenticator: users.authenticator()) { port in
            try await withLoopbackClient(port: port) { client in
                let broker = Strata_V1_LogBroker.Client(wrapping: client)
                let topics = ["orders", "wages"]
                for topic in topics { _ = try await broker.createTopic(.with { $0.name = topic }, metadata: root) }
                let unauthenticated = await #expect(throws: RPCError.self) { try await broker.listTopics(.init()) }
                #expect(unauthenticated?.code == .unauthenticated)
                #expect(try await broker.listTopics(.init(), metadata: ada).topics.map(\.name) == ["orders"])
                try await broker.produceStream(metadata: ada) { writer in
                    for topic in topics {
                        var request = Strata_V1_ProduceRequest()
                        request.topic = topic
                        request.records = [.with { $0.value = Data([1]) }]
                        try await writer.write(request)
                    }
                } onResponse: { response in
                    var stored: UInt32 = 0
                    var end: RPCError.Code?
                    do {
                        for try await answer in response.messages { stored += answer.recordCount }
                    } catch {
                        end = (error as? RPCError)?.code
                    }
                    #expect(stored == 1 && end == .permissionDenied)
                }
            }
        }
    }
}
