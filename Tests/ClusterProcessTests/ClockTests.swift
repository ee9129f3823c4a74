// The wall clock of real processes jumps. Writes, elections and sessions must not stall or time out.
import Foundation
import TestSupport
import Testing

@testable import LabCluster

extension ProcessTests {
    @Suite(.enabled(if: ClockShift.isPossible, "needs a C compiler for the false clock")) struct ClockTests {
        /// Regression: with its clock set back an hour, a single node stopped flushing. It throttled writers at one
        /// full memtable and refused them at two.
        @Test(arguments: [-3600.0, 3600.0])
        func aLoneNodeFlushesAndServesThoughTheClockIsSet(seconds: Double) throws {
            let cluster = try TestCluster(size: 1)
            let node = cluster.nodes[0]
            let clock = try ClockShift(folder: cluster.folder.path, name: node.name)
            node.environment = clock.environment
            try cluster.start()
            // Write before the jump, so that every thread starts its sleep at the true time.
            #expect(try node.set("before", "it") == 200)
            try clock.set(seconds: seconds)
            let file = "\(cluster.folder.path)/value"
            try Data(repeating: 0x61, count: 900 << 10).write(to: URL(fileURLWithPath: file))
            let begun = ContinuousClock.now
            // 147 MB is more than the two memtables at which writes used to be refused permanently. A slow disk may
            // cause a brief refusal.
            let load = try Program.shell(
                """
                put() {
                  (printf '{"key":"k%s","value":"' $1; cat value; printf '"}') |
                    curl -s -m 10 -o /dev/null -w '%{http_code}' -H 'Content-Type: application/json' \\
                    --data-binary @- localhost:\(node.http)/set
                }
                for i in $(seq 160); do
                  (for try in $(seq 20); do code=$(put $i); [ "$code" = 503 ] || break; sleep 1; done; echo $code) &
                  [ $((i % 4)) = 0 ] && wait
                done; wait
                """, folder: cluster.folder.path, seconds: 120)
            let answers = load.output.split(separator: "\n")
            #expect(answers.count { $0 == "200" } == 160, "\(Set(answers)) \(node.log.suffix(1000))")
            print("147 MB with the clock set by \(seconds) s: \(ContinuousClock.now - begun)")
            let tables = try FileManager.default.subpathsOfDirectory(atPath: "\(cluster.folder.path)/\(node.name)")
                .filter { $0.hasSuffix(".sst") }
            #expect(!tables.isEmpty, "no memtable was written out")
        }

        /// An idle node's turns and its elections follow the monotonic clock.
        @Test func aClusterElectsAndSessionsLastThoughTheClocksAreSet() throws {
            let cluster = try TestCluster()
            var clocks: [ClockShift] = []
            for node in cluster.nodes {
                clocks.append(try ClockShift(folder: cluster.folder.path, name: node.name))
                node.environment = clocks[clocks.count - 1].environment
            }
            try cluster.start()
            #expect(try cluster.nodes[0].set("before", "it") == 200)
            for (clock, seconds) in zip(clocks, [-3600.0, 3600, -86_400]) { try clock.set(seconds: seconds) }
            // Long enough for heartbeats and lease renewals, and for idle groups to fall asleep.
            usleep(3_000_000)
            let leader = try cluster.waitForLeader()
            #expect(try leader.set("after", "it") == 200)
            try leader.kill()
            let others = cluster.nodes.filter { $0 !== leader }
            let begun = ContinuousClock.now
            try eventually("the others have a leader", seconds: 5) {
                let names = try others.map { try $0.status()["leader"] as? String ?? "" }
                return names.allSatisfy { $0 != "" && $0 != leader.name && $0 == names[0] }
            }
            print("a leader after \(ContinuousClock.now - begun)")
            #expect(try others[0].set("later", "it") == 200)
            #expect(try others[1].get("after") == "it")
            for node in others {
                let result = try #require(try node.stop())
                #expect(result.status == 0, "\(result.errors.suffix(1000))")
            }
        }
    }
}
