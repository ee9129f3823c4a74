// What an operator learns about the survivors of a lost majority, before anything changes.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct LostMajorityTests {
        /// The column BEHIND of `cluster status`, by member.
        private func behind(askedAt node: TestNode) throws -> [String: String] {
            let status = try Program.shell("Server cluster status --endpoint :\(node.http)", folder: node.folder)
            let rows = status.output.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
            return Dictionary(rows.filter { $0.count == 9 }.map { ($0[0], $0[5]) }) { $1 }
        }

        @Test func theStatusShowsWhichSurvivorHasMost() throws {
            let cluster = try TestCluster(size: 5)
            try cluster.start()
            let (current, stale) = (cluster.nodes[0], cluster.nodes[1])
            try stale.kill()
            for number in 0..<10 { try current.put("k\(number)", "v") }
            // A read waits until the node has all earlier writes.
            #expect(try current.get("k9") == "v")
            try current.stopWell()
            for node in cluster.nodes.dropFirst(2) { try node.kill() }
            for node in [current, stale] { try node.start() }
            for node in [current, stale] {
                var found: [String: String] = [:]
                try eventually("\(node.name) compares the survivors: \(found)") {
                    found = try behind(askedAt: node)
                    return [current, stale].allSatisfy { found[$0.name]?.hasSuffix("+") == true }
                }
                let lags = try [current, stale].map { try #require(found[$0.name].flatMap { Int($0.dropLast()) }) }
                #expect(lags[0] < lags[1] && lags[1] >= 10 && found["node3"] == "-", "\(found)")
            }
        }
    }
}
