// `produce`, `consume` and the other commands in the states that real clusters are in: quiet and added partitions, a
// small limit for batches, and a frozen node.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct ClientCommandTests {
        /// Runs a line of shell that must succeed. `AT` stands for the nodes' gRPC endpoints.
        @discardableResult
        private func run(_ line: String, at nodes: [TestNode]) throws -> String {
            let endpoints = "--endpoint " + nodes.map { ":\($0.grpc)" }.joined(separator: ",")
            let result = try Program.shell(
                line.replacingOccurrences(of: "AT", with: endpoints), folder: nodes[0].folder)
            guard result.status == 0 else { throw TestFailure("\(line): \(result.errors)") }
            return result.output
        }

        @Test func aGroupMissesNoRecordOfAQuietOrAnAddedPartition() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let nodes = cluster.nodes
            func write(_ message: String, to partition: Int) throws {
                try run("Server produce --topic t --partition \(partition) --message \(message) AT", at: nodes)
            }
            func member(_ name: String) throws -> Program {
                try Program(
                    Program.server, ["consume", "--topic", "t", "--group", "g", "--endpoint", ":\(nodes[0].grpc)"],
                    folder: cluster.folder.path, name: name)
            }
            try run("Server topics create t --partitions 2 AT", at: nodes)
            try write("old", to: 1)
            let first = try member("first")
            try eventually("the first member reads: \(first.errors)") {
                try write("busy", to: 0)
                return first.output.contains("busy")
            }
            first.signal(SIGINT)
            #expect(try !first.wait().output.contains("old"))
            try write("quiet", to: 1)
            try run("Server topics alter t --partitions 3 AT", at: nodes)
            try write("added", to: 2)
            let second = try member("second")
            try run("Server topics alter t --partitions 4 AT", at: nodes)
            try write("later", to: 3)
            try eventually("the second member reads all: \(second.output) \(second.errors)") {
                Set(second.output.split(separator: "\n")).subtracting(["busy"]) == ["quiet", "added", "later"]
            }
        }

        @Test func batchesFollowTheLimitOfTheTopic() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            try run(
                "Server topics create t --set max.message.bytes=10000 AT && seq -f %0100g 20000 > lines && "
                    + "Server produce --topic t --file lines --quiet AT && "
                    + "Server consume --topic t --from-beginning --exit-at-end AT | cmp - lines", at: cluster.nodes)
        }

        @Test func aMemberTakesOverAPartitionWhoseLeaderIsFrozen() throws {
            let cluster = try TestCluster()
            try cluster.start()
            try run("Server produce --topic t --message a AT", at: cluster.nodes)
            let described = try run("Server topics --describe --topic t AT", at: cluster.nodes)
            let leader = try #require(cluster.nodes.first { described.contains(":\($0.grpc) ") }, "\(described)")
            let others = cluster.nodes.filter { $0 !== leader }
            func member(_ name: String) throws -> Program {
                let endpoints = (others + [leader]).map { ":\($0.grpc)" }.joined(separator: ",")
                return try Program(
                    Program.server,
                    ["consume", "--topic", "t", "--group", "g", "--from-beginning", "--endpoint", endpoints],
                    folder: cluster.folder.path, name: name)
            }
            let first = try member("first")
            try eventually("the first member reads: \(first.errors)") { first.output.hasPrefix("a\n") }
            let second = try member("second")
            try eventually("both are members") {
                try run("Server groups list AT", at: others).split(separator: " ").contains("2")
            }
            leader.program?.signal(SIGSTOP)
            first.signal(SIGINT)
            _ = try first.wait()
            try eventually("a message is written") {
                try !run("Server produce --topic t --message b AT", at: others).isEmpty
            }
            try eventually("the second member reads on: \(second.errors)") { second.output.contains("b\n") }
        }

        @Test func commandsGoOnWithoutAFrozenNode() throws {
            let cluster = try TestCluster()
            try cluster.start()
            try run("Server produce --topic t --message a AT", at: cluster.nodes)
            let described = try run("Server topics --describe --topic t AT", at: cluster.nodes)
            let leader = try #require(cluster.nodes.first { described.contains(":\($0.grpc) ") }, "\(described)")
            let nodes = [leader] + cluster.nodes.filter { $0 !== leader }
            // This reader knows only the node that is paused.
            let reader = try Program(
                Program.server, ["consume", "--topic", "t", "--from-beginning", "--endpoint", ":\(leader.grpc)"],
                folder: cluster.folder.path, name: "reader")
            try eventually("the reader has begun: \(reader.errors)") { reader.output == "a\n" }
            leader.program?.signal(SIGSTOP)
            // Each command first tries the frozen node. An election may make it fail for a while.
            try eventually("a message is written") {
                try !run("Server produce --topic t --message b AT", at: nodes).isEmpty
            }
            try eventually("the reader goes on: \(reader.errors)") { reader.output.hasPrefix("a\nb\n") }
            try eventually("a change that is not sent twice is made") {
                try run("Server topics alter t --partitions 2 AT", at: nodes)
                return true
            }
            let http = nodes.map { ":\($0.http)" }.joined(separator: ",")
            #expect(try run("Server cluster status --endpoint \(http)", at: nodes).contains(leader.name))
        }
    }
}
