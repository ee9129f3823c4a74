// Keys with revisions between processes: the history setting, expiry, and large answers between peers.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct KeyspaceUpgradeTests {
        @Test func historyAndExpiryReachEveryMember() throws {
            let cluster = try TestCluster()
            let (first, last) = (cluster.nodes[0], cluster.nodes[2])
            for node in cluster.nodes { node.extraArguments = ["--history", "on"] }
            try cluster.start()
            try first.put("kept", "old")
            for node in cluster.nodes {
                try eventually("\(node.name) has history") {
                    (try? node.metric("strata_keys_history_floor")) ?? 0 > 0
                }
                #expect(try node.curlUntilServed("HOST/v1/kv/kept").body == "old")
            }
            let brief = try last.curlUntilServed("-X PUT -d soon 'HOST/v1/kv/brief?ttl=300ms'")
            #expect(brief.status == 200)
            let answer = try JSONSerialization.jsonObject(with: Data(brief.body.utf8)) as? [String: Any]
            let written = Double(try #require(answer?["revision"] as? Int))
            try eventually("the key ends without a read") { try last.metric("strata_keys_revision") > written }
            #expect(try first.get("brief") == nil)
        }

        /// The answer is larger than any value, and than a client's message.
        @Test(arguments: ["tcp", "grpc"])
        func aLargeAnswerComesBackThroughAFollower(transport: String) throws {
            let cluster = try TestCluster()
            for node in cluster.nodes { node.extraArguments = ["--transport", transport, "--election-timeout", "2s"] }
            try cluster.start()
            let leader = try cluster.waitForLeader()
            let follower = try #require(cluster.nodes.first { $0 !== leader })
            let (size, file) = (9 << 20, cluster.folder.path + "/value")
            try Data(repeating: 0x61, count: size).write(to: URL(filePath: file))
            #expect(try follower.curlUntilServed("-X PUT --data-binary @\(file) HOST/v1/kv/large").status == 200)
            let get = #"{"op":"get","key":"large"}"#
            let body = #"{"then":[{"op":"put","key":"small","value":"1"},\#(get),\#(get)]}"#
            let answer = try follower.curlUntilServed(
                "-o \(file) -H 'Content-Type: application/json' -d '\(body)' HOST/v1/txn")
            #expect(answer.status == 200)
            #expect(try Data(contentsOf: URL(filePath: file)).count > 2 * size)
        }
    }
}
