// LoadGen against an existing cluster: the address of any one listener is enough, and a run leaves no data behind,
// however it ends. Debian's Prometheus sees its live metrics.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct RunningClusterTests {
        /// The options of a sweep that goes on until the test ends it.
        private static let endless = "--slo 'max<10s' --rates 500 --duration 600 --no-write --debug-ok"

        private func loadGen(_ line: String, in cluster: TestCluster) throws -> ProgramResult {
            try Program.shell("LoadGen \(line) --debug-ok", folder: cluster.folder.path)
        }

        /// Keys in the store, and topics.
        private func contents(of cluster: TestCluster) throws -> (keys: Int?, topics: String) {
            let hash = try cluster.waitForLeader().curl("'HOST/hash?group=kv'").body
            let object = try JSONSerialization.jsonObject(with: Data(hash.utf8)) as? [String: Any]
            let topics = try Program.shell(
                "Server topics --list --endpoint :\(cluster.nodes[0].grpc)", folder: cluster.folder.path)
            return (object?["keys"] as? Int, topics.output + topics.errors)
        }

        @Test func oneAddressIsEnoughAndNothingStays() throws {
            let cluster = try TestCluster()
            try cluster.start()
            try eventually("a key is written") { try cluster.nodes[0].set("mine", "x") == 200 }
            let before = try contents(of: cluster)
            // Kill a run after it wrote keys and topics. The next run removes them.
            let killed = try Program.startShell(
                "exec LoadGen sweep kv_write \(Self.endless) --endpoints :\(cluster.nodes[0].resp)",
                folder: cluster.folder.path, name: "killed")
            try eventually("keys are written: \(killed.errors)") { try contents(of: cluster).keys ?? 0 > 1000 }
            killed.signal(SIGKILL)
            _ = try killed.wait()
            #expect(try #require(try contents(of: cluster).keys) > 1000)

            let run = try loadGen(
                "sweep kv_write --slo 'max<10s' --rates 500 --duration 1 --results found "
                    + "--endpoints :\(cluster.nodes[1].http) --push-gateway http://127.0.0.1:\(try freePort())",
                in: cluster)
            // Status 99: a busy machine may miss the objective at every rate. A missing Pushgateway fails no run.
            #expect([0, 99].contains(run.status), "\(run.output)\(run.errors)")
            let warnings = run.errors.split(separator: "\n").filter { $0.contains("the run goes on without it") }
            #expect(warnings.count == 1 && warnings[0].contains("the Pushgateway"), "\(warnings)")
            #expect(run.errors.contains("removed the leftovers of a killed run"), "\(run.errors)")
            #expect(run.errors.contains("This run writes topics that end with"), "\(run.errors)")
            #expect(run.output.unwrapped.contains("3 nodes, external · disk "), "\(run.output)")
            #expect(
                !run.output.unwrapped.contains("unknown ·") && run.output.unwrapped.contains(" · strata "),
                "\(run.output)")
            try? eventually("the first node has applied the removal") { try contents(of: cluster) == before }
            let after = try contents(of: cluster)
            #expect(after.keys == before.keys)
            #expect(after.topics == before.topics)
        }

        /// A date has eight hexadecimal digits, as the id of a run does.
        @Test func onlyRecordedTopicsAreRemoved() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let node = cluster.nodes[0]
            for topic in ["loadgen-20270105", "orders-20270105", "loadgen-00c0ffee", "mine-00c0ffee", "run-00c0ffee"] {
                try node.change("topics create \(topic)")
            }
            // The record of a killed run, which made one topic.
            try node.put("loadgen-00c0ffee", "5/topic:run-00c0ffee:1 0 16777216")
            let run = try loadGen(
                "run produce --topics 2 --partitions 1 --batch 10 --rate 200 --warmup 0 --duration 0.5 --no-write "
                    + "--endpoints :\(node.grpc)", in: cluster)
            #expect(run.status == 0, "\(run.output)\(run.errors)")
            let left = try contents(of: cluster).topics.matches(of: /[a-z]+-[0-9a-f]{8}/).map { String($0.0) }
            #expect(Set(left) == ["loadgen-20270105", "orders-20270105", "mine-00c0ffee"], "\(run.errors)")
        }

        /// The load would write for ten minutes. The disk is seen only by the node.
        @Test(.enabled(if: OwnMounts.allow("mount -t tmpfs tmpfs ."), "needs root for a mount"))
        func aRunStopsBeforeTheDiskIsFull() throws {
            let cluster = try TestCluster(size: 1)
            let node = cluster.nodes[0]
            let data = cluster.folder.path + "/" + node.name
            node.entry = OwnMounts.entry("mkdir -p \(data) && mount -t tmpfs -o size=400m tmpfs \(data)")
            try cluster.start()
            try node.put("mine", "x")
            let before = try contents(of: cluster)
            let run = try loadGen(
                "run produce --partitions 1 --record-size 10KiB --batch 50 --clients 4 --duration 600 --no-write "
                    + "--endpoints :\(node.grpc)", in: cluster)
            #expect(run.status == 1 && run.output.unwrapped.contains("does not fill up"), "\(run.output)\(run.errors)")
            #expect(!node.log.contains("refused until space is free"), "\(node.log)")
            #expect(try contents(of: cluster) == before)
        }

        /// A node with `--peers` has no RESP listener unless it is given one.
        @Test(arguments: ["run kv_f --keys 200", "run kv_a --keys 200 --rate 200"])
        func keysGoOverGRPCWhereThereIsNoRESP(command: String) throws {
            let cluster = try TestCluster()
            for node in cluster.nodes { node.hasRESP = false }
            try cluster.start()
            let before = try contents(of: cluster)
            let run = try loadGen(
                "\(command) --clients 8 --warmup 0 --duration 0.5 --no-write --endpoints :\(cluster.nodes[0].grpc)",
                in: cluster)
            #expect(run.status == 0 && run.output.unwrapped.contains("over gRPC"), "\(run.output)\(run.errors)")
            #expect(run.output.unwrapped.contains("200 keys and 0 records read back"), "\(run.output)")
            #expect(run.output.unwrapped.contains(": 0 lost, 0 corrupt"), "\(run.output)")
            try eventually("the keys are removed") { try contents(of: cluster) == before }
        }

        @Test func anInterruptedRunCleansUp() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let before = try contents(of: cluster)
            let run = try Program.startShell(
                "exec LoadGen sweep produce \(Self.endless) --endpoints :\(cluster.nodes[0].grpc)",
                folder: cluster.folder.path, name: "interrupted")
            let produced = #"strata_requests_total{api="Produce",protocol="grpc",outcome="ok"}"#
            try eventually("records are written: \(run.errors)") { try cluster.nodes[0].metric(produced) > 10 }
            run.signal(SIGINT)
            #expect(try run.wait().status == 130)
            let after = try contents(of: cluster)
            #expect(after.keys == before.keys)
            #expect(after.topics == before.topics, "\(run.errors)")
        }

        /// Uses scraping and remote write together, with an unreachable Pushgateway.
        @Test(.enabled(if: FileManager.default.fileExists(atPath: "/usr/bin/prometheus")))
        func prometheusSeesARunUnderWay() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let folder = cluster.folder.path
            let (live, port, nobody) = (try freePort(), try freePort(), try freePort())
            try """
            global: {scrape_interval: 1s}
            scrape_configs: [{job_name: scraped, static_configs: [{targets: ["127.0.0.1:\(live)"]}]}]
            """.write(toFile: folder + "/prometheus.yml", atomically: true, encoding: .utf8)
            let prometheus = try Program(
                "/usr/bin/prometheus",
                [
                    "--config.file=\(folder)/prometheus.yml", "--storage.tsdb.path=\(folder)/tsdb",
                    "--web.enable-remote-write-receiver", "--web.listen-address=127.0.0.1:\(port)",
                ], folder: folder, name: "prometheus")
            defer { prometheus.signal(SIGKILL) }
            let url = "http://127.0.0.1:\(port)"
            let run = try Program.startShell(
                "exec LoadGen sweep kv_write \(Self.endless) --endpoints :\(cluster.nodes[0].grpc) "
                    + "--metrics-listen :\(live) --remote-write \(url)/api/v1/write "
                    + "--push-gateway http://127.0.0.1:\(nobody)", folder: folder, name: "run")
            for job in ["scraped", "loadgen"] {
                let queries = [
                    "sum(max_over_time(loadgen_operations_total{job=\"\(job)\",outcome=\"ok\"}[1m]))",
                    "sum(max_over_time(loadgen_response_seconds_count{job=\"\(job)\"}[1m]))",
                ]
                for query in queries {
                    var answer = ""
                    try eventually("\(query): \(answer) \(run.errors)") {
                        answer = try Program.shell(
                            "curl -s \(url)/api/v1/query --data-urlencode 'query=\(query)'", folder: folder
                        ).output
                        // "value":[1795256110.25,"2900"]
                        return answer.split(separator: "\"").compactMap { Double($0) }.last ?? 0 > 1000
                    }
                }
            }
            run.signal(SIGINT)
            #expect(try run.wait().status == 130, "\(run.errors)")
        }
    }
}
