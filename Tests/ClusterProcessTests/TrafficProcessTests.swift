// A changing rate and a replay against a real node. The counts follow from the plan, so they hold on any machine.
import Foundation
import LabKit
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct TrafficProcessTests {
        private func report(of line: String, trace: String = "") throws -> RunReport {
            let folder = try TemporaryFolder()
            defer { withExtendedLifetime(folder) {} }
            try trace.write(toFile: folder.path + "/trace", atomically: false, encoding: .utf8)
            let run = try Program.shell(
                "LoadGen run \(line) --nodes 1 --warmup 0 --seed 1 --no-write --debug-ok --json", folder: folder.path)
            try #require(run.status == 0, "\(run.output)\(run.errors)")
            return try JSONReport.decode(run.output)
        }

        @Test func aBurstHasItsPhasesAndDoesNotNameItsRateAsTheLimit() throws {
            let report = try report(of: "kv_write --keys 256 --clients 256 --rate 50:300ms,400:300ms,50:300ms")
            let row = try #require(report.scenarios.first)
            let course = try #require(row.course)
            try #require(course.parts.map(\.phase) == [0, 1, 2])
            #expect(course.parts[1].due > 2 * max(course.parts[0].due, course.parts[2].due))
            #expect(course.recoveries.map(\.atSeconds) == [0.6])
            #expect(row.bottleneck?.limit != .rate && report.verification?.keysChecked ?? 0 > 0)
        }

        @Test(arguments: ["resp", "http", "grpc", "etcd"]) func aTraceIsReplayedInTheOrderOfItsKeys(name: String) throws
        {
            let trace = #"""
                OK
                1700000000.000000 [0 127.0.0.1:5000] "GET" "old"
                1700000000.100000 [0 127.0.0.1:5000] "MSET" "a \"b\"\r\n\xff" "one" "empty" ""
                1700000000.100001 [0 lua] "MGET" "a \"b\"\r\n\xff" "empty"
                1700000000.200000 [0 127.0.0.1:5000] "DEL" "old"
                1700000000.200001 [0 127.0.0.1:5000] "GET" "old"
                1700000000.300000 [0 127.0.0.1:5000] "FLUSHALL"

                """#
            let report = try report(of: "replay --trace trace --protocol \(name)", trace: trace)
            let row = try #require(report.scenarios.first)
            #expect(row.replay?.preloadedKeys == 1 && row.replay?.skipped.map(\.name) == ["FLUSHALL"])
            #expect(row.course?.intervals.map(\.due).reduce(0, +) == 7)
            #expect(row.bottleneck?.limit != .rate && report.verification?.keysChecked == 3)
        }
    }
}
