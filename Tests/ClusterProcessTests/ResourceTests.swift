// A real node sizes its store and its event loops by its settings, or else by its control group.
import Foundation
import ProcessLimits
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct ResourceTests {
        /// Hides the control groups behind files that name 256 MiB and one processor. No real limit changes.
        private static let falseLimits = """
            groups=$(findmnt -nf -t cgroup2 -o TARGET) && mount -t tmpfs tmpfs "$groups" &&
            echo 268435456 >"$groups/memory.max" && echo 100000 100000 >"$groups/cpu.max"
            """

        private func expect(_ node: TestNode, storeBytes: Double, threads: Int) throws {
            try node.put("a", "b")
            #expect(try node.metric("strata_store_memory_budget_bytes") == storeBytes)
            let id = try #require(node.program?.identifier)
            let names = try Program.shell("cat /proc/\(id)/task/*/comm", folder: node.folder).output
            // The last are the loops of HTTP.
            for kind in ["strata-resp-", "strata-rpc-", "NIO-SGLTN-"] {
                #expect(names.split(separator: "\n").count { $0.hasPrefix(kind) } == threads, "\(kind)")
            }
        }

        @Test func theSettingsSizeTheStoreAndTheEventLoops() throws {
            let cluster = try TestCluster(size: 1)
            cluster.nodes[0].extraArguments = ["--store-memory", "\(32 << 20)", "--threads", "3"]
            try cluster.start()
            try expect(cluster.nodes[0], storeBytes: Double(32 << 20), threads: 3)
        }

        @Test func theBudgetFollowsItsSetting() throws {
            let cluster = try TestCluster(size: 1)
            cluster.nodes[0].extraArguments = ["--memory", "256MiB", "--threads", "1"]
            try cluster.start()
            let node = cluster.nodes[0]
            try expect(node, storeBytes: Double(64 << 20), threads: 1)
            #expect(try node.metric("strata_memory_budget_bytes") == Double(256 << 20))
        }

        @Test(.enabled(if: OwnMounts.allow(falseLimits), "needs root and control groups of version 2"))
        func theDefaultsFollowTheControlGroup() throws {
            let cluster = try TestCluster(size: 1)
            cluster.nodes[0].entry = OwnMounts.entry(Self.falseLimits)
            try cluster.start()
            try expect(cluster.nodes[0], storeBytes: Double(64 << 20), threads: 1)
        }

        @Test func onlyHTTPHasALoopForEachProcessor() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            try node.put("a", "b")
            let id = try #require(node.program?.identifier)
            let names = try Program.shell("cat /proc/\(id)/task/*/comm", folder: node.folder).output
            let sizes = ["strata-resp-", "strata-rpc-", "NIO-"].map { kind in
                names.split(separator: "\n").count { $0.hasPrefix(kind) }
            }
            let processors = ResourceLimits.own.processors
            #expect(sizes == (processors == 1 ? [1, 1, 1] : [processors - 1, processors - 1, processors]))
        }
    }
}
