// A single node's event loop waits for its log writes, or performs them. A disk that stalls may hold the clients of one
// loop of RESP, and only with `--loop-sync on`.
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct StalledDiskTests {
        /// Runs `commands` while many writers wait for the disk. The stall lasts until the commands end it, so a loop
        /// that is held fails by the shell's deadline. The shell may inherit a mask that blocks SIGTERM.
        private func duringStall(of node: TestNode, _ commands: String) throws -> String {
            let script = """
                hash redis-benchmark redis-cli || { echo "run Scripts/setup --tests"; exit 1; }
                redis-benchmark -p \(node.resp) -t set -c 32 -r 10 -n 100000000 >/dev/null 2>&1 &
                trap "kill -9 $!" EXIT
                until [ "$(redis-cli -p \(node.resp) EXISTS key:000000000001)" = 1 ]; do sleep 0.05; done
                sleep 0.3
                printf stall >\(node.name)/disk-control
                until curl -s localhost:\(node.http)/metrics | grep -q '^strata_storage_stalls_total [1-9]'; do
                    sleep 0.05
                done
                while timeout -s KILL 0.3 redis-cli -p \(node.resp) SET waits long >/dev/null; do sleep 0.05; done
                \(commands)
                """
            return try Program.shell(script, folder: node.folder).output
        }

        private func start(_ flags: String...) throws -> TestCluster {
            let cluster = try TestCluster(size: 1)
            cluster.nodes[0].extraArguments = ["--fault", "disk-control", "--threads", "1"] + flags
            try cluster.start()
            try cluster.nodes[0].put("kept", "yes")
            return cluster
        }

        @Test(arguments: [("on", "posix"), ("on", "auto"), ("off", "posix")])
        func readsAndProbesAreAnsweredWhileManyWritersWaitForTheDisk(loopSync: String, io: String) throws {
            let cluster = try start("--loop-sync", loopSync, "--io", io)
            let node = cluster.nodes[0]
            let output = try duringStall(
                of: node,
                """
                for url in \(node.http)/status \(node.http)/healthz \(node.grpc)/livez; do
                    curl -s -o /dev/null -w '%{http_code} ' localhost:$url
                done
                until [ "$(curl -s -o /dev/null -w '%{http_code}' localhost:\(node.http)/readyz)" = 503 ]; do
                    sleep 0.1
                done
                curl -s 'localhost:\(node.http)/get?key=kept&consistency=stale'
                \(loopSync == "off" ? "redis-cli -p \(node.resp) GET kept" : "echo yes")
                rm \(node.name)/disk-control
                until [ "$(redis-cli -p \(node.resp) SET after stall)" = OK ]; do sleep 0.05; done
                """)
            #expect(output.hasPrefix("200 200 200 ") && output.contains(#""value":"yes""#), "\(output)")
            #expect(output.hasSuffix("yes\n"), "\(output)")
            try node.put("after", "the stall")
            try node.stopWell()
            withExtendedLifetime(cluster) {}
        }

        /// The clients only write, so their loop syncs the log if it may. The second cut comes during a stall.
        @Test(arguments: ["on", "off"], ["posix", "auto"])
        func aPowerCutLosesNoAcknowledgedWrite(loopSync: String, io: String) throws {
            let cluster = try TestCluster(size: 1)
            let node = cluster.nodes[0]
            node.extraArguments = ["--fault", "power-loss,disk-control", "--loop-sync", loopSync, "--io", io]
            try cluster.start()
            let stall = """
                printf stall >\(node.name)/disk-control
                until curl -s localhost:\(node.http)/metrics | grep -q '^strata_storage_stalls_total [1-9]'; do
                    sleep 0.05
                done
                """
            for beforeCut in ["", stall] {
                let script = """
                    for key in a b c d e f; do
                        : >$key.acknowledged
                        stdbuf -oL redis-cli -p \(node.resp) -r -1 INCR $key >$key.acknowledged 2>/dev/null &
                    done
                    for file in *.acknowledged; do until [ "$(wc -l <$file)" -gt 200 ]; do sleep 0.05; done; done
                    \(beforeCut)
                    kill -9 \(try #require(node.program?.identifier))
                    wait
                    rm -f \(node.name)/disk-control
                    for file in *.acknowledged; do grep -xE '[0-9]+' $file | tail -n 1; done
                    """
                let acknowledged = try Program.shell(script, folder: node.folder).output.split(separator: "\n")
                try node.kill()
                try cluster.start()
                try #require(acknowledged.count == 6)
                for (key, last) in zip("abcdef", acknowledged) {
                    let (kept, last) = (try #require(Int(try node.get("\(key)") ?? "")), try #require(Int(last)))
                    #expect((last...last + 1).contains(kept), "\(key)")
                }
            }
        }

        @Test func aNodeStopsAlthoughItsLoopWaitsForTheDisk() throws {
            let cluster = try start("--loop-sync", "on")
            let node = cluster.nodes[0]
            #expect(try duringStall(of: node, "echo stalled") == "stalled\n")
            #expect(try node.stop() != nil)
            _ = try Program.shell("rm \(node.name)/disk-control", folder: node.folder)
            try cluster.start()
            #expect(try node.get("kept") == "yes")
        }
    }
}
