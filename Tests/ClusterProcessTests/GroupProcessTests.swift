// Two consumer processes share a group, and one is killed. Each partition has one reader at a time, no record is
// missed, and no committed offset decreases.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct GroupProcessTests {
        private struct Seen: Hashable {
            var partition: Int
            var offset: Int
        }

        private func consumer(_ name: String, at node: TestNode, in folder: String) throws -> Program {
            try Program(
                Program.server,
                [
                    "consume", "--topic", "t", "--group", "g", "--from-beginning", "--format", "json", "--endpoint",
                    ":\(node.grpc)",
                ],
                folder: folder, name: name)
        }

        private func produce(_ numbers: Range<Int>, at node: TestNode, in folder: String) throws {
            let result = try Program.shell(
                "seq \(numbers.lowerBound) \(numbers.upperBound - 1) | "
                    + "Server produce --topic t --partitioner round-robin --quiet --endpoint :\(node.grpc)",
                folder: folder)
            #expect(result.status == 0, "\(result.errors)")
        }

        /// What a consumer printed, in order.
        private func records(of consumer: Program) throws -> [Seen] {
            try consumer.output.split(separator: "\n").map { line in
                let record = try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any]
                return Seen(
                    partition: try #require(record?["partition"] as? Int),
                    offset: try #require(record?["offset"] as? Int)
                )
            }
        }

        /// The committed offsets by partition.
        private func committed(at node: TestNode, in folder: String) throws -> [Int: Int] {
            let result = try Program.shell("Server groups describe g --endpoint :\(node.grpc)", folder: folder)
            guard result.status == 0 else { throw TestFailure(result.errors) }
            var offsets: [Int: Int] = [:]
            for line in result.output.split(separator: "\n") where line.hasPrefix("t ") {
                let cells = line.split(separator: " ")
                if let partition = Int(cells[1]), let offset = Int(cells[2]) { offsets[partition] = offset }
            }
            return offsets
        }

        @Test func aKilledConsumersPartitionsGoToTheOther() throws {
            let cluster = try TestCluster()
            try cluster.start()
            let (node, folder) = (cluster.nodes[0], cluster.folder.path)
            try node.change("topics create t --partitions 4")
            let consumers = try ["first", "second"].map { try consumer($0, at: node, in: folder) }
            try eventually("both have partitions: \(consumers.map(\.errors))") {
                let described = try Program.shell("Server groups describe g --endpoint :\(node.grpc)", folder: folder)
                return described.output.contains("g  Stable  2 members")
            }
            try produce(0..<400, at: node, in: folder)
            try eventually("everything is read") {
                try consumers.reduce(0) { try $0 + records(of: $1).count } == 400
            }
            let before = try consumers.map { try records(of: $0) }
            #expect(Set(before[0]).isDisjoint(with: before[1]), "a record was read by both")
            #expect(Set(before[0].map(\.partition)).isDisjoint(with: before[1].map(\.partition)))
            #expect(before.allSatisfy { !$0.isEmpty })

            var known = try committed(at: node, in: folder)
            consumers[0].signal(SIGKILL)
            _ = try consumers[0].wait()
            try produce(400..<800, at: node, in: folder)
            let all = Set((0..<4).flatMap { partition in (0..<200).map { Seen(partition: partition, offset: $0) } })
            try eventually("the other reads all partitions: \(consumers[1].errors)") {
                let now = try committed(at: node, in: folder)
                for (partition, offset) in known { #expect(now[partition, default: 0] >= offset, "\(known) → \(now)") }
                known = now
                return try Set(records(of: consumers[1])).union(before[0]) == all
            }
            consumers[1].signal(SIGINT)
            _ = try consumers[1].wait()
            // A member that leaves has committed all that it printed.
            #expect(try committed(at: node, in: folder) == [0: 200, 1: 200, 2: 200, 3: 200])
            for (place, offset) in [
                ("150", 150), ("latest", 200), ("earliest", 0), ("2999-01-01T00:00:00Z", 200), ("999999", 200),
                ("2000-01-01T00:00:00Z", 0),
            ] {
                let result = try Program.shell(
                    "Server groups reset-offsets g --topic t --to \(place) --endpoint :\(node.grpc)", folder: folder)
                #expect(result.status == 0, "\(result.errors)")
                let expected = Dictionary(uniqueKeysWithValues: (0..<4).map { ($0, offset) })
                #expect(try committed(at: node, in: folder) == expected, "\(place)")
            }
        }
    }
}
