// Partition placement with more members than replicas, on real processes under load. Replicas are spread evenly,
// rebalanced when a member joins, and replaced when one is removed. Every acknowledged record keeps its offset.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct PlacementProcessTests {
        /// How many partitions each node holds and leads, as their leaders see it.
        private struct Spread {
            var held: [String: Int] = [:]
            var led: [String: Int] = [:]
            /// None of the partitions lacks a replica, has one too many, or is about to change its replicas.
            var isSettled = true

            init(_ nodes: [TestNode], replicas: Int) throws {
                for node in nodes {
                    (held[node.name], led[node.name]) = (0, 0)
                }
                for node in nodes {
                    let cluster = try JSONDecoder().decode(
                        Cluster.self, from: Data(node.curl("HOST/cluster").body.utf8))
                    for group in cluster.groups where group.group.hasPrefix("partition") && group.leader == node.name {
                        led[node.name, default: 0] += 1
                        for voter in group.voters { held[voter, default: 0] += 1 }
                        if group.isJoint || !group.learners.isEmpty || group.voters.count != replicas {
                            isSettled = false
                        }
                    }
                }
            }

            static func isEven(_ counts: [String: Int], total: Int) -> Bool {
                let counts = counts.values
                return counts.reduce(0, +) == total && (counts.max() ?? 0) - (counts.min() ?? 0) <= 1
            }
        }

        private struct Cluster: Decodable {
            struct Group: Decodable {
                var group: String
                var leader: String?
                var voters: [String]
                var learners: [String]
                var isJoint: Bool
            }

            var groups: [Group]
        }

        /// A producer that sends consecutive numbers until the file `ingest` is removed.
        private struct Ingest {
            private let folder: String
            private let producer: Program

            init(to nodes: [TestNode], in folder: String) throws {
                self.folder = folder
                try Data().write(to: URL(fileURLWithPath: "\(folder)/ingest"))
                let endpoints = nodes.map { ":\($0.grpc)" }.joined(separator: ",")
                producer = try Program.startShell(
                    "for ((i = 0; ; i += 20)); do [ -e ingest ] || break; seq $i $((i + 19)); sleep 0.1; done | "
                        + "Server produce --topic t --partitioner round-robin --endpoint \(endpoints)",
                    folder: folder, name: "ingest")
            }

            /// Where each number landed, as the producer was told: `t-3 @ 17`.
            var acknowledged: [String] { producer.output.split(separator: "\n").map(String.init) }

            func expectMore() throws {
                let before = acknowledged.count
                try eventually("records are acknowledged: \(producer.errors)") {
                    acknowledged.count > before + 20
                }
            }

            func stop() throws -> [String] {
                try FileManager.default.removeItem(atPath: "\(folder)/ingest")
                let result = try producer.wait()
                #expect(result.status == 0 && result.errors.isEmpty, "\(result.errors)")
                return acknowledged
            }
        }

        /// The numbers in the topic, keyed by position, such as `t-3 @ 17`.
        private func stored(_ node: TestNode, in folder: String) throws -> [String: String] {
            struct Record: Decodable {
                var partition: Int
                var offset: Int
                var value: String
            }
            let result = try Program.shell(
                "Server consume --topic t --from-beginning --exit-at-end --format json --endpoint :\(node.grpc)",
                folder: folder)
            #expect(result.status == 0, "\(result.errors)")
            let records = try result.output.split(separator: "\n").map {
                try JSONDecoder().decode(Record.self, from: Data($0.utf8))
            }
            return Dictionary(uniqueKeysWithValues: records.map { ("t-\($0.partition) @ \($0.offset)", $0.value) })
        }

        /// Waits until every partition has three replicas, spread evenly. With `leaders`, leaders must be even too.
        private func waitUntilEven(_ nodes: [TestNode], leaders: Bool, _ what: String) throws {
            var last: Spread?
            do {
                try eventually(what) {
                    let spread = try Spread(nodes, replicas: 3)
                    last = spread
                    return spread.isSettled && Spread.isEven(spread.held, total: 36)
                        && (!leaders || Spread.isEven(spread.led, total: 12))
                }
            } catch {
                throw TestFailure("\(error): \(last.map { "\($0)" } ?? "no answer")")
            }
        }

        @Test func partitionsAreSpreadWhileMembersComeAndGo() throws {
            let cluster = try TestCluster(size: 5)
            try cluster.start()
            let folder = cluster.folder.path
            try cluster.nodes[0].change("topics create t --partitions 12 --replication-factor 3")
            try waitUntilEven(cluster.nodes, leaders: true, "five nodes share the partitions")
            let ingest = try Ingest(to: cluster.nodes, in: folder)
            try ingest.expectMore()

            let sixth = try cluster.startNewcomer("node6")
            defer { try? sixth.kill() }
            try cluster.nodes[0].change("cluster add node6")
            try waitUntilEven(cluster.nodes + [sixth], leaders: false, "the sixth takes its share")
            try ingest.expectMore()

            try cluster.kill(cluster.nodes[1], noticedBy: cluster.nodes[0])
            try cluster.nodes[0].change("cluster remove node2")
            let left = cluster.nodes.filter { $0.name != "node2" } + [sixth]
            try waitUntilEven(left, leaders: true, "the lost replicas are made anew")
            try ingest.expectMore()

            let acknowledged = try ingest.stop()
            let stored = try stored(sixth, in: folder)
            #expect(stored.count == acknowledged.count)
            let wrong = acknowledged.enumerated().filter { stored[$1] != "\($0)" }
            #expect(wrong.isEmpty, "not where they were acknowledged: \(wrong.prefix(5))")
        }
    }
}
