// Tests the commands `list`, `reproduce` and `verify`.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabComparison
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct CommandTests {
    @Test func everythingHasItsLine() throws {
        for topic in ListCommand.Topic.allCases {
            let rows = ListCommand.rows(topic)
            #expect(rows.allSatisfy { !$0.name.isEmpty && !$0.text.isEmpty }, "\(topic)")
            #expect(Set(rows.map(\.name)).count == rows.count, "\(topic)")
        }
        #expect(
            ListCommand.rows(.options).map(\.name).sorted() == [
                "--allocator", "--engine", "--io", "--security", "--transport",
            ])
        #expect(ListCommand.rows(.commands).contains { $0.name == "list" })
        #expect(!ListCommand.rows(.commands).contains { $0.name == "group-member" })
    }

    private func environment() -> RunEnvironment { RunEnvironment.capture(dataFolder: "/", checkout: nil) }

    private func report(_ command: [String]) -> RunReport {
        RunReport(
            run: "r", suite: "quick", name: nil, command: command, started: WallTime(milliseconds: 0), seed: 71,
            nodes: 3,
            identity: RunIdentity(
                host: "h", backend: "posix", allocator: "arena", durability: "fsync", topology: "colocated-3",
                engine: "lsm", transport: "tcp"), environment: environment())
    }

    @Test func aRunIsRepeatedWithItsSeed() {
        #expect(ReproduceCommand.command(report(["LoadGen", "suite"])) == ["LoadGen", "suite", "--seed", "71"])
        for given in [["LoadGen", "--seed", "5"], ["LoadGen", "--seed=5"]] {
            #expect(ReproduceCommand.command(report(given)) == given)
        }
        #expect(ReproduceCommand.quoted("--slo=p99<5ms") == "'--slo=p99<5ms'")
        #expect(ReproduceCommand.quoted("it's") == "'it'\\''s'" && ReproduceCommand.quoted("a-b=1") == "a-b=1")
        var then = environment()
        #expect(ReproduceCommand.differences(then, environment()).isEmpty)
        then.kernel = "5.4"
        #expect(ReproduceCommand.differences(then, environment()).map { $0.prefix(14) } == ["kernel was 5.4"])
    }

    @Test(arguments: [
        ("run put --name put", "run kv_write --name put"), ("search --name get GET", "search --name get kv_read"),
        ("run --quick e2e", "run --quick deliver"), ("suite --name put", "suite --name put"),
    ])
    func aStoredCommandGetsTheCurrentNameOfItsWorkload(stored: String, repeated: String) {
        let line = ReproduceCommand.command(report(["LoadGen"] + stored.components(separatedBy: " ")))
        #expect(line.joined(separator: " ") == "LoadGen \(repeated) --seed 71")
    }

    @Test func aStoredRunIsVerified() throws {
        let results = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: results) }
        var stored = report(["LoadGen"])
        _ = try RunFiles.write(stored, results: results)
        func verify(_ run: String) throws -> LoadCore.ExitStatus {
            try VerifyCommand.parse([run, "--results", results, "--strict"]).execute([])
        }
        #expect(try verify("r") == .success)
        stored.run = "lost"
        stored.checks = [Check("lost", passed: false, detail: "", isAboutData: true)]
        _ = try RunFiles.write(stored, results: results)
        #expect(try verify("lost") == .dataLost)
        try "".write(toFile: results + "/runs/r/bench.txt", atomically: true, encoding: .utf8)
        #expect(try verify("r") == .failed)
        #expect(throws: LoadGenError.self) { try verify("nothing") }
    }

    @Test func figuresOfChildrenAreRead() throws {
        let text = """
            # TYPE strata_log_syncs_total counter
            strata_log_syncs_total{log="a"} 3
            strata_log_syncs_total{log="b"} 4
            strata_log_syncs_total_more 9
            """
        #expect(["strata_log_syncs_total", "strata_other"].map(MetricsPage(Array(text.utf8)).sum) == [7, 0])
    }
}
