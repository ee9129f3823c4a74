// Nodes that listen on every address of their machine, as they do in containers: one list of peers for all, an address
// that others can reach for each, and a log that says what happened to the cluster.
import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite struct AddressProcessTests {
        private func cluster() throws -> TestCluster {
            let cluster = try TestCluster()
            let list = cluster.nodes.map { "localhost:\($0.grpc)" }.joined(separator: ",")
            for node in cluster.nodes {
                node.peers = []
                // The last address counts, as with every option.
                node.extraArguments = ["--address", "0.0.0.0:\(node.grpc)", "--peers", list, "--log-format", "json"]
                node.extraArguments.append("--insecure-listen")
            }
            return cluster
        }

        @Test func nodesOnEveryAddressFormACluster() throws {
            let cluster = try cluster()
            // Told, and found among its own peers.
            cluster.nodes[0].extraArguments += ["--advertise", "localhost:\(cluster.nodes[0].grpc)"]
            try cluster.start()
            let members = try cluster.nodes[0].curl("HOST/cluster").body
            for node in cluster.nodes { #expect(members.contains("localhost:\(node.grpc)"), "\(members)") }
            #expect(!members.contains("0.0.0.0"), "\(members)")

            // Two of three are gone: the third says so, by name, and says when they are back.
            try cluster.nodes[1].kill()
            try cluster.nodes[2].kill()
            try eventually("the log says that the majority is lost") {
                cluster.nodes[0].log.contains("the majority is lost")
            }
            #expect(cluster.nodes[0].log.contains("lost a peer"))
            try cluster.nodes[1].start()
            try eventually("the log says that it is back") { cluster.nodes[0].log.contains("a majority is back") }
            let log = cluster.nodes[0].log
            // Its last line may be on its way.
            for line in log.prefix(upTo: log.lastIndex(of: "\n") ?? log.startIndex).split(separator: "\n") {
                _ = try JSONDecoder().decode([String: String].self, from: Data(line.utf8))
            }
        }

        /// Says whom it waits for, and why it does not reach them.
        @Test func aFormingClusterTellsItsProgress() throws {
            let cluster = try TestCluster()
            let node = cluster.nodes[0]
            node.peers = []
            node.extraArguments = ["--peers", ":\(cluster.nodes[1].grpc),nowhere.invalid:7001"]
            try node.start()
            try eventually("the log names what is missing") { node.log.contains("1 of 3 nodes have been heard of") }
            #expect(node.log.contains("nowhere.invalid:7001: its name can't be resolved"), "\(node.log)")
            #expect(node.log.contains("connection refused"), "\(node.log)")
            // A signal that ends a process by itself asks for the configuration here.
            node.program?.signal(SIGHUP)
            try eventually("the configuration is read again") { node.log.contains("the configuration was read again") }
        }
    }
}
