// LoadGen against an existing cluster: the address of any one listener is enough, and a run leaves no data behind,
// however it ends. Debian's Prometheus sees its live metrics.
import Foundation
import TestSupport
import Testing

extension ProcessTests {
    @Suite struct RunningClusterTests {
        private func loadGen(_ line: String, in cluster: TestCluster, seconds: Double = 90) throws -> ProgramResult {
            try Program.shell("LoadGen \(line) --debug-ok", folder: cluster.folder.path, seconds: seconds)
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
                "exec LoadGen search kv_write --from 1k --endpoints :\(cluster.nodes[0].resp) --no-write --debug-ok",
                folder: cluster.folder.path, name: "killed")
            try eventually("a rate is measured: \(killed.errors)") { killed.errors.contains("000/s  ") }
            try eventually("keys are written") { try contents(of: cluster).keys ?? 0 > 1000 }
            killed.signal(SIGKILL)
            _ = try killed.wait(seconds: 5)
            #expect(try #require(try contents(of: cluster).keys) > 1000)

            let run = try loadGen(
                "sweep kv_write --slo 'max<10s' --rates 500 --duration 1 --results found "
                    + "--endpoints :\(cluster.nodes[1].http)", in: cluster)
            // Status 99: a busy machine may miss the objective at every rate.
            #expect([0, 99].contains(run.status), "\(run.output)\(run.errors)")
            #expect(run.errors.contains("removed what a run left that did not end by itself"), "\(run.errors)")
            #expect(run.errors.contains("This run writes topics that end with"), "\(run.errors)")
            #expect(run.output.contains("3 nodes, external · disk "), "\(run.output)")
            #expect(!run.output.contains("unknown ·") && run.output.contains(" · strata "), "\(run.output)")
            try? eventually("the first node has applied the removal") { try contents(of: cluster) == before }
            let after = try contents(of: cluster)
            #expect(after.keys == before.keys)
            #expect(after.topics == before.topics)
        }

        @Test func anInterruptedRunCleansUp() throws {
            let cluster = try TestCluster(size: 1)
            try cluster.start()
            let before = try contents(of: cluster)
            let run = try Program.startShell(
                "exec LoadGen sweep produce --rates 1k,2k,3k,4k --duration 2 --endpoints :\(cluster.nodes[0].grpc) "
                    + "--no-write --debug-ok", folder: cluster.folder.path, name: "interrupted")
            try eventually("a rate is measured: \(run.errors)") { run.errors.contains("000/s  ") }
            run.signal(SIGINT)
            #expect(try run.wait(seconds: 30).status == 130)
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
            // Prometheus begins to scrape about five seconds after it is ready, which is as long as the run.
            try eventually("Prometheus scrapes: \(prometheus.errors)", seconds: 60) {
                try Program.shell("curl -sf '\(url)/api/v1/query?query=up'", folder: folder).output.contains("scraped")
            }
            let run = try loadGen(
                "sweep kv_write --slo 'max<10s' --rates 500,1k --duration 2 --no-write "
                    + "--endpoints :\(cluster.nodes[0].grpc) "
                    + "--metrics-listen :\(live) --remote-write \(url)/api/v1/write "
                    + "--push-gateway http://127.0.0.1:\(nobody)", in: cluster)
            // Status 99: a busy machine may miss the objective at every rate.
            #expect([0, 99].contains(run.status), "\(run.output)\(run.errors)")
            let warnings = run.errors.split(separator: "\n").filter { $0.contains("the run goes on without it") }
            #expect(warnings.count == 1 && warnings[0].contains("the Pushgateway"), "\(warnings)")
            for job in ["scraped", "loadgen"] {
                let queries = [
                    "sum(max_over_time(loadgen_operations_total{job=\"\(job)\",outcome=\"ok\"}[1m]))",
                    "sum(max_over_time(loadgen_response_seconds_count{job=\"\(job)\"}[1m]))",
                ]
                for query in queries {
                    let answer = try Program.shell(
                        "curl -s \(url)/api/v1/query --data-urlencode 'query=\(query)'", folder: folder)
                    // "value":[1795256110.25,"2900"]
                    let value = answer.output.split(separator: "\"").last { Double($0) != nil }.flatMap { Double($0) }
                    #expect(value ?? 0 > 1000, "\(query): \(answer.output)")
                }
            }
        }
    }
}
