// A single node with one bad bit in a table names a command. That command must bring the other keys back.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct DamagedTableTests {
        @Test func theCommandThatASingleNodeNamesKeepsTheReadableKeys() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            // Values that don't repeat are stored as they are.
            let values = (0..<40).map { _ in (0..<30).map { _ in UUID().uuidString }.joined() }
            for (number, value) in values.enumerated() { try node.put("key\(100 + number)", value) }
            try node.stopWell()
            // This repair loses nothing. It moves all keys into a table, so that the log can't replace that.
            let moved = try Program.shell(
                "Server storage repair --accept-loss keyvalue --data node1", folder: node.folder)
            try #require(moved.status == 0 && !moved.output.contains("LOST"), "\(moved)")

            let store = URL(fileURLWithPath: "\(node.folder)/node1/node/keyvalue/lsm")
            let names = try FileManager.default.contentsOfDirectory(atPath: store.path)
            let table = store.appendingPathComponent(try #require(names.first { $0.hasSuffix(".sst") }))
            var bytes = try Data(contentsOf: table)
            bytes[bytes.count / 2] ^= 1
            try bytes.write(to: table)

            try node.start()
            var command: Substring?
            try eventually("the node names a command: \(node.log.suffix(1000))") {
                for number in values.indices where command == nil {
                    _ = try node.curl("'HOST/get?key=key\(100 + number)'")
                }
                let log = node.log.replacingOccurrences(of: "\\/", with: "/")
                command = log.firstMatch(of: #/Server storage repair --[a-z-]+ \S+ --data [\w/.-]*\w/#)?.output
                return command != nil
            }
            try node.stopWell()
            let repaired = try Program.shell(String(try #require(command)), folder: node.folder)
            try #require(repaired.status == 0 && repaired.output.contains("LOST: keys of keyvalue"), "\(repaired)")
            #expect(repaired.output.contains("lsm~damaged-1"), "\(repaired)")

            try node.start()
            try node.put("after", "1")
            let kept = try values.indices.count { try node.get("key\(100 + $0)") == values[$0] }
            #expect((35..<40).contains(kept))
        }
    }
}
