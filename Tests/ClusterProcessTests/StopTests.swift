// A real node that is asked to stop while clients come and go: it ends with 0, whatever arrives at that moment.
import Foundation
import StrataClient
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct StopTests {
        @Test func aNodeStopsWellWhileClientsConnect() async throws {
            let folder = try TemporaryFolder()
            let node = try TestNode(name: "node1", folder: folder.path)
            let address = "127.0.0.1:\(node.grpc)"
            for _ in 0..<5 {
                try node.start()
                try eventually("it serves") { try node.set("a", "b") == 200 }
                let clients = Task {
                    try await withThrowingDiscardingTaskGroup { group in
                        for _ in 0..<16 { group.addTask { try await Self.comeAndGo(address) } }
                    }
                }
                defer { clients.cancel() }
                let opened = #"strata_connections_opened_total{protocol="grpc"}"#
                try #require(try await until { try node.metric(opened) > 16 }, "clients come and go")
                try node.stopWell()
                clients.cancel()
                try await clients.value
            }
        }

        /// The first listener is up, and the others may not be yet.
        @Test func aNodeStopsWellWhileItStarts() async throws {
            for _ in 0..<20 {
                let folder = try TemporaryFolder()
                let node = try TestNode(name: "node1", folder: folder.path)
                try node.start()
                try #require(try await until { node.log.contains("is listening") }, "\(node.log)")
                try node.stopWell()
                withExtendedLifetime(folder) {}
            }
        }

        /// Connects, asks and leaves until it is cancelled.
        private static func comeAndGo(_ address: String) async throws {
            while !Task.isCancelled {
                var options = ClientOptions()
                options.requestTimeout = .milliseconds(100)
                let client = try StrataClient(endpoints: [address], options: options)
                _ = try? await client.topics()
                await client.close()
            }
        }
    }
}
