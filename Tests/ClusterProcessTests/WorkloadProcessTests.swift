// Each protocol of a workload against a real node: what is acknowledged is read back, and the report says what ran.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct WorkloadProcessTests {
        private func loadGen(_ line: String, before: String = "") throws -> ProgramResult {
            let cluster = try TestCluster(size: 1)
            defer { withExtendedLifetime(cluster) {} }
            return try Program.shell(
                "\(before)LoadGen \(line) --nodes 1 --warmup 0 --duration 0.5 --no-write --debug-ok",
                folder: cluster.folder.path)
        }

        @Test(arguments: [
            ("kv_a --ttl 1h --connections 2 --value-size 32..2KiB", "over RESP on 2 connections"),
            ("kv_f --protocol http", "over HTTP"), ("kv_d --protocol grpc --rate 200", "over gRPC"),
            ("kv_e --scan-length 5", "over etcd's API"),
        ])
        func keysGoByEachProtocol(workload: String, title: String) throws {
            let run = try loadGen("run \(workload) --keys 200 --clients 8")
            #expect(run.status == 0 && run.output.contains(title), "\(run.output)\(run.errors)")
            #expect(run.output.contains(": 0 lost, 0 corrupt") && !run.output.contains(" 0 keys and"), "\(run.output)")
        }

        @Test(arguments: ["produce --protocol grpc --clients 4", "deliver --protocol kafka --rate 500"])
        func shapedRecordsGoByEachProtocol(workload: String) throws {
            let shape = "--topics 2 --partitions 2 --batch 10 --record-size 32..500 --record-keys 9 --compression zstd"
            let run = try loadGen("run \(workload) \(shape)")
            #expect(run.status == 0 && run.output.contains("2 topics of 2 partitions"), "\(run.output)\(run.errors)")
            #expect(
                run.output.contains(": 0 lost, 0 corrupt") && !run.output.contains("and 0 records"), "\(run.output)")
        }

        @Test(arguments: ["grpc", "kafka"])
        func transactionsGoByEachProtocol(name: String) throws {
            let shape = "--partitions 2 --batch 2 --transaction-records 5 --aborts 30 --seed 1"
            let run = try loadGen("run transact --protocol \(name) \(shape) --json")
            #expect(run.status == 0 && run.output.contains("no transaction is left open"), "\(run.output)\(run.errors)")
            #expect(run.output.contains("0 unknown (0 read)") && run.output.contains("no anomaly"), "\(run.output)")
        }

        @Test func moreClientsThanDescriptorsAreRefused() throws {
            let run = try loadGen("run kv_write --clients 300", before: "ulimit -n 128; ")
            #expect(run.status == 2 && run.errors.contains("ulimit -n"), "\(run.output)\(run.errors)")
        }
    }
}
