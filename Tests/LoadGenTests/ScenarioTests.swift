// Scenarios of several loads and faults: what a file means, what is refused, and when a threshold is lost.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster
@testable import LabKit
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct ScenarioTests {
    private static let sample: String = """
        duration: 99s
        loads:
          - name: it's "mine"
            workload: kv_a
            rate: 2k
            threshold: [p99<50ms, read:max<1s]
          - {name: bulk, workload: produce, start: 25%, partitions: 3, topic-setting: {segment.ms: 5}}
          - {workload: kv_e, start: 10s, duration: 20s}
        faults:
          50%: partition leader for 2s
          10 s: disk-stall

        """

    /// - Throws: the message as the program would print it.
    private func plan(_ text: String, _ options: [String] = [], command: String = "run") throws -> SuitePlan {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        try Data(text.utf8).write(to: URL(fileURLWithPath: folder.path + "/s.yaml"))
        let line = try ExpandedLine([command, folder.path + "/s.yaml"] + options)
        do {
            let parsed = try #require(try LoadGenCommand.parseSubcommand(line.withFirstLoad()) as? any LabCommand)
            var plan = try parsed.options.plan(parsed.kind, command: line.words)
            try parsed.adjust(&plan)
            return plan
        } catch let error as LoadGenError {
            throw LoadGenError.usage(line.located(error.description) ?? error.description)
        }
    }

    @Test func eachLoadHasItsOwnPlan() throws {
        let plan = try plan(Self.sample, ["--rate", "5k"])
        #expect(plan.loads.map(\.workload?.name) == ["it's \"mine\"", "bulk", "kv_e"])
        #expect(plan.loads.map(\.workload?.rate) == [5000, nil, nil] && plan.workload?.thresholds.count == 2)
        #expect(plan.loads.map(\.writeSeconds) == [99, 74, 20] && plan.loads.map(\.partitions) == [6, 3, 6])
        #expect(plan.besides.map { $0.start.seconds(of: plan.loadSeconds) } == [25, 10])
        #expect(plan.besides[0].workload?.settings == ["segment.ms": "5"] && Set(plan.loads.map(\.seed)).count == 3)
    }

    @Test func anOptionReplacesAListOfTheFirstLoad() throws {
        let plan = try plan(Self.sample, ["--threshold", "p99<1s"])
        #expect(plan.workload?.thresholds.map(\.objective.description) == ["p99<1s"])
    }

    @Test func theClusterGetsWhatLoadsAndFaultsNeed() throws {
        let plan = try plan(Self.sample)
        #expect(plan.faults.map(\.action) == [.leader(.partition, seconds: 2), .leader(.diskStall, seconds: 5)])
        #expect(plan.faults.map(\.moment) == [.percent(50), .seconds(10)])
        #expect(plan.network == .proxy && plan.serverArguments == ["--fault", "disk-control", "--history", "on"])
    }

    @Test func theDryRunIsTheSameScenario() throws {
        let text = try plan(Self.sample).text
        #expect(try plan(text).text == text && text.contains("start: 25.0s") && text.contains("50.0s: \"partition"))
    }

    @Test(arguments: ["run", "search", "sweep"]) func theShippedScenarioTakesAnyDuration(command: String) throws {
        let path = URL(fileURLWithPath: #filePath).appending(path: "../../../Workloads/bulk-and-failover.yaml")
        let text = try String(contentsOf: path.standardized, encoding: .utf8)
        #expect(try plan(text, command: command).writeSeconds == 1800)
        #expect(try plan(text, ["--duration", "3"], command: command).besides.count == 1)
    }

    @Test(arguments: [
        ("loads:\n  - workload: kv_a\n  - workload: kv_a", "can't be called 'kv_a'"),
        ("loads:\n  - {workload: kv_a, name: a}\n  - {workload: kv_b, name: a_read}", "can't be called 'a_read'"),
        ("loads:\n  - {workload: kv_a, name: verify}", "s.yaml:2: a load can't be called"),
        ("loads:\n  - {workload: kv_a, start: 1s}", "s.yaml:2: times count from the first load"),
        ("loads:\n  - workload: kv_a\n  - workload: produce\n    start: 1h", "s.yaml:4: the load 'produce' would not"),
        ("loads:\n  - workload: kv_a\n  - workload: produce\n    batch: 0", "s.yaml:4: --batch must be"),
        ("loads:\n  - workload: kv_a\n  - workload: backlog", "backlog has no rate"),
        ("loads:\n  - workload: kv_a\n    endpoints: a:1", "s.yaml:3: 'endpoints' does not describe a load"),
        ("loads:\n  - rate: 5k", "s.yaml:2: the key 'workload' is missing"), ("loads: []", "'loads' is empty"),
        ("workload: kv_a\nloads:\n  - workload: kv_b", "give 'workload' or 'loads'"),
        ("threshold: errors<1%\nloads:\n  - workload: kv_a", "s.yaml:1: 'threshold' is about one load"),
        ("workload: kv_a\nfaults: [kill]", "s.yaml:2: 'faults' has times as keys"),
        ("workload: kv_a\nfaults:\n  1s: kill\n  2s: explode", "s.yaml:4: --at: '2s explode' is not a fault"),
        ("workload: kv_a\nfaults:\n  1h: kill", "s.yaml:3: --at '1h kill' comes after the load"),
        ("workload: kv_a\nfaults:\n  1s: run reboot", "s.yaml:3: --at '1s run reboot' runs a command"),
        ("workload: kv_a\nallow-faults: true", "does not describe a load"),
        ("workload: kv_a\nfault-command: reboot", "does not describe a load"),
    ])
    func aWrongScenarioGetsItsReason(text: String, reason: String) throws {
        let error = try #require(throws: LoadGenError.self) { try plan(text) }
        #expect(error.description.contains(reason), "\(error)")
    }

    /// Of 1,000 planned operations, 100 have ended since the warm-up, in which all were slow.
    @Test(arguments: [
        ("p99<10ms", 10, 0, false), ("p99<10ms", 11, 0, true), ("p99<10ms", 6, 5, true), ("max<10ms", 1, 0, true),
        ("p99<10ms,errors<5%", 6, 50, false), ("errors<5%", 0, 51, true), ("avg<1us,rate>1m", 100, 0, false),
    ])
    func aThresholdIsLostOnlyIfTheRestCannotSaveIt(text: String, slow: UInt64, failed: UInt64, isLost: Bool) throws {
        var before = LiveLoad(name: "a", clock: "response", counts: OperationCounts(ok: 500, error: 500))
        before.latencies.record(20_000_000, times: 500)
        var now = before
        now.counts = before.counts + OperationCounts(ok: 100 - failed, error: failed)
        now.latencies.record(20_000_000, times: slow)
        now.latencies.record(9_990_000, times: 100 - failed - slow)
        let objective = try Objective(parsing: text)
        #expect(
            (objective.lost(from: before, to: now, planned: 1000, allowingErrors: objective.limitsErrors) != nil)
                == isLost)
    }

    @Test func theOfferedRateFollowsItsPhases() throws {
        let profile = try RateProfile(parsing: "100..300:10s,400:10s", duration: nil, usualSeconds: 1)
        let half = Pace(arrivals: .uniform, perSecond: profile.meanPerSecond / 2, profile: profile)
        #expect([-1, 5, 15, 21].map(half.perSecond(at:)) == [50, 100, 200, 0])
    }
}
