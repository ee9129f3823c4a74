// Each protocol of a workload against a real node: what is acknowledged is read back, and the report says what ran.
import Foundation
import LabKit
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct WorkloadProcessTests {
        /// A busy machine may finish nothing within a short window. Such a run is repeated with a longer one.
        private func loadGen(
            _ line: String, before: String = "", nodes: Int = 1, seconds: Double = 0.5
        ) throws -> ProgramResult {
            let cluster = try TestCluster(size: 1)
            defer { withExtendedLifetime(cluster) {} }
            let run = try Program.shell(
                "\(before)LoadGen \(line) --nodes \(nodes) --warmup 0 --duration \(seconds) --no-write --debug-ok",
                folder: cluster.folder.path)
            guard seconds < 8, run.output.unwrapped.contains(/[ "]0 (ok, 0 not done, 0 unknown|committed)/) else {
                return run
            }
            return try loadGen(line, before: before, nodes: nodes, seconds: 4 * seconds)
        }

        @Test(arguments: [
            ("kv_a --ttl 1h --connections 2 --value-size 32..2KiB", "over RESP on 2 connections"),
            ("kv_f --protocol http", "over HTTP"), ("kv_d --protocol grpc --rate 200", "over gRPC"),
            ("kv_e --scan-length 5", "over etcd's API"),
        ])
        func keysGoByEachProtocol(workload: String, title: String) throws {
            let run = try loadGen("run \(workload) --keys 200 --clients 8")
            #expect(run.status == 0 && run.output.unwrapped.contains(title), "\(run.output)\(run.errors)")
            #expect(
                run.output.unwrapped.contains(": 0 lost, 0 corrupt") && !run.output.unwrapped.contains(" 0 keys and"),
                "\(run.output)")
        }

        @Test(arguments: ["resp", "http", "grpc", "etcd"])
        func longKeysAreDeletedByEachProtocol(name: String) throws {
            let mix = "--mix read=30,update=30,delete=40 --key-size 300"
            let run = try loadGen("run kv_a \(mix) --protocol \(name) --keys 20 --clients 8 --json")
            let report = try JSONReport.decode(run.output)
            #expect(run.status == 0 && report.verification?.keysChecked ?? 0 > 0, "\(run.output)\(run.errors)")
            #expect(report.scenarios[0].counts.error == 0 && report.scenarios[0].title.contains("keys of 300 B"))
            #expect(report.scenarios.map(\.operation) == ["mixed", "read", "update", "delete"])
            let deletions = try #require(report.scenarios.last)
            #expect(abs(deletions.payloadBytesPerSecond - 300 * deletions.operationsPerSecond) < 1)
        }

        @Test(arguments: ["produce --protocol grpc --clients 4", "deliver --protocol kafka --rate 500"])
        func shapedRecordsGoByEachProtocol(workload: String) throws {
            let shape = "--topics 2 --partitions 2 --batch 10 --record-size 32..500 --record-keys 9 --compression zstd"
            let run = try loadGen("run \(workload) \(shape)")
            #expect(
                run.status == 0 && run.output.unwrapped.contains("2 topics of 2 partitions"),
                "\(run.output)\(run.errors)")
            #expect(
                run.output.unwrapped.contains(": 0 lost, 0 corrupt") && !run.output.unwrapped.contains("and 0 records"),
                "\(run.output)")
        }

        @Test(arguments: [
            ("append", "records of"), ("command --command 'INCR n:__rand_int__' --keys 9", "INCR over RESP"),
            ("command --command 'SCAN 0'", "SCAN over RESP"),
        ])
        func singleRequestsAreAnswered(workload: String, title: String) throws {
            let run = try loadGen("run \(workload) --clients 4 --json")
            let row = try #require(try JSONReport.decode(run.output).scenarios.first, "\(run.output)\(run.errors)")
            #expect(run.status == 0 && row.title.contains(title), "\(run.output)\(run.errors)")
            #expect(row.counts.error == 0, "\(row.counts)")
        }

        @Test(arguments: [
            "kv_a --keys 200 --compressibility 50", "produce --partitions 1 --batch 5 --payload-file payload",
        ])
        func chosenPayloadsAreReadBack(workload: String) throws {
            let run = try loadGen("run \(workload) --clients 4 --json", before: "seq 100 >payload; ")
            let read = try #require(try JSONReport.decode(run.output).verification, "\(run.output)\(run.errors)")
            #expect(run.status == 0 && (read.keysChecked > 0 || read.recordsChecked > 0), "\(run.output)\(run.errors)")
        }

        @Test func aSampleReadsBackIfAsked() throws {
            let folder = try TemporaryFolder()
            defer { withExtendedLifetime(folder) {} }
            let run = try Program.shell(
                "LoadGen run kv_read --keys 200 --clients 4 --nodes 1 --warmup 0 --duration 0.3 --debug-ok "
                    + "--sample $PWD/run.json --read-back >&2 && cat run.json", folder: folder.path)
            #expect(run.status == 0 && run.output.contains(/"keys_?[cC]hecked" ?: ?200/), "\(run.output)\(run.errors)")
        }

        @Test(arguments: ["grpc", "kafka"])
        func transactionsGoByEachProtocol(name: String) throws {
            let shape = "--partitions 2 --batch 2 --transaction-records 5 --aborts 30 --seed 1"
            let run = try loadGen("run transact --protocol \(name) \(shape) --json")
            #expect(
                run.status == 0 && run.output.unwrapped.contains("no transaction is left open"),
                "\(run.output)\(run.errors)")
            #expect(
                run.output.unwrapped.contains("0 unknown (0 read)") && run.output.unwrapped.contains("no anomaly"),
                "\(run.output)")
            // The count depends on the machine's speed. Each commit must have brought exactly its five records.
            let report = try JSONReport.decode(run.output)
            let verdict = try #require(report.checks.first { $0.check == "transactions_atomic" }).detail
            let committed = try #require(UInt64(verdict.prefix { $0 != "," }.filter(\.isNumber)), "\(verdict)")
            #expect(committed > 0 && report.verification?.recordsChecked == 5 * committed, "\(verdict)")
            let timed = try #require(report.scenarios.first { $0.scenario == "transact_commit" }).counts
            #expect(timed.ok <= committed && timed.error == 0 && timed.unknown == 0, "\(timed), \(verdict)")
        }

        @Test func aDataSetIsLoadedOnceAndNoRunChangesIt() throws {
            let folder = try TemporaryFolder()
            defer { withExtendedLifetime(folder) {} }
            let line = "LoadGen run kv_a --clients 4 --warmup 0 --duration 0.3 --no-write --debug-ok --data-set sets"
            let run = try Program.shell(
                """
                set -e; \(line) --keys 200; sum=$(find sets -type f -exec cat {} + | cksum)
                \(line) --keys 200; [ "$sum" = "$(find sets -type f -exec cat {} + | cksum)" ]
                \(line) --keys 100 --nodes 1; echo sets: $(ls sets | wc -l)
                """, folder: folder.path)
            #expect(run.status == 0 && run.output.hasSuffix("sets: 2\n"), "\(run.output)\(run.errors)")
            #expect(run.output.ranges(of: ": 0 lost, 0 corrupt").count == 3)
            #expect(run.errors.contains("a copy of the data set"))
        }

        /// A delay is a lower bound, which holds on a machine of any speed.
        @Test(arguments: ["kv_write --keys 200", "produce --partitions 1 --batch 5"])
        func aPlantedDelayShowsInTheStages(workload: String) throws {
            func milliseconds(_ options: String, nodes: Int) throws -> [String: Double] {
                let run = try loadGen("run \(workload) --clients 1 --json \(options)", nodes: nodes, seconds: 2)
                let stages = try #require(try JSONReport.decode(run.output).scenarios[0].stages, "\(run.output)")
                return Dictionary(uniqueKeysWithValues: stages.parts.map { ($0.stage, 1000 * $0.meanSeconds) })
            }
            let disk = try milliseconds("--fault disk-slow=40", nodes: 1)
            #expect(disk["log"] ?? 0 > 5 && disk["replication"] == 0 && disk["answer"] ?? 0 > 0, "\(disk)")
            let link = try milliseconds("--link-delay 20ms", nodes: 3)
            #expect(link["replication"] ?? 0 > 0 && link["log", default: 0] + link["replication", default: 0] >= 40)
        }

        /// A Redis that stores 50 keys and refuses further ones, and reports a `maxmemory` of 2 MB. It prints its port,
        /// and a line at its 300th GET.
        private static let smallRedis = #"""
            import itertools, socketserver
            store, reads = {}, itertools.count(1)
            def answer(words):
                if words == [b"INFO", b"memory"]:
                    text = b"maxmemory:2000000\r\nused_memory:%d" % sum(map(len, list(store.values())))
                    return b"$%d\r\n%s" % (len(text), text)
                if words[0] == b"SET" and words[1] not in store and len(store) >= 50: return b"-OOM no room"
                if words[0] == b"SET": store[words[1]] = words[2]
                if words[0] != b"GET": return b"+OK"
                if next(reads) == 300: print("read", flush=True)
                return b"$%d\r\n%s" % (len(store[words[1]]), store[words[1]]) if words[1] in store else b"$-1"
            class Client(socketserver.StreamRequestHandler):
                def word(self): return self.rfile.read(int(self.rfile.readline()[1:]) + 2)[:-2]
                def handle(self):
                    for line in self.rfile:
                        self.wfile.write(answer([self.word() for _ in range(int(line[1:]))]) + b"\r\n")
            server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Client)
            print(server.server_address[1], flush=True)
            server.serve_forever()
            """#

        /// - Parameter script: has `$run`, which lacks its `--endpoints`, and the addresses `$a` and `$b`.
        private func againstSmallRedis(_ script: String) throws -> ProgramResult {
            let folder = try TemporaryFolder()
            defer { withExtendedLifetime(folder) {} }
            try Self.smallRedis.write(toFile: folder.path + "/redis.py", atomically: false, encoding: .utf8)
            return try Program.shell(
                """
                mkfifo a b; python3 redis.py >a 2>&1 & one=$!; python3 redis.py >b 2>&1 & two=$!
                trap 'kill -9 $one $two' EXIT; exec 3<a 4<b; read a <&3; read b <&4
                a=redis://127.0.0.1:$a b=valkey://127.0.0.1:$b
                run='LoadGen run kv_c --clients 2 --warmup 0 --no-write --debug-ok'
                \(script)
                """, folder: folder.path)
        }

        @Test(arguments: [
            ("--keys 60 --endpoints $a", "refused 10 of the 60 keys"), ("--keys 9 --endpoints $a,$b", "not one store"),
            ("--keys 40 --value-size 100000 --endpoints $a", "does not fill up"),
        ])
        func aStoreThatLacksTheKeysFailsTheRun(options: String, reason: String) throws {
            let run = try againstSmallRedis("$run --duration 0.5 \(options)")
            #expect(run.status == 1 && run.output.unwrapped.contains(reason), "\(run.output)\(run.errors)")
        }

        @Test func anInterruptedRunKeepsItsRow() throws {
            let run = try againstSmallRedis(
                "$run --keys 10 --duration 1h --endpoints $a --json & load=$!; read _ <&3; kill $load; wait $load")
            let report = try JSONSerialization.jsonObject(with: Data(run.output.utf8)) as? [String: Any]
            let row = try #require((report?["scenarios"] as? [[String: Any]])?.first, "\(run.output)\(run.errors)")
            #expect(run.status == 130 && (row["counts"] as? [String: Int])?["ok"] ?? 0 >= 298)
            #expect(row["window_seconds"] as? Double ?? 3600 < 3600)
        }

        @Test func aRunWithoutPerfSaysHowToGetItAndMeasures() throws {
            let failing = "printf '#!/bin/sh\\necho No permission; exit 1' >perf; chmod +x perf; PATH=$PWD:$PATH; "
            let run = try loadGen("run kv_write --keys 200 --profile", before: failing)
            #expect(
                run.status == 0 && run.output.unwrapped.contains("No permission; install perf"),
                "\(run.output)\(run.errors)")
        }

        @Test func moreClientsThanDescriptorsAreRefused() throws {
            let run = try loadGen("run kv_write --clients 300", before: "ulimit -n 128; ")
            #expect(run.status == 2 && run.errors.contains("ulimit -n"), "\(run.output)\(run.errors)")
        }
    }
}
