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

/// Runs a plan against a target. Its scenarios keep their state in `record`, `meter` and `written`.
package final class Suite {
    let plan: SuitePlan
    let target: Target
    let scenarios: [Scenario]
    let codec: KeyValueCodec
    let started: WallTime
    package let progress: LoadCore.Progress
    let record: RunRecord
    let meter: RowMeter
    let written: WrittenData
    let noise: LocalNoiseMeter
    var repeatBudget: RepeatBudget
    /// One for each load beside the plan's workload. They have their own plans, keys and topics, and share all else.
    private(set) var besides: [Suite] = []
    /// The servers' own label of their durability.
    private(set) var promisedDurability: String = ServerFacts.unknown
    /// Nil for a generator that is alone.
    var team: Team?
    var workers: Workers?
    /// Counts elections until faults begin.
    private var electionWatch: ElectionWatch?
    private var elections: (groups: Int, count: UInt64)?
    /// Nil once the run writes no more.
    private var spaceWatch: SpaceWatch?

    var report: RunReport { record.report }

    package init(
        _ plan: SuitePlan, target: Target, report: RunReport, started: WallTime, partial: PartialRun? = nil
    ) {
        self.plan = plan
        self.target = target
        repeatBudget = RepeatBudget(quietTimeoutSeconds: plan.quietTimeoutSeconds)
        scenarios = plan.scenarios(on: target)
        self.started = started
        codec = Self.codec(for: plan, started: started)
        let machine = report.environment
        let place = target.cluster == nil ? "running cluster" : "embedded \(NumberText.counted(plan.nodes, "node"))"
        progress = Progress(
            header: "\(ProgramName.loadGen) · \(plan.kind.rawValue) · \(place) · \(machine.build) "
                + "\(machine.shortCommit)"
                + "\(machine.dirty ? "-dirty" : "") · seed \(plan.seed)",
            scenarios: scenarios.reduce(0) { $0 + $1.steps }, style: plan.progress,
            expectedSeconds: plan.expectedSeconds(isEmbedded: target.cluster != nil))
        let servers: () -> [Int32] = { target.cluster?.processes.map(\.pid) ?? plan.serverProcesses }
        noise = LocalNoiseMeter(
            folder: target.cluster?.folder, knowsServers: target.cluster != nil || !plan.serverProcesses.isEmpty,
            servers: servers)
        record = RunRecord(report, of: plan, on: noise, progress: progress, partial: partial, servers: servers)
        meter = RowMeter(target, record: record)
        written = WrittenData(on: target, codec: codec, record: record)
        besides = plan.besides.map { Suite($0, beside: self) }
    }

    private init(_ plan: SuitePlan, beside first: Suite) {
        (self.plan, target, scenarios, started) = (plan, first.target, [], first.started)
        (progress, record, meter, noise) = (first.progress, first.record, first.meter, first.noise)
        (repeatBudget, codec) = (first.repeatBudget, Self.codec(for: plan, started: first.started))
        written = WrittenData(on: target, codec: codec, record: record)
    }

    private static func codec(for plan: SuitePlan, started: WallTime) -> KeyValueCodec {
        KeyValueCodec(
            seed: plan.dataSet?.seed ?? keySeed(plan.seed, started: started, process: getpid()), sizes: plan.valueSizes,
            keyBytes: plan.workload?.keyBytes ?? KeyValueCodec.keySizes.lowerBound, payload: plan.workload?.payload)
    }

    /// The seed of a run's keys and topics. It includes time and process id, so a repeated seed does not reuse old keys
    /// in an external cluster. Each part is hashed in turn, so generators with adjacent seeds don't collide.
    static func keySeed(_ seed: UInt64, started: WallTime, process: pid_t) -> UInt64 {
        let run = SeededRandom.mix(SeededRandom.mix(seed) ^ UInt64(bitPattern: started.milliseconds))
        return SeededRandom.mix(run ^ UInt64(truncatingIfNeeded: process))
    }

    /// Runs everything. Never throws: failures end up in the report.
    package func run() -> RunReport {
        do throws(LoadGenError) {
            try measure()
        } catch {
            record.fail(error)
            team?.endLoads()
        }
        if let shortage = closeSpaceWatch() { record.fail(shortage) }
        closeWatch()
        meter.stop()
        let probed = noise.stop()
        var series = progress.stop()
        series.disk = probed?.points
        record.endLoad(series: series, elections: elections, diskText: probed?.text)
        leaveTeam()
        record.checkThresholds()
        for suite in [self] + besides { suite.written.remove() }
        target.cluster?.close(keepLogs: report.state == .failed || report.dataCheckFailed)
        return record.finish()
    }

    /// Shows that a step begins, and returns the counters for its load.
    func begin(_ name: String, _ note: String, seconds: Double, loop: ScenarioResult.Loop? = nil) -> LiveCounters {
        let live = LiveCounters()
        progress.begin(name, note, seconds: seconds, live: live, loop: loop)
        return live
    }

    /// Plans a load on a new topic, whose name ends with the run's tag.
    func topicPlan(_ name: String, partitions: Int, warmupSeconds: Double, seconds: Double) -> IngestPlan {
        IngestPlan(
            endpoints: target.topicEndpoints, topic: "\(name)-\(codec.tagText)", partitions: UInt32(partitions),
            warmupSeconds: warmupSeconds, windowSeconds: seconds, seed: codec.seed, timestamp: started.milliseconds)
    }

    private func measure() throws(LoadGenError) {
        if target.cluster == nil { label(promised: report.identity.durability) }
        let tags = ([self] + besides).map(\.codec.tagText).joined(separator: " or ")
        if let cluster = target.running {
            progress.say(
                "the members are \(cluster.grpcEndpoints.joined(separator: ", ")). This run writes "
                    + "topics that end with -\(tags) and keys that begin with \(tags), and removes them at its end")
            if cluster.respEndpoints.isEmpty {
                progress.say("no member advertises a RESP address, so keys go over gRPC, which is slower")
            }
            for suite in [self] + besides { try suite.written.register(in: cluster) }
        }
        if target.foreign != nil, let workload = plan.workload, workload.requests == nil {
            progress.say("this run writes keys that begin with \(tags) or topics that end with it, and removes them")
        }
        if plan.workload?.requests?.isRead != true {
            spaceWatch = try SpaceWatch(
                try target.spaceGauges(), generators: plan.workload?.teamSize ?? 1,
                writeLimit: plan.writeLimit, say: progress.say)
        }
        for scenario in scenarios {
            if scenario == .verify, let shortage = closeSpaceWatch() { throw shortage }
            // Load alone must cause no election; faults and restarts do.
            if [.failover, .verify].contains(scenario) { closeWatch() }
            // The broker's last row leaves unsynced records in the page cache. The kernel would otherwise write them
            // during the rows of keys.
            if scenario == .keyWrites, target.cluster != nil {
                progress.recorder.begin("", nil)
                finishWriteback(seconds: plan.quietTimeoutSeconds)
            }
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
        if plan.expectsNoElection { electionWatch = ElectionWatch(cluster.nodes.map(\.probe)) }
        let facts = ServerFacts.ask(cluster.nodes[leader].probe)
        if facts.backend == "posix", plan.serverArguments.contains(["--io", "uring"]) {
            progress.say(
                "warning: io_uring is not available, so this run measures posix; `\(ProgramName.server) doctor` "
                    + "says why")
        }
        record.identify(started: started) {
            ($0.backend, $0.allocator) = (facts.backend, facts.allocator)
            ($0.engine, $0.transport, $0.fault) = (facts.engine, facts.transport, facts.fault)
        }
        label(promised: facts.durability)
    }

    /// The durability of this plan's writes.
    func durability(promised: String) -> String {
        var asked = plan.askedDurability
        if target.foreign != nil { asked.isKafkaToStrata = false }
        return asked.label(promised: promised, nodes: report.nodes)
    }

    private func label(promised: String) {
        promisedDurability = promised
        let durability = durability(promised: promised)
        record.identify(started: started) { $0.durability = durability }
        progress.recorder.identify(
            report.identity, generator: plan.workload?.teamSize ?? 1 > 1 ? codec.tagText : nil,
            showsOthers: plan.workload?.meeting == nil)
    }

    private func closeWatch() {
        if let (groups, count) = electionWatch.take()?.stop() { elections = (groups, count) }
    }

    /// Returns the run's failure, if the watch has ended the run.
    private func closeSpaceWatch() -> LoadGenError? {
        guard let watch = spaceWatch.take() else { return nil }
        if watch.hasDelayedLoad {
            record.warn(
                "enough_space",
                detail: "the servers have so little free space that the load had to wait for their "
                    + "reports of it, so the figures may be too low")
        }
        return watch.stop().map(LoadGenError.cluster)
    }

    func watchNodes() { progress.watch(target.cluster?.processes ?? []) }

    func skipList() throws(LoadGenError) {
        let isAlone = plan.workload?.workload == .skiplist
        let seconds = isAlone ? plan.writeSeconds : RunEnvironment.isDebugBuild ? 0.1 : 1
        if isAlone {
            let setting = report.serverSettings?.first { $0.name == "allocator" }
            record.identify(started: started) { $0.allocator = setting?.value ?? AllocatorKind.arena.rawValue }
        }
        // The servers have said which allocator they use, unless they run elsewhere and can't be asked.
        let allocator = AllocatorKind(rawValue: report.identity.allocator) ?? .arena
        try measureUndisturbed { () throws(LoadGenError) in
            let live = begin(
                "skiplist", isAlone ? "at random, in process" : "at random and in key order, in process",
                seconds: SkipListScenario.expectedSeconds(seconds, isHeadlineOnly: isAlone))
            // All lists share one window of noise, because one list may take only milliseconds.
            record.beginWindow()
            record.add(
                rows: try SkipListScenario.run(
                    allocator: allocator.rawValue, seconds: seconds, isHeadlineOnly: isAlone, seed: plan.seed,
                    live: live))
        }
    }

    func ingestRecords() throws(LoadGenError) {
        let plan = topicPlan(
            "ingest", partitions: plan.partitions, warmupSeconds: plan.warmupSeconds, seconds: plan.ingestSeconds)
        try written.cover(topicsOf: plan)
        var load = try TopicLoad(plan)
        try measureUndisturbed { () throws(LoadGenError) in
            let live = begin(
                "ingest", "100 B records, batches of 1000, acks=quorum",
                seconds: plan.warmupSeconds + plan.windowSeconds)
            meter.begin(live, writing: .records, warmupSeconds: plan.warmupSeconds)
            let result = try load.run(onInterruption: .endWindow, live: live)
            meter.add(load.row(result.all, scenario: "ingest"), result, writeSeconds: result.writeSeconds())
        }
        written.add(load)
    }

    func keyValuePlan(_ route: Route, _ name: String, _ seconds: Double) -> KeyValuePlan {
        KeyValuePlan(
            route: route, target: route.language == .swiftClient ? "the leader, by the Swift client" : name,
            clients: plan.clients, threads: KeyValuePlan.threads(on: report.environment),
            warmupSeconds: plan.warmupSeconds,
            windowSeconds: seconds, seed: codec.seed)
    }

    /// Plans a load on the leader of the key-value group, or on every endpoint if the leader is unknown.
    func leaderPlan(_ seconds: Double, by wire: WireProtocol? = nil) throws(LoadGenError) -> KeyValuePlan {
        guard let leader = try target.leaderRoute(wire, expectsFaults: record.expectsFaults) else {
            return keyValuePlan(try target.keyRoute(wire), "all nodes", seconds)
        }
        return keyValuePlan(leader, "the leader", seconds)
    }

    func writeKeys() throws(LoadGenError) {
        try written.cover { $0.written = KeyValueScenario.keys }
        var writers: [KeyValueWriter] = []
        try measureUndisturbed { () throws(LoadGenError) in
            let writes = try leaderPlan(plan.writeSeconds)
            let live = begin(
                "kv_write", "\(NumberText.counted(plan.clients, "client")), closed loop",
                seconds: plan.warmupSeconds + plan.writeSeconds)
            meter.begin(live, writing: .keys, warmupSeconds: plan.warmupSeconds)
            let done = try KeyValueScenario.write(writes, codec: codec, continuing: writers, live: live)
            writers = done.writers
            meter.add(done.result, done.loop, writeSeconds: done.loop.writeSeconds())
        }
        written.add(writers.map(\.ledger))
    }

    func readFromFollowers() throws(LoadGenError) {
        guard let leader = try target.leaderRoute(nil) else { return }
        let leading = leader.firstEndpoints.map { leader.endpoints[$0] }
        let followers = target.respEndpoints.filter { !leading.contains($0) }
        guard !followers.isEmpty else { return }
        try readKeys("kv_read_follower", keyValuePlan(Route(.resp, followers), "the followers", plan.readSeconds))
    }

    func readKeys(_ scenario: String, _ reads: KeyValuePlan) throws(LoadGenError) {
        try measureUndisturbed { () throws(LoadGenError) in
            let live = begin(
                scenario, "\(NumberText.counted(plan.clients, "client")), linearizable",
                seconds: reads.warmupSeconds + reads.windowSeconds)
            meter.begin(live, warmupSeconds: reads.warmupSeconds)
            let read = try KeyValueScenario.read(
                reads, scenario: scenario, codec: codec, ledgers: written.keys, live: live)
            meter.add(read.result, read.loop)
            record.checkValues(scenario, read.findings)
        }
    }

    /// - Parameter seconds: the workload's maximum duration.
    func recordLogWorkload(seconds: Double, tag: String? = nil) -> RecordLogWorkload {
        RecordLogWorkload(
            topic: "record-log-\(tag ?? codec.tagText)", seed: plan.seed, seconds: seconds,
            deleteRetentionMilliseconds: plan.recordLogDeleteRetentionMilliseconds)
    }

    /// Kills and starts all nodes of the embedded cluster, so that what is read back comes from their disks. Other
    /// generators would still be using them.
    func restartNodes() throws(LoadGenError) {
        guard let cluster = target.cluster, team == nil else { return }
        closeWatch()
        progress.say("verify: killing and restarting all \(plan.nodes) nodes, then reading back")
        cluster.killTogether(Array(cluster.nodes.indices))
        try cluster.startAll()
        _ = try cluster.waitForLeader()
        watchNodes()
    }

    func verify() throws(LoadGenError) {
        let live = begin("verify", "reading back the tracked writes", seconds: 5)
        if let unverifiedRowsNote { progress.say("verify: \(unverifiedRowsNote)") }
        try restartNodes()
        var results: [VerificationResult] = []
        for suite in [self] + besides {
            results.append(try suite.written.readBack(live: live) { suite.keyValuePlan($0, "all nodes", 0) })
        }
        if let total = RunMerge.verification(results) { record.add(total, note: unverifiedRowsNote) }
    }
}
