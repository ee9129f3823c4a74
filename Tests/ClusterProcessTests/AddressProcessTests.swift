// Nodes that listen on 0.0.0.0, as in containers: all use the same peer list, each advertises a reachable address, and
// their logs report cluster events.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct AddressProcessTests {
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
            // The first node is given its address. The others find theirs in the peer list.
            cluster.nodes[0].extraArguments += ["--advertise", "localhost:\(cluster.nodes[0].grpc)"]
            try cluster.start()
            let members = try cluster.nodes[0].curl("HOST/cluster").body
            for node in cluster.nodes { #expect(members.contains("localhost:\(node.grpc)"), "\(members)") }
            #expect(!members.contains("0.0.0.0"), "\(members)")

            // Kill two of three nodes. The survivor logs the loss of the majority, and later its return.
            try cluster.nodes[1].kill()
            try cluster.nodes[2].kill()
            try eventually("the log says that the majority is lost") {
                cluster.nodes[0].log.contains("the majority is lost")
            }
            try eventually("the log names a lost peer") { cluster.nodes[0].log.contains("lost a peer") }
            try cluster.nodes[1].start()
            try eventually("the log says that it is back") { cluster.nodes[0].log.contains("a majority is back") }
            let log = cluster.nodes[0].log
            // The last line may be incomplete.
            for line in log.prefix(upTo: log.lastIndex(of: "\n") ?? log.startIndex).split(separator: "\n") {
                _ = try JSONDecoder().decode([String: String].self, from: Data(line.utf8))
            }
        }

        /// The node logs which peers it waits for and why it can't reach them.
        @Test func aFormingClusterTellsItsProgress() throws {
            let cluster = try TestCluster()
            let node = cluster.nodes[0]
            node.peers = []
            node.extraArguments = ["--peers", ":\(cluster.nodes[1].grpc),nowhere.invalid:7001"]
            try node.start()
            try eventually("the log names what is missing") { node.log.contains("1 of 3 nodes are known so far") }
            #expect(node.log.contains("nowhere.invalid:7001: its name can't be resolved"), "\(node.log)")
            #expect(node.log.contains("connection refused"), "\(node.log)")
            // SIGHUP reloads the configuration instead of ending the process.
            node.program?.signal(SIGHUP)
            try eventually("the configuration is read again") { node.log.contains("the configuration was read again") }
        }
    }
}
