// The whole product once: three real servers take keys and records, lose their leader, and forget nothing. Needs curl.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive) struct SmokeTests {
    @Test func aClusterOutlivesItsLeader() throws {
        let cluster = try TestCluster()
        try cluster.start()
        try write("before", through: cluster.nodes)
        let leader = try cluster.waitForLeader()
        let survivors = cluster.nodes.filter { $0 !== leader }

        let writer = NumberedWriter(survivors, retries: true)
        defer { _ = writer.stop() }
        try eventually("keys are written") { writer.acknowledged.count >= 5 }
        try leader.kill()
        let count = writer.acknowledged.count
        try eventually("writes go on") { writer.acknowledged.count >= count + 5 }
        let numbers = writer.stop().acknowledged
        try write("after", through: survivors)
        for node in survivors { try expectEverything(at: node, numbers) }

        try leader.start()
        try eventually("the killed node has caught up: \(leader.log)") {
            try Set(cluster.nodes.map(appliedIndexes)).count == 1
        }
        #expect(try appliedIndexes(leader).count == 3, "the controller, the keys and the partition")
        try expectEverything(at: leader, numbers)
        for node in cluster.nodes { try node.stopWell() }
    }

    /// Writes a key by HTTP, a key by RESP and a record.
    private func write(_ word: String, through nodes: [TestNode]) throws {
        try nodes[0].put("http-\(word)", word)
        try eventually("RESP takes a key") { try ask("SET resp-\(word) \(word)", nodes[1]) == ["+OK"] }
        _ = try command("produce --topic events --message \(word) --acks quorum", nodes[0])
    }

    /// Reads each key by the protocol that did not write it, and all records.
    private func expectEverything(at node: TestNode, _ numbers: [Int]) throws {
        for word in ["before", "after"] {
            #expect(try node.get("resp-\(word)") == word)
            try eventually("RESP reads http-\(word)") { try ask("GET http-\(word)", node).last == word }
        }
        for number in numbers { #expect(try node.get("w\(number)") == "v\(number)") }
        let records = try command("consume --topic events --from-beginning --exit-at-end", node).split(separator: "\n")
        // A command that was repeated after an unknown outcome may have stored its record twice.
        #expect(records.first == "before" && records.last == "after" && Set(records).count == 2, "\(records)")
    }

    /// How far the node has applied the log of each group.
    private func appliedIndexes(_ node: TestNode) throws -> Set<Substring> {
        let lines = try node.curl("HOST/metrics").body.split(separator: "\n")
        return Set(lines.filter { $0.hasPrefix("strata_raft_applied_index{") })
    }

    /// Sends one RESP command, and returns the lines of its answer.
    private func ask(_ request: String, _ node: TestNode) throws -> [String] {
        let line = "exec 3<>/dev/tcp/127.0.0.1/\(node.resp) && printf '\(request)\\r\\nQUIT\\r\\n' >&3 && cat <&3"
        return try Program.shell(line, folder: node.folder).output.split(separator: "\r\n").dropLast().map(String.init)
    }

    /// Repeats a command until it succeeds, and returns its output.
    private func command(_ words: String, _ node: TestNode) throws -> String {
        var result: ProgramResult?
        try eventually("Server \(words): \(result?.errors ?? "")") {
            result = try Program.shell("Server \(words) --endpoint :\(node.grpc)", folder: node.folder)
            return result?.status == 0
        }
        return result?.output ?? ""
    }
}
