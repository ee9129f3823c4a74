// Real processes with truncated logs. A node that needs entries the log no longer has receives a snapshot over real
// sockets, serves the same data as the others, and survives a kill right afterwards.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct SnapshotTests {
        @Test(arguments: [
            ["--transport", "tcp"], ["--transport", "grpc", "--engine", "hashlog"],
        ])
        func aNodeThatWasAwayTooLongComesBackBySnapshot(serverArguments: [String]) throws {
            let cluster = try TestCluster()
            for node in cluster.nodes {
                node.extraArguments = serverArguments + ["--log-retained", "65536"] + TestNode.steadyLeader
            }
            try cluster.start()
            let leader = try cluster.waitForLeader()
            let away = try #require(cluster.nodes.first { $0 !== leader })
            try leader.put("before", "it")
            try away.kill()
            try leader.put("missed", "it")
            let lastSeen = try leader.metric("strata_raft_last_index{group=\"keyvalue\"}")
            let value = String(repeating: "v", count: 16 * 1024)
            for number in 0..<30 { try leader.put("k\(number)", "\(number)\(value)") }
            // While the node still counts as alive, the leader trims only what that node has.
            try eventually("the leader's log lacks the next entry that the node needs") {
                try leader.metric("strata_raft_first_index{group=\"keyvalue\"}") > lastSeen + 1
            }
            try away.start()
            try eventually("the node has installed a snapshot") {
                try away.metric("strata_snapshots_received_total") == 1
            }
            try leader.put("after", "it")
            #expect(try away.get("after") == "it")
            #expect(try away.get("before") == "it")
            for number in 0..<30 { #expect(try away.get("k\(number)") == "\(number)\(value)") }
            // Low-priority threads: one reads, two write, one hashes, one flushes, one compacts, one cleans topics,
            // and with TCP two send and two receive. Threads that serve clients keep their priority.
            for node in cluster.nodes {
                #expect(try Self.niceThreads(of: node) <= (serverArguments[1] == "tcp" ? 11 : 7))
            }
            try eventually("the leader knows") { try leader.metric("strata_snapshots_sent_total") == 1 }
            try away.kill()
            try away.start()
            try cluster.waitForLeader()
            for number in 0..<30 { #expect(try away.get("k\(number)") == "\(number)\(value)") }
        }

        /// The number of the node's threads with a positive nice value.
        private static func niceThreads(of node: TestNode) throws -> Int {
            let tasks = "/proc/\(try #require(node.program).identifier)/task"
            return try FileManager.default.contentsOfDirectory(atPath: tasks).filter { task in
                // A thread may have ended meanwhile.
                guard let stat = try? String(contentsOfFile: "\(tasks)/\(task)/stat", encoding: .utf8),
                    let end = stat.lastIndex(of: ")")
                else { return false }
                // Field 3 follows the name, and field 19 is the nice value (proc(5)).
                return (Int(stat[end...].split(separator: " ")[17]) ?? 0) > 0
            }.count
        }
    }
}
