// The wall clock of real processes jumps. Writes, elections and sessions must not stall or time out.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster

extension ProcessTests {
    @Suite(.exclusive, .enabled(if: ClockShift.isPossible, "needs a C compiler for the false clock")) struct ClockTests
    {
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
            // 147 MB is more than the two memtables at which writes used to be refused permanently. A slow disk may
            // cause a brief refusal.
            let load = try Program.shell(
                """
                put() {
                  (printf '*3\\r\\n$3\\r\\nSET\\r\\n$4\\r\\nk%s\\r\\n$\(900 << 10)\\r\\n' $1
                    cat value; printf '\\r\\n') |
                    nc -N localhost \(node.resp) | tr -d '\\r'
                }
                for i in $(seq 101 260); do
                  (while reply=$(put $i); [[ $reply =~ ^-(TRYAGAIN|UNKNOWN) ]]; do sleep 0.1; done; echo $reply) &
                  [ $((i % 4)) = 0 ] && wait
                done; wait
                """, folder: cluster.folder.path)
            let answers = load.output.split(separator: "\n")
            #expect(answers.count { $0 == "+OK" } == 160, "\(Set(answers)) \(node.log.suffix(1000))")
            let tables = try FileManager.default.subpathsOfDirectory(atPath: "\(cluster.folder.path)/\(node.name)")
                .filter { $0.hasSuffix(".sst") }
            #expect(!tables.isEmpty, "no memtable was written out")
        }

        /// Only the leader's clock may judge that a given time has passed.
        @Test func aScriptOnAFollowerWhoseClockIsAheadStoresItsKey() throws {
            let cluster = try TestCluster()
            var clocks: [ClockShift] = []
            for node in cluster.nodes {
                clocks.append(try ClockShift(folder: cluster.folder.path, name: node.name))
                (node.environment, node.extraArguments) = (clocks[clocks.count - 1].environment, TestNode.steadyLeader)
            }
            try cluster.start()
            let leader = try cluster.waitForLeader()
            try leader.put("before", "it")
            let place = try #require(cluster.nodes.firstIndex { $0 !== leader })
            try clocks[place].set(seconds: 3600)
            let time = "$(date +%s000 -d '30 minutes')"
            let script =
                "redis.call('SET', 'a', 'b') redis.call('PEXPIREAT', 'a', \(time)) "
                + "return redis.call('SET', 'c', 'd', 'PXAT', \(time))"
            let send = "printf '%s\\r\\n' \"EVAL \\\"\(script)\\\" 0\" | nc -N localhost \(cluster.nodes[place].resp)"
            try eventually("the script runs") {
                try Program.shell(send, folder: cluster.folder.path).output == "+OK\r\n"
            }
            #expect(try leader.get("a") == "b" && leader.get("c") == "d")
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
            try cluster.nodes[0].put("before", "it")
            for (clock, seconds) in zip(clocks, [-3600.0, 3600, -86_400]) { try clock.set(seconds: seconds) }
            try cluster.nodes[0].put("wakes", "it")
            // Heartbeats and timers go on until the idle groups fall asleep.
            try eventually("all groups sleep") {
                try cluster.nodes.allSatisfy { try $0.metric("strata_groups_awake") == 0 }
            }
            let leader = try cluster.waitForLeader()
            try leader.put("after", "it")
            try leader.kill()
            let others = cluster.nodes.filter { $0 !== leader }
            // A timer on the wall clock would take an hour or more.
            try eventually("the others have a leader") {
                let names = try others.map { try $0.status()["leader"] as? String ?? "" }
                return names.allSatisfy { $0 != "" && $0 != leader.name && $0 == names[0] }
            }
            try others[0].put("later", "it")
            #expect(try others[1].get("after") == "it")
            for node in others {
                let result = try #require(try node.stop())
                #expect(result.status == 0, "\(result.errors.suffix(1000))")
            }
        }
    }
}
