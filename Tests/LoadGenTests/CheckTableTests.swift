// Every command's figures get the checks of the table, and a disturbed window is measured again within a bound.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit
@testable import LabScenarios
@testable import LoadCore

/// A disk whose syncs take 10 ms, and the noise of each window in turn.
private final class ScriptedMachine: NoiseMeter {
    var windows: [WindowNoise] = []
    var syncSeconds: [Double] = [0.01]

    func beginWindow() {}
    func endWindow() -> WindowNoise? { windows.isEmpty ? WindowNoise(otherLoad: 0) : windows.removeFirst() }
    func probeSync() -> Double? { syncSeconds.count > 1 ? syncSeconds.removeFirst() : syncSeconds.first }
}

private func record(
    _ kind: SuitePlan.Kind, _ workload: Workload? = nil, on machine: ScriptedMachine = ScriptedMachine(),
    durability: String = "quorum-fsync", fileSystem: String = "ext4", command: [String]? = nil
) -> RunRecord {
    var plan = SuitePlan(kind, seed: 1, command: [])
    plan.workload = workload.map { kind in
        var load = WorkloadPlan(workload: kind, mix: kind.mix ?? KeyValueMix())
        load.requests = command.map { .command(words: $0, keys: 1) }
        return load
    }
    let environment = RunEnvironment(
        host: "h", kernel: "6", cpu: "c", vcpus: 2, memoryBytes: 1 << 30, hypervisor: "kvm", fileSystem: fileSystem,
        mountOptions: "rw", swift: "6", build: "release", commit: "0", branch: "main", dirty: false)
    let identity = RunIdentity(
        host: "h", backend: "posix", allocator: "arena", durability: durability, topology: "colocated-3", engine: "lsm",
        transport: "tcp")
    let report = RunReport(
        run: "r", suite: kind.rawValue, name: nil, command: [], started: WallTime(milliseconds: 0), seed: 1, nodes: 3,
        identity: identity, environment: environment)
    let progress = Progress(header: "", scenarios: 1, style: .silent)
    progress.stop()
    return RunRecord(report, of: plan, on: machine, progress: progress, partial: nil) { [] }
}

/// A hundred operations of a millisecond, from servers that never sync.
private func row(_ name: String, _ operation: String, rate: Double = 100, errors: UInt64 = 0) -> ScenarioResult {
    var latencies = LatencyHistogram()
    latencies.record(1_000_000, times: 100)
    var row = ScenarioResult(
        scenario: name, operation: operation, title: "", loop: .closed, clients: 1, windowSeconds: 1,
        counts: OperationCounts(ok: 100, error: errors), operationsPerSecond: rate, payloadBytesPerSecond: 0)
    row.service = LatencySummary(latencies)
    let counters = [ServerCounters(startSeconds: 0, cpuSeconds: 0, deviceBytes: 0, syncs: 7)]
    row.cost = OperationCost(from: counters, to: counters, operations: 100)
    return row
}

extension RunRecord {
    fileprivate var failed: Set<String> { Set(report.checks.filter { !$0.passed }.map(\.check)) }

    fileprivate func measure(_ row: ScenarioResult) {
        beginWindow()
        add(load: RowEvidence(row))
    }

    fileprivate func end() {
        endLoad(series: RunSeries(started: WallTime(milliseconds: 0)), elections: nil, diskText: nil)
    }
}

@Suite(.shared) struct CheckTableTests {
    private static let ofSyncs: Set<String> = ["writes_synced", "above_disk_floor"]

    @Test(
        arguments: [
            (.main, nil, "put"), (.quick, nil, "produce"), (.broker, nil, "produce to consume"),
            (.run, .keyWrite, "mixed"),
            (.run, .produce, "produce"), (.search, .keyWrite, "put"), (.sweep, .produce, "produce"),
            (.kubernetes, nil, "update"), (.groups, nil, "commit"), (.failover, nil, "put"), (.chaos, nil, "put"),
        ] as [(SuitePlan.Kind, Workload?, String)])
    func noCommandPassesWritesThatWereNotSynced(kind: SuitePlan.Kind, workload: Workload?, operation: String) {
        let run = record(kind, workload)
        run.measure(row("load", operation))
        #expect(run.failed == Self.ofSyncs && !run.report.valid)
    }

    @Test func theWritesOfAMixAreJudgedAndItsReadsAreNot() {
        let run = record(.run, .keysB)
        run.measure(row("kv_b", "mixed"))
        run.add(rows: [row("kv_b_read", "read")])
        #expect(run.failed.isEmpty)
        run.add(rows: [row("kv_b_update", "update")])
        #expect(run.failed == Self.ofSyncs)
    }

