// Goals of speed. They hold for release programs on an idle machine, so `Scripts/benchmarks --time-bounds` runs them,
// one after another. The process tests prove the same mechanisms without a clock.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@Suite(
    .exclusive,
    .enabled(if: ProcessInfo.processInfo.environment["PROGRAMS"] != nil, "run Scripts/benchmarks --time-bounds"))
struct TimeBounds {
    /// Prints a time and compares it with its bound.
    private func expect(_ what: String, _ took: Duration, under bound: Duration) {
        print("\(what): \(took), bound \(bound)")
        #expect(took < bound, "\(what)")
    }

    /// Each write starts a process, so the bound is loose.
    @Test func aRollingUpgradeHardlyInterruptsWrites() throws {
        let cluster = try TestCluster()
        for node in cluster.nodes { node.extraArguments = ["--feature-level", "9"] }
        try cluster.start()
        let writer = NumberedWriter(cluster.nodes, retries: true)
        defer { _ = writer.stop() }
        try eventually("keys are written") { writer.acknowledged.count > 10 }
        for node in cluster.nodes {
            try cluster.waitForLeader()
            let before = writer.acknowledged.count
            try node.stopWell()
            node.extraArguments = []
            try eventually("writes go on without \(node.name)") { writer.acknowledged.count > before + 5 }
            try node.start()
            try eventually("\(node.name) is back") { try node.curl("HOST/health").status == 200 }
        }
        try cluster.waitForLeader()
        expect("the longest time without a write", .seconds(writer.longestGap), under: .seconds(2))
    }

    /// The node's own limit decides: it gives a handover up after 200 ms without progress.
    @Test func aLeaderThatIsStoppedHandsOverInTime() throws {
        let cluster = try TestCluster()
        try cluster.start()
        let leader = try cluster.waitForLeader()
        let writer = NumberedWriter(cluster.nodes.filter { $0 !== leader })
        let stopped = try leader.stop()
        #expect(writer.stop().failed == 0)
        #expect(
            stopped?.errors.contains("the node has handed over all its leaderships") == true, "\(stopped?.errors ?? "")"
        )
    }

    @Test(arguments: [1, 3]) func aNodeWhoseDiskIsFullEndsAtOnce(size: Int) throws {
        let cluster = try TestCluster(size: size)
        for node in cluster.nodes { node.extraArguments = ["--fault", "disk-control"] }
        try cluster.start()
        let victim = try cluster.waitForLeader()
        try victim.put("a", "b")
        let idle = try victim.connectIdleClient()
        defer { idle.signal(SIGKILL) }
        try Data("full".utf8).write(to: URL(fileURLWithPath: "\(victim.folder)/\(victim.name)/disk-control"))
        let took = try ContinuousClock().measure {
            _ = try victim.set("c", "d")
            #expect(try victim.program?.wait().status == 1)
        }
        expect("from the failed write to the exit, \(size) node(s)", took, under: .seconds(3))
    }

    @Test func anotherPortLeadsToTheNodeAtOnce() throws {
        let cluster = try TestCluster(size: 1)
        try cluster.start()
        for port in [cluster.nodes[0].http, cluster.nodes[0].resp] {
            let took = try ContinuousClock().measure {
                let result = try Program.shell("Server topics --list --endpoint :\(port)", folder: cluster.folder.path)
                #expect(result.status == 0, "\(result.errors)")
            }
            expect("a command at a port without gRPC", took, under: .seconds(4))
        }
    }
}
