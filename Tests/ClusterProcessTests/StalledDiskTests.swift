// A single node's event loop waits for its log writes. A disk that stalls must not hold the loop's other clients.
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct StalledDiskTests {
        @Test func readsAndProbesAreAnsweredWhileManyWritersWaitForTheDisk() throws {
            let cluster = try TestCluster(size: 1)
            let node = cluster.nodes[0]
            node.extraArguments = ["--fault", "disk-control", "--threads", "1"]
            try cluster.start()
            try node.put("kept", "yes")
            // The stall lasts until both answers have come, so a loop that is held fails by the shell's deadline.
            let script = """
                hash redis-benchmark redis-cli || { echo "run Scripts/setup --tests"; exit 1; }
                redis-benchmark -p \(node.resp) -t set -c 32 -r 10 -n 100000000 >/dev/null 2>&1 &
                trap "kill $!" EXIT
                until [ "$(redis-cli -p \(node.resp) EXISTS key:000000000001)" = 1 ]; do sleep 0.05; done
                printf stall >\(node.name)/disk-control
                while timeout 0.3 redis-cli -p \(node.resp) SET waits long >/dev/null; do sleep 0.05; done
                curl -s -o /dev/null -w '%{http_code}\\n' localhost:\(node.http)/status
                curl -s 'localhost:\(node.http)/get?key=kept&consistency=stale'
                rm \(node.name)/disk-control
                """
            let output = try Program.shell(script, folder: cluster.folder.path).output
            #expect(output.hasPrefix("200\n") && output.contains(#""value":"yes""#), "\(output)")
            try node.put("after", "the stall")
        }
    }
}