    @Test(arguments: [("set", true), ("XADD", true), ("EVAL", false)])
    func aCommandIsJudgedAsAWriteOrNamedAsNotChecked(word: String, isWrite: Bool) {
        let machine = ScriptedMachine()
        machine.windows = [WindowNoise(diskStall: 0.3)]
        let run = record(.run, .command, on: machine, command: [word, "k"])
        run.measure(row("command", "command"))
        #expect(run.failed == (isWrite ? Self.ofSyncs : []) && run.report.scenarios[0].noise?.diskStall == 0.3)
        #expect(Set((run.report.unchecked ?? []).map(\.check)) == (isWrite ? [] : Self.ofSyncs))
    }

    @Test func aRowWithErrorsIsNeverQuotable() {
        let run = record(.kubernetes, durability: "none")
        run.measure(row("load", "update", errors: 1))
        run.add(rows: [row("load_read", "read", errors: 1), row("lists", "list", errors: 1), row("events", "watch")])
        #expect(run.failed == ["load_outcomes", "lists_outcomes"])
        #expect(run.report.figureVerdicts.map(\.reason).map { $0 != nil } == [true, true, true, false])
    }

    @Test(arguments: [(0.004, 0.001, true), (0.04, 0.2, true), (0.06, 0.2, false)])
    func aFailoversWritesMayBeLateByAQuarterOfItsGap(lateness: Double, gap: Double, isOnTime: Bool) {
        #expect(LabScenarios.Suite.isOnTime(latenessSeconds: lateness, gapSeconds: gap) == isOnTime)
    }

    @Test func theRowsOfSeveralGeneratorsAreJudgedByThisDisk() throws {
        let (run, worker) = (record(.run, .keyWrite), record(.run, .keyWrite))
        run.measure(row("kv_write", "mixed"))
        worker.measure(row("kv_write", "mixed"))
        var part = worker.report
        (part.checks, part.unchecked) = ([], [SkippedCheck(check: "above_disk_floor", reason: "no probe")])
        try run.merge([run.report, part], ofWorkers: true)
        #expect(run.failed.contains("above_disk_floor") && run.report.unchecked == nil)
        #expect(run.report.scenarios.map(\.counts.ok) == [200])
    }

    @Test func writesThatAskForNoSyncNeedNone() {
        let run = record(.main)
        var unsynced = row("ingest_unreplicated", "produce")
        unsynced.durability = "unreplicated-unsynced"
        run.measure(unsynced)
        #expect(run.failed.isEmpty)
        let lines = PrometheusReport.render(run.report).split(separator: "\n").filter { $0.contains("scenario=") }
        #expect(!lines.isEmpty && lines.allSatisfy { $0.contains("durability=\"unreplicated-unsynced\"") })
    }

    @Test func aProbeOfABusyDiskIsRepeatedAndAFolderInMemoryIsNamed() {
        let machine = ScriptedMachine()
        machine.syncSeconds = [0.0005]
        let run = record(.run, .produce, on: machine, fileSystem: "tmpfs")
        run.attach(DiskFloor(writes: 1, minimumSeconds: 0.01, p50Seconds: 0.01, p99Seconds: 0.01), as: \.floor)
        run.measure(row("produce", "produce"))
        #expect(run.failed == ["writes_synced", "durable_disk"])
    }

    @Test func aCheckWithoutMeansIsNamedAndDoesNotPass() {
        let machine = ScriptedMachine()
        (machine.syncSeconds, machine.windows) = ([], [WindowNoise(steal: 0)])
        let run = record(.run, .produce, on: machine)
        var remote = row("produce", "produce")
        remote.cost = nil
        run.measure(remote)
        run.add(VerificationResult(afterRestart: false))
        run.end()
        let names = ["writes_synced", "above_disk_floor", "no_other_load", "acknowledged_writes_present"]
        #expect(RunVerdict(run.report).message.hasSuffix("not checked: " + names.joined(separator: ", ")))
        #expect(!run.report.checks.contains { names.contains($0.check) })
    }

