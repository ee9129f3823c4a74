// Real processes in network namespaces whose packets are dropped silently. Nodes and clients replace a silent
// connection instead of waiting for TCP to retransmit. `TimeBounds` checks how soon. Needs root and iproute2.
import Foundation
import LabKit
import LoadCore
import StrataClient
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import LabCluster

extension ProcessTests {
    @Suite(.exclusive, .enabled(if: NamespaceNetwork.isPossible, "needs root and iproute2 for network namespaces"))
    struct LinkTests {
        @Test(arguments: [["--transport", "tcp"], ["--transport", "grpc"]])
        func aSilentPeerIsDialledAgainAndTheHealedWayIsUsed(arguments: [String]) throws {
            let folder = try TemporaryFolder()
            let cluster = try EmbeddedCluster.inNamespaces(folder, arguments)
            defer { withExtendedLifetime(folder) { cluster.close(keepLogs: false) } }
            let leader = try cluster.waitForLeader(seconds: waitSecondsMax)
            let (one, other) = ((leader + 1) % 3, (leader + 2) % 3)
            try cluster.put("before", at: leader)
            try cluster.network.isolate(one, of: 3)
            try cluster.put("while", at: leader)
            // Each attempt has a port of its own. The kernel alone would keep one attempt for two minutes.
            let dials = cluster.nodes[leader].entry + ["ss -Htn state syn-sent dst", cluster.nodes[one].grpc.host]
            var ports: Set<Substring> = []
            try eventually("the silent peer is dialled again and again: \(ports) \(cluster.logTails())") {
                let lines = try Program.shell(dials.joined(separator: " "), folder: folder.path).output
                ports.formUnion(lines.split(separator: "\n").map { $0.split(separator: " ")[2] })
                return ports.count >= 3
            }
            #expect(try cluster.lines("it is dialled again", of: leader, about: one) > 0)
            // Now the node that was cut off is needed for a quorum.
            _ = cluster.kill(other)
            try cluster.network.heal()
            try cluster.put("after", at: one)
        }

        @Test func aReaderLeavesAFollowerThatIsCutOff() async throws {
            let folder = try TemporaryFolder()
            let cluster = try EmbeddedCluster.inNamespaces(folder, [])
            defer { withExtendedLifetime(folder) { cluster.close(keepLogs: false) } }
            _ = try cluster.waitForLeader(seconds: waitSecondsMax)
            var options = ClientOptions()
            options.requestTimeout = .seconds(waitSecondsMax)
            let writer = try StrataClient(endpoints: cluster.nodes.map { "\($0.grpc)" }, options: options)
            try await writer.createTopic("t", partitions: 1)
            func write() async throws {
                _ = try await writer.withProducer { try await $0.send(OutgoingRecord(value: "v"), to: "t") }
            }
            try await write()
            let leader = try await writer.describeTopics(["t"]).first?.partitions.first?.leader
            let follower = try #require(cluster.nodes.firstIndex { "\($0.grpc)" != leader })
            let reader = try StrataClient(endpoints: ["\(cluster.nodes[follower].grpc)"], options: options)
            var reading = ReadOptions()
            reading.allowsFollowers = true
            let offsets = Mutex<[UInt64]>([])
            let task = Task { [reading] in
                for try await record in reader.records(of: "t", from: .earliest, options: reading) {
                    offsets.withLock { $0.append(record.offset) }
                }
            }
            #expect(try await until { offsets.withLock { $0 } == [0] })
            try cluster.network.isolate(follower, of: 3)
            try await write()
            #expect(try await until { offsets.withLock { $0 } == [0, 1] })
            task.cancel()
            for client in [reader, writer] { await client.close() }
        }

        @Test func aClientReplacesASilentConnection() async throws {
            let folder = try TemporaryFolder()
            let cluster = try EmbeddedCluster.inNamespaces(folder, [], nodes: 1)
            defer { withExtendedLifetime(folder) { cluster.close(keepLogs: false) } }
            _ = try cluster.waitForLeader(seconds: waitSecondsMax)
            guard case .namespaces(let network) = cluster.network else { preconditionFailure("asked for namespaces") }
            var options = ClientOptions()
            options.requestTimeout = .seconds(waitSecondsMax)
            let client = try StrataClient(endpoints: ["\(cluster.nodes[0].grpc)"], options: options)
            let key = Array("key".utf8)
            try await client.put(key, [1])
            func connections() throws -> String {
                try Program.shell("ss -Htn state established dst \(cluster.nodes[0].grpc)", folder: folder.path).output
            }
            try #require(try !connections().isEmpty)
            try network.cutFromClients(0)
            let writing = Task { try await client.put(key, [2]) }
            try #require(try await until { try connections().isEmpty }, "the client gives its connection up")
            try network.heal()
            _ = try await writing.value
            #expect(try await client.get(key) == [2])
            await client.close()
        }
    }
}

extension EmbeddedCluster {
    /// Starts nodes that each have a network namespace.
    static func inNamespaces(_ folder: TemporaryFolder, _ arguments: [String], nodes: Int = 3) throws -> EmbeddedCluster
    {
        var options = Options(nodes: nodes, folder: folder.path, seed: UInt64.random(in: 0 ... .max))
        options.network = .namespaces
        options.serverArguments = arguments
        let cluster = try EmbeddedCluster(options, serverExecutable: Program.server)
        try cluster.startAll()
        return cluster
    }

    /// Writes a key at a node, and repeats the write until it is acknowledged.
    func put(_ key: String, at node: Int) throws {
        try eventually("\(key) is written: \(logTails())") {
            nodes[node].probe.get("/put?key=\(key)&val=v", seconds: waitSecondsMax) != nil
        }
    }

    /// The number of lines in a node's log that say `words` about a peer.
    func lines(_ words: String, of node: Int, about peer: Int) throws -> Int {
        try String(contentsOfFile: nodes[node].logPath, encoding: .utf8).split(separator: "\n")
            .count { $0.contains(words) && $0.contains("peer=\(nodes[peer].name)") }
    }
}
