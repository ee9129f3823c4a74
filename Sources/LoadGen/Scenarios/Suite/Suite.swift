// Runs a suite's steps in order on the main thread, the only thread that starts and stops processes. Even after a
// failure, the results so far become a report and the child processes are stopped.
import Base
import Foundation
import Glibc
import LabCluster
package import LabKit
package import LoadCore
import Memory
import UserInput

/// Runs a plan against a target and fills a report.
package final class Suite {
    package let plan: SuitePlan
    package var report: RunReport {
        didSet {
            if report.measurements > oldValue.measurements { hasMeasured() }
        }
    }
    /// Saves partial results during the run; nil if no results are written.
    private var partial: PartialRun?
    private var noise: NoiseLog
    package let progress: LoadCore.Progress
    let target: Target
    let scenarios: [Scenario]
    var costs: CostMeter
    /// Runs from the beginning of a load that writes until its row is added.
    var stages: StageMeter?
    package let codec: KeyValueCodec
    var ledgers: [KeyValueLedger] = []
    var ingest: (plan: IngestPlan, ledgers: [IngestLedger])?
    /// Written and read during the faults; judged at the end of the verification.
    var recordLog: RecordLogWorkload?
    /// Judged at the end of the verification too.
    var transactions: (any TransactionalWorkload)?
    /// Nil unless the cluster is external.
    private(set) var footprint: Footprint?
    /// What the run must remove from a system that is not Strata.
    var foreignData: ForeignData?
    /// Runs from the preparation of a workload with `--page-cache cold` until its end.
    var eviction: PageEviction?
    /// Runs from the beginning of a workload with `--profile` until its row is added.
    var profiler: Profiler?
    /// Counts elections until faults begin.
    private var elections: ElectionWatch?
    private let startedAt: UInt64
    package let started: WallTime

    /// Reading back may take this long before it counts as failed.
    private static let verifySeconds = 120.0
    static let latenessSecondsMax = 0.005
    /// A time without any answer is a warning if it is longer than this share of the window, and than this.
    private static let stallShareMax: Double = 0.1
    private static let stallSecondsMin: Double = 0.2
    /// More misses than this share of the reads are a warning.
    private static let missedShareMax: Double = 0.1
    /// Time limit of the linearizability check.
    private static let judgeSeconds = 30.0

    package init(
        _ plan: SuitePlan, target: Target, report: RunReport, started: WallTime, partial: PartialRun? = nil
    ) {
        self.partial = partial
        self.plan = plan
        self.target = target
        scenarios = plan.scenarios(on: target)
        costs = CostMeter { target.counters(processes: plan.serverProcesses) }
        noise = NoiseLog(processes: plan.serverProcesses)
        self.report = report
        self.started = started
        startedAt = MonotonicClock.now()
        codec = KeyValueCodec(
            seed: plan.dataSet?.seed ?? Suite.keySeed(plan.seed, started: started, process: getpid()),
            sizes: plan.valueSizes,
            keyBytes: plan.workload?.keyBytes ?? KeyValueCodec.keySizes.lowerBound)
        let machine = report.environment
        let place = target.cluster == nil ? "running cluster" : "embedded \(NumberText.counted(plan.nodes, "node"))"
        progress = Progress(
            header: "\(ProgramName.loadGen) · \(plan.kind.rawValue) · \(place) · \(machine.build) "
                + "\(machine.shortCommit)"
                + "\(machine.dirty ? "-dirty" : "") · seed \(plan.seed)",
            scenarios: scenarios.reduce(0) { $0 + $1.steps }, style: plan.progress,
            expectedSeconds: plan.expectedSeconds(isEmbedded: target.cluster != nil))
    }

    /// The seed of a run's keys and topics. It includes time and process id, so a repeated seed does not reuse old keys
    /// in an external cluster. Each part is hashed in turn, so generators with adjacent seeds don't collide.
    static func keySeed(_ seed: UInt64, started: WallTime, process: pid_t) -> UInt64 {
        let run = SeededRandom.mix(SeededRandom.mix(seed) ^ UInt64(bitPattern: started.milliseconds))
        return SeededRandom.mix(run ^ UInt64(truncatingIfNeeded: process))
    }

    /// Runs everything. Never throws: failures end up in the report.
    package func run() -> RunReport {
        let disk = target.cluster.flatMap { DiskWatch(folder: $0.folder) }
        do throws(LoadGenError) {
            try measure()
        } catch .interrupted {
            report.state = .aborted
        } catch {
            report.state = .failed
            report.failure = error.description
        }
        closeWatch()
        eviction?.stop()
        profiler = nil
        _ = stages.take()?.finish(clientSeconds: nil)
        let probed = disk?.stop()
        if let probed { report.checks.append(probed.check) }
        report.checks += noise.checks(knowsServers: target.cluster != nil || !plan.serverProcesses.isEmpty)
        // Save now, because stopping the servers takes a while.
        partial?.save(report, seconds: MonotonicClock.seconds(from: startedAt, to: MonotonicClock.now()))
        removeFootprint()
        var series = course(progress.stop())
        series.disk = probed?.points
        report.series = series
        if plan.expectsSteadyLoad,
            let check = series.steadyRate(of: report.scenarios, after: plan.warmupSeconds)
        {
            report.checks.append(check)
        }
        target.cluster?.close(keepLogs: report.state == .failed || report.dataCheckFailed)
        report.checks.insert(
            Check(
                "release_build", passed: !RunEnvironment.isDebugBuild,
                detail: "LoadGen was built for \(report.environment.build)"), at: 0)
        report.seconds = MonotonicClock.seconds(from: startedAt, to: MonotonicClock.now())
        return report
    }

    private func removeFootprint() {
        do throws(LoadGenError) {
            try foreignData?.remove(from: target, codec: codec)
        } catch {
            progress.say("remove the keys that begin, or the topics that end, with \(codec.tagText) by hand: \(error)")
        }
        guard let footprint else { return }
        progress.say("removing the topics and keys of this run (\(footprint.tag))")
        do throws(LoadGenError) {
            // Only a run that reached its end knows every key that it wrote.
            try footprint.remove(only: report.verification == nil ? nil : ledgers.flatMap(\.touched))
        } catch {
            progress.say("they are not all gone, the next run goes on with that: \(error)")
        }
    }

    private func hasMeasured() {
        let name = report.curve?.points.last.map { "\(NumberText.rate($0.offeredPerSecond))/s" }
        let servers = target.cluster?.nodes.compactMap(\.process?.pid) ?? plan.serverProcesses
        noise.mark(name ?? report.scenarios.last?.scenario ?? "", processes: servers)
        partial?.save(report, seconds: MonotonicClock.seconds(from: startedAt, to: MonotonicClock.now()))
    }

    private func measure() throws(LoadGenError) {
        if let cluster = target.running {
            progress.recorder.identify(report.identity)
            progress.say(
                "the members are \(cluster.grpcEndpoints.joined(separator: ", ")). This run writes "
                    + "topics that end with -\(codec.tagText) and keys that begin with \(codec.tagText), as fast as "
                    + "the cluster takes them, and removes them at its end")
            if cluster.respEndpoints.isEmpty {
                progress.say("no member tells a RESP address, so keys go over gRPC, which is slower")
            }
            footprint = try Footprint(in: cluster, tag: codec.tagText) { progress.say($0) }
        }
        if target.foreign != nil, plan.workload != nil {
            progress.say(
                "this run writes keys that begin with \(codec.tagText) or topics that end with it, and removes them")
        }
        for scenario in scenarios {
            // Load alone must cause no election; faults and restarts do.
            if [.failover, .verify].contains(scenario) { closeWatch() }
            try run(scenario)
            // An interrupted scenario may have returned, to keep its row.
            try Interruption.check()
        }
    }

    func start(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        progress.begin("start", "\(plan.nodes) server processes", seconds: 2, live: nil)
        try cluster.startAll()
        if let security = cluster.security { ClusterAccess.current = try security.admitClients(to: cluster) }
        let leader = try cluster.waitForLeader()
        watchNodes()
        if plan.expectsSteadyLoad { elections = ElectionWatch(cluster.nodes.map(\.probe)) }
        let facts = ServerFacts.ask(cluster.nodes[leader].probe)
        if facts.backend == "posix", plan.serverArguments.contains(["--io", "uring"]) {
            progress.say(
                "warning: io_uring is not available, so this run measures posix; `\(ProgramName.server) doctor` "
                    + "says why")
        }
        report.identity.backend = facts.backend
        report.identity.allocator = facts.allocator
        report.identity.durability = facts.durability
        report.identity.engine = facts.engine
        report.identity.transport = facts.transport
        report.identity.fault = facts.fault
        progress.recorder.identify(report.identity)
        report.nameRun(started: started)
    }

    /// Stops the election watch and checks that load alone caused no election.
    private func closeWatch() {
        guard let watch = elections else { return }
        elections = nil
        let (groups, elections) = watch.stop()
        report.checks.append(
            Check(
                "no_needless_election", passed: elections == 0,
                detail: "\(elections) elections in \(groups) groups without a fault", voidsRun: false))
    }

    func watchNodes() {
        progress.watch(target.cluster?.nodes.compactMap { node in node.process.map { (node.name, $0.pid) } } ?? [])
    }

    func skipList() throws(LoadGenError) {
        let live = LiveCounters()
        let isAlone = plan.workload?.workload == .skiplist
        let seconds = isAlone ? plan.writeSeconds : RunEnvironment.isDebugBuild ? 0.1 : 1
        progress.begin(
            "skiplist", isAlone ? "at random, in process" : "at random and in key order, in process",
            seconds: SkipListScenario.expectedSeconds(seconds, isHeadlineOnly: isAlone), live: live)
        if isAlone {
            let setting = report.serverSettings?.first { $0.name == "allocator" }
            report.identity.allocator = setting?.value ?? AllocatorKind.arena.rawValue
            report.nameRun(started: started)
        }
        // The servers have said which allocator they use, unless they run elsewhere and can't be asked.
        let allocator = AllocatorKind(rawValue: report.identity.allocator) ?? .arena
        // Added together: the noise of the machine is judged per addition, and one list may take only milliseconds.
        report.scenarios += try SkipListScenario.run(
            allocator: allocator.rawValue, seconds: seconds, isHeadlineOnly: isAlone, seed: plan.seed, live: live)
    }

    func ingestRecords() throws(LoadGenError) {
        let live = LiveCounters()
        let plan = IngestPlan(
            endpoints: target.grpcEndpoints, topic: "ingest-\(codec.tagText)",
            partitions: UInt32(self.plan.partitions),
            warmupSeconds: self.plan.warmupSeconds, windowSeconds: self.plan.ingestSeconds, seed: codec.seed,
            timestamp: started.milliseconds)
        var load = try TopicLoad(plan)
        progress.begin(
            "ingest", "100 B records, batches of 1000, acks=quorum",
            seconds: plan.warmupSeconds + plan.windowSeconds,
            live: live)
        beginWrites(of: "records", live, warmupSeconds: plan.warmupSeconds)
        let result = try load.run(onInterruption: .endWindow, live: live)
        ingest = (plan, load.ledgers)
        add(load.row(result.all, scenario: "ingest"), result, writeSeconds: result.writeSeconds())
    }

    private func keyValuePlan(_ route: Route, _ name: String, _ seconds: Double) -> KeyValuePlan {
        KeyValuePlan(
            route: route, target: route.language == .swiftClient ? "the leader, by the Swift client" : name,
            clients: plan.clients, threads: KeyValuePlan.threads(on: report.environment),
            warmupSeconds: plan.warmupSeconds,
            windowSeconds: seconds, seed: codec.seed)
    }

    /// The leader of the key-value group, or every endpoint when nobody can tell.
    func leaderPlan(_ seconds: Double, by wire: WireProtocol? = nil) throws(LoadGenError) -> KeyValuePlan {
        guard let leader = try target.leaderRoute(wire) else {
            return keyValuePlan(try target.keyRoute(wire), "all nodes", seconds)
        }
        return keyValuePlan(leader, "the leader", seconds)
    }

    func writeKeys() throws(LoadGenError) {
        try footprint?.cover { $0.written = KeyValueScenario.keys }
        let live = LiveCounters()
        progress.begin(
            "kv_write", "\(NumberText.counted(plan.clients, "client")), closed loop",
            seconds: plan.warmupSeconds + plan.writeSeconds,
            live: live)
        let writes = try leaderPlan(plan.writeSeconds)
        beginWrites(of: "keys", live, warmupSeconds: plan.warmupSeconds)
        let written = try KeyValueScenario.write(writes, codec: codec, live: live)
        ledgers += written.ledgers
        add(written.result, written.loop, writeSeconds: written.loop.writeSeconds())
        if let check = report.scenarios.last?.cost?.syncCheck(durability: report.identity.durability) {
            report.checks.append(check)
        }
        guard let floor = report.floor, let p50 = written.result.service?.value(at: 0.5) else { return }
        report.checks.append(
            Check(
                "above_disk_floor", passed: p50 >= floor.minimumSeconds,
                detail: "kv_write p50 \(NumberText.milliseconds(p50)) ms, fastest fdatasync "
                    + "\(NumberText.milliseconds(floor.minimumSeconds)) ms: below it nothing was made durable"))
    }

    func readFromFollowers() throws(LoadGenError) {
        guard let leader = try target.leaderRoute(nil) else { return }
        let followers = target.respEndpoints.filter { !leader.endpoints.contains($0) }
        guard !followers.isEmpty else { return }
        try readKeys("kv_read_follower", keyValuePlan(Route(.resp, followers), "the followers", plan.readSeconds))
    }

    func readKeys(_ scenario: String, _ reads: KeyValuePlan) throws(LoadGenError) {
        let live = LiveCounters()
        progress.begin(
            scenario, "\(NumberText.counted(plan.clients, "client")), linearizable",
            seconds: reads.warmupSeconds + reads.windowSeconds,
            live: live)
        costs.begin(live)
        let read = try KeyValueScenario.read(reads, scenario: scenario, codec: codec, ledgers: ledgers, live: live)
        add(read.result, read.loop)
        checkValues(scenario, read.findings)
    }

    /// Adds a check that every read of a scenario returned a correct value.
    func checkValues(_ scenario: String, _ findings: [ReadFindings]) {
        let wrong = findings.reduce(0) { $0 + $1.lost + $1.corrupt }
        let example = findings.lazy.compactMap(\.examples.first).first
        report.checks.append(
            Check(
                "\(scenario)_values", passed: wrong == 0,
                detail: example ?? "every value read was the newest acknowledged one", isAboutData: true))
    }

    /// - Parameter seconds: the workload's maximum duration.
    func recordLogWorkload(seconds: Double) -> RecordLogWorkload {
        RecordLogWorkload(
            topic: "record-log-\(codec.tagText)", seed: plan.seed, seconds: seconds,
            deleteRetentionMilliseconds: plan.recordLogDeleteRetentionMilliseconds)
    }

    /// Checks that the history is linearizable and adds the verdict to the report.
    package func judge(_ history: [KeyOperation]) {
        var checker = LinearizabilityChecker()
        checker.secondsMax = Suite.judgeSeconds
        let size = "\(NumberText.grouped(UInt64(history.count))) operations on contended keys"
        let verdict = checker.check(history)
        switch verdict {
        case .linearizable: progress.say("linearizable: yes (\(size))")
        case .violated(let key, _):
            progress.say("linearizable: NO, see \(key) (\(size))")
            for position in checker.witness(of: key, in: history) {
                let operation = history[position]
                let end = operation.end.map(String.init) ?? "unknown"
                progress.say("  \(operation.action) from \(operation.start) to \(end)")
            }
        case .unknown(let key): progress.say("linearizable: unknown, \(key) takes too long to judge (\(size))")
        }
        if case .unknown = verdict {
            report.checks.append(Check("history_judged", passed: false, detail: size, voidsRun: false))
        } else {
            let passed = verdict == .linearizable && !history.isEmpty
            report.checks.append(Check("history_linearizable", passed: passed, detail: size, isAboutData: true))
        }
    }

    /// Kills and starts all nodes of the embedded cluster, so that what is read back comes from their disks.
    func restartNodes() throws(LoadGenError) {
        guard let cluster = target.cluster else { return }
        progress.say("verify: killing and restarting all \(plan.nodes) nodes, then reading back")
        cluster.killTogether(Array(cluster.nodes.indices))
        try cluster.startAll()
        _ = try cluster.waitForLeader()
        watchNodes()
    }

    func verify() throws(LoadGenError) {
        let live = LiveCounters()
        progress.begin("verify", "reading back the tracked writes", seconds: 5, live: live)
        if let unverifiedRowsNote { progress.say("verify: \(unverifiedRowsNote)") }
        var result = VerificationResult(afterRestart: target.cluster != nil)
        try restartNodes()
        let begun = MonotonicClock.now()
        let keys = ledgers.filter { !$0.touched.isEmpty }
        if !keys.isEmpty {
            let reads = keyValuePlan(try target.keyRoute(), "all nodes", 0)
            let findings = try KeyValueScenario.verify(
                reads, codec: codec, ledgers: keys, seconds: Suite.verifySeconds, live: live)
            for finding in findings {
                result.keysChecked += finding.checked
                result.keysLost += finding.lost
                result.keysCorrupt += finding.corrupt
                result.unknownFound += finding.unknownApplied
                for example in finding.examples { result.note(example) }
            }
        }
        if let ingest, ingest.plan.isCompacted {
            let check = try IngestVerification.runCompacted(
                ingest.plan, ledgers: ingest.ledgers, live: live, into: &result)
            progress.say("verify: \(check.detail)")
            report.checks.append(check)
        } else if let ingest {
            try IngestVerification.run(ingest.plan, ledgers: ingest.ledgers, live: live, into: &result)
        }
        if let recordLog {
            let endpoints = target.grpcEndpoints
            judge(try Blocking.run { try await recordLog.verdict(endpoints: endpoints) })
        }
        if let transactions { try verify(transactions, live: live, into: &result) }
        result.seconds = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        report.verification = result
        checkVerification(result)
    }

    /// Prints the log checker's verdict and adds it to the report.
    package func judge(_ log: LogVerdict) {
        progress.say(log.line)
        for example in log.examples { progress.say("  \(example)") }
        report.checks.append(log.check)
    }

    func checkVerification(_ result: VerificationResult) {
        report.checks.append(
            Check(
                "acknowledged_writes_present", passed: result.lost == 0 && result.corrupt == 0,
                detail: "\(result.lost) lost, \(result.corrupt) corrupt of "
                    + "\(result.keysChecked) keys and \(result.recordsChecked) records"
                    + (unverifiedRowsNote.map { "; \($0)" } ?? ""), isAboutData: true))
        report.checks.append(
            Check(
                "no_duplicate_records", passed: result.recordsDuplicated == 0,
                detail: "\(result.recordsDuplicated) records appear twice"))
    }

    /// Adds a finished row with its cost, and checks whether its outcomes allow a valid run.
    /// - Parameter writeSeconds: the mean time of one write for its client, if that is known.
    package func add(_ result: ScenarioResult, firstError: String?, writeSeconds: Double? = nil) {
        var result = result
        result.generatorSecondsPerOperation = costs.generatorSecondsPerOperation
        result.cost = costs.lap()
        result.stages = stages.take()?.finish(clientSeconds: writeSeconds)
        report.scenarios.append(result)
        checkOutcomes(result, firstError)
        if let check = result.stages?.check(scenario: result.scenario) { report.checks.append(check) }
        finishProfile()
        guard let reads = result.reads, reads.missedShare > Self.missedShareMax else { return }
        report.checks.append(Check("\(result.scenario)_misses", passed: false, detail: reads.text, voidsRun: false))
    }

    /// The same for the row of a loop, with the checks of its connections and its longest stall.
    func add(_ result: ScenarioResult, _ loop: LoopResult?, writeSeconds: Double? = nil) {
        add(result, firstError: loop?.firstError, writeSeconds: writeSeconds)
        guard let loop else { return }
        checkConnections(result.scenario, loop)
        if let check = result.offeredPerSecond.flatMap(loop.clientCheck) { report.checks.append(check) }
        // At a low rate, long gaps between arrivals are no stall.
        let (stall, tally) = (loop.all.stallSeconds, loop.all)
        guard stall > max(Self.stallShareMax * tally.windowSeconds, Self.stallSecondsMin),
            stall < 2 * Double(tally.latencies.maximum) / 1e9
        else { return }
        let detail = "\(result.scenario) got no answer for \(NumberText.milliseconds(stall)) ms"
        report.checks.append(Check("\(result.scenario)_stall", passed: false, detail: detail, voidsRun: false))
    }

    func checkConnections(_ scenario: String, _ loop: LoopResult) {
        guard loop.unconnected > 0 else { return }
        let detail =
            "\(NumberText.counted(loop.unconnected, "connection")) never opened"
            + (loop.firstError.map { ": \($0)" } ?? "")
        report.checks.append(Check("\(scenario)_connections", passed: false, detail: detail))
    }

    /// Without a fault every operation has to succeed.
    func checkOutcomes(_ result: ScenarioResult, _ firstError: String?) {
        let failed = result.counts.error + result.counts.unknown
        report.checks.append(
            Check(
                "\(result.scenario)_outcomes", passed: failed == 0 && result.counts.ok > 0,
                detail: "\(result.counts.ok) ok, \(result.counts.error) not done, \(result.counts.unknown) unknown"
                    + (firstError.map { "; first: \($0)" } ?? "")))
    }
}