    @Test(arguments: RowEvidence.Purpose.allCases)
    func aBadOpenLoopFailsEveryRuleOfALoad(purpose: RowEvidence.Purpose) {
        var bad = row("x", "read", errors: 1)
        (bad.loop, bad.reads) = (.open, ReadCounts())
        bad.reads?.misses = 50
        var latencies = LatencyHistogram()
        latencies.record(500_000_000)
        bad.response = LatencySummary(latencies)
        var evidence = RowEvidence(bad)
        (evidence.purpose, evidence.unconnected, evidence.stallSeconds) = (purpose, 1, 0.5)
        evidence.clients = Check("enough_clients", passed: false, detail: "")
        var pace = RatePoint(bad)
        (pace.misses, pace.latenessP99Seconds) = (["the queue grows"], 0.2)
        evidence.pace = pace
        let run = record(.run)
        run.add(load: evidence)
        let all: Set<String> = [
            "x_outcomes", "x_connections", "x_stall", "x_misses", "rate_reached", "enough_clients", "generator_on_time",
        ]
        #expect(run.failed == (purpose == .faults ? [] : all))
        #expect(run.report.checks.allSatisfy { $0.figures == ["x"] })
        #expect(run.report.checks.contains { $0.check == "x_outcomes" && $0.voidsRun } == (purpose == .steady))
    }

    @Test func theManualExplainsEveryRule() throws {
        let root = URL(fileURLWithPath: #filePath + "/../../..").standardized.path
        let page = try String(contentsOfFile: root + "/Docs/Measure/Honesty.md", encoding: .utf8)
        for rule in CheckTable.rules { #expect(page.contains("| `\(rule.name)` |"), "\(rule.name)") }
    }

    @Test(
        arguments: [
            (.quorum, nil, nil, "quorum-fsync"), (.quorum, "sync", 3, "quorum-fsync"), (.none, "os", nil, "none"),
            (.leader, nil, nil, "leader-only"), (.quorum, " os", nil, "quorum-unsynced"),
            (.quorum, "interval", nil, "quorum-every-second"), (.quorum, nil, 1, "unreplicated-fsync"),
        ] as [(ProducerAcks, String?, Int?, String)])
    func durabilityIsWhatTheLoadAskedFor(acks: ProducerAcks, flush: String?, replicas: Int?, label: String) {
        var plan = SuitePlan(.run, seed: 1, command: [])
        plan.workload = WorkloadPlan(
            workload: .produce, acks: acks, replicas: replicas, settings: flush.map { ["flush": $0] } ?? [:])
        #expect(plan.askedDurability.label(promised: "quorum-fsync", nodes: 3) == label)
        plan.workload = WorkloadPlan(workload: .produce, existingTopic: "theirs")
        #expect(!plan.askedDurability.label(promised: "quorum-fsync", nodes: 3).hasSuffix("fsync"))
    }

    @Test(arguments: [("quorum", "quorum-fsync"), ("", "quorum-fsync"), ("leader", "leader-only")])
    func theTopicLabelsKafkasAcksOne(setting: String, label: String) {
        var (plan, workload) = (SuitePlan(.run, seed: 1, command: []), WorkloadPlan(workload: .produce, acks: .leader))
        (workload.wireProtocol, workload.settings) = (.kafka, setting.isEmpty ? [:] : ["kafka.acks.one": setting])
        plan.workload = workload
        #expect(plan.askedDurability.label(promised: "quorum-fsync", nodes: 3) == label)
    }

    // MARK: measuring again

    @Test func aDisturbedWindowIsReplacedAndTold() throws {
        let machine = ScriptedMachine()
        machine.windows = [WindowNoise(otherLoad: 0.4)]
        let run = record(.run, .keyRead, on: machine)
        let earlier = run.report
        run.measure(row("kv_read", "mixed", rate: 900))
        let reason = try #require(run.disturbance(since: earlier)).text
        try run.measureAgain(since: earlier, because: reason) { run.measure(row("kv_read", "mixed", rate: 800)) }
        #expect(run.disturbance(since: earlier) == nil)
        run.end()
        #expect(run.report.scenarios.map(\.operationsPerSecond) == [800], "the last window counts, not the best")
        #expect(run.report.valid && run.report.verdict(on: "kv_read").windows == 2)
        #expect(ConsoleReport.render(run.report, files: []).contains("measured again: kv_read gave 900/s while 40.0 %"))
    }

    @Test func aWindowWithErrorsStaysAndSoDoesOneWhoseRepetitionFails() throws {
        let machine = ScriptedMachine()
        machine.windows = [WindowNoise(otherLoad: 0.4), WindowNoise(otherLoad: 0.4)]
        let run = record(.main, on: machine)
        var earlier = run.report
        run.measure(row("refused", "get", errors: 1))
        #expect(run.disturbance(since: earlier) == nil)
        earlier = run.report
        run.measure(row("kv_read", "get"))
        #expect(throws: LoadGenError.self) {
            try run.measureAgain(since: earlier, because: "") { () throws(LoadGenError) in throw .interrupted }
        }
        #expect(run.report.scenarios.map(\.scenario) == ["refused", "kv_read"] && run.failed == ["refused_outcomes"])
    }

    @Test(arguments: [(0, true, true), (1, true, false), (0, false, false)] as [(UInt64, Bool, Bool)])
    func aFailoverWithErrorsOrWithoutAVerdictStays(errors: UInt64, isJudged: Bool, isRepeated: Bool) {
        let machine = ScriptedMachine()
        machine.windows = [WindowNoise(steal: 0.2)]
        let run = record(.main, on: machine, durability: "none")
        let earlier = run.report
        run.measure(row("failover", "put", errors: errors))
        run.warn("history_judged", unless: isJudged, detail: "")
        #expect((run.disturbance(since: earlier) != nil) == isRepeated)
    }

    @Test(arguments: [(0, 0), (1, 0), (0, 1)] as [(UInt64, UInt64)])
    func aPointWithFailuresStays(errors: UInt64, unknown: UInt64) {
        let machine = ScriptedMachine()
        machine.windows = [WindowNoise(otherLoad: 0.4)]
        let run = record(.sweep, .keyRead, on: machine)
        run.attach(RateCurve(workload: "kv_read", objective: ""), as: \.curve)
        let earlier = run.report
        var point = RatePoint(row("kv_read", "mixed"))
        point.counts = OperationCounts(ok: 9, error: errors, unknown: unknown)
        run.add(point: point)
        #expect((run.disturbance(since: earlier) == nil) == (errors + unknown > 0))
    }

    @Test func aLoadThatRemovesKeysIsNotRepeated() {
        let steady = WorkloadPlan(workload: .keyWrite, mix: KeyValueMix(update: 100))
        var (expiring, deleting) = (steady, steady)
        (expiring.expirySeconds, deleting.mix.delete) = (5, 10)
        var plan = SuitePlan(.run, seed: 1, command: [])
        for (load, repeats) in [(steady, true), (expiring, false), (deleting, false)] {
            plan.workload = load
            #expect(plan.mayRepeatWindows == repeats)
        }
    }

    @Test func aShortRunStaysShort() {
        var plan = SuitePlan(.main, seed: 1, command: [])
        for (window, timeout) in [(2.0, 0.0), (3, 9), (8, 24)] {
            plan.writeSeconds = window
            #expect(plan.quietTimeoutSeconds == timeout)
        }
        #expect(RepeatBudget(quietTimeoutSeconds: 0).waitSeconds(windowSeconds: 3, repeats: 0, leads: true) == nil)
        #expect(RepeatBudget(quietTimeoutSeconds: 2).waitSeconds(windowSeconds: 5, repeats: 0, leads: true) == 1)
    }

    @Test func aStalledDiskHitsOnlyLoadsThatWaitForIt() {
        let machine = ScriptedMachine()
        machine.windows = [WindowNoise(diskStall: 0.3), WindowNoise(diskStall: 0.3)]
        let run = record(.main, on: machine, durability: "none")
        run.measure(row("kv_write", "put"))
        run.measure(row("kv_read", "get"))
        run.end()
        #expect(run.report.figureVerdicts.map(\.status) == [.disturbed, .valid])
    }

    @Test func repeatsHaveABound() {
        var budget = RepeatBudget(quietTimeoutSeconds: 60)
        #expect(budget.waitSeconds(windowSeconds: 9, repeats: 1, leads: true) == RepeatBudget.waitSecondsMax)
        for (seconds, repeats) in [(9.0, 2), (61, 0), (1, 0)] {
            #expect(budget.waitSeconds(windowSeconds: seconds, repeats: repeats, leads: true) == nil)
        }
        budget.spend(seconds: 18, wasQuiet: true)
        #expect(budget.waitSeconds(windowSeconds: 3, repeats: 0, leads: false) == nil, "the rest is for the headline")
        budget.spend(seconds: 4, wasQuiet: false)
        #expect(budget.waitSeconds(windowSeconds: 9, repeats: 0, leads: true) == 0)
        budget.spend(seconds: 30, wasQuiet: true)
        #expect(budget.waitSeconds(windowSeconds: 9, repeats: 0, leads: true) == nil)
    }
}
