// Measures many partitions on a few nodes: their idle cost, the time to elect new leaders after one node is killed, and
// the time to accept records after all nodes restart. Runs on the main thread, which starts and stops the nodes.
import Base
import LabCluster
import LabKit
import LoadCore
import StrataClient

struct ManyPartitionsPlan: Sendable {
    var endpoints: [String]
    var topic: String
    var partitions: UInt32
    /// How long the processor time of idle nodes is measured.
    var idleSeconds: Double
}

struct ManyPartitionsOutcome: Sendable {
    /// The time from the topic's creation until each partition has accepted a record.
    var creationSeconds = 0.0
    /// The busiest idle node's processor use, as a fraction of a core.
    var idleShare = 0.0
    var metricsSeconds = 0.0
    var metricsSeries = 0
    /// Groups that the killed node led.
    var orphans = 0
    /// The time from the kill until the other nodes agree on a new leader of each group.
    var replacedSeconds = 0.0
    /// The time from the start of the processes until each partition has accepted a record.
    var startSeconds = 0.0
}

/// The numbers of a node's groups, from its metrics.
struct GroupCounts: Hashable {
    var groups = 0
    var led = 0
    var leaderless = 0
    var awake = 0

    static func ask(_ probe: NodeProbe, seconds: Double = 1) -> GroupCounts? {
        let page = probe.metrics(seconds: seconds)
        let counts = ["", "_led", "_leaderless", "_awake"].compactMap { page?.value("strata_groups" + $0) }.map(
            Int.init)
        guard counts.count == 4 else { return nil }
        return GroupCounts(groups: counts[0], led: counts[1], leaderless: counts[2], awake: counts[3])
    }
}

struct ManyPartitionsScenario {
    private let plan: ManyPartitionsPlan
    private let cluster: EmbeddedCluster

    private static let writersMax = 256
    private static let settleSeconds = 60.0
    private static let takeoverSeconds = 20.0

    init(_ plan: ManyPartitionsPlan, cluster: EmbeddedCluster) {
        self.plan = plan
        self.cluster = cluster
    }

    func run(progress: Progress) throws(LoadGenError) -> ManyPartitionsOutcome {
        var outcome = ManyPartitionsOutcome()
        progress.say("creating \(plan.partitions) partitions")
        outcome.creationSeconds = try create()
        progress.say("each partition has a record after \(NumberText.fixed(outcome.creationSeconds, 2)) s")
        try waitUntilQuiet()
        outcome.idleShare = try idleShares().max() ?? 0
        progress.say("quiet nodes use \(NumberText.fixed(outcome.idleShare * 100, 2)) % of a core at most")
        (outcome.metricsSeconds, outcome.metricsSeries) = try metrics()
        try replaceLeaders(&outcome)
        progress.say(
            "\(outcome.orphans) leaders killed at once, all replaced after "
                + "\(NumberText.milliseconds(outcome.replacedSeconds)) ms")
        try waitUntilQuiet()
        cluster.killTogether(Array(cluster.nodes.indices))
        let started = MonotonicClock.now()
        try cluster.startAll()
        outcome.startSeconds = try writeToAll(since: started)
        progress.say(
            "all nodes killed and started: each partition has accepted a record after "
                + "\(NumberText.fixed(outcome.startSeconds, 2)) s")
        return outcome
    }

    /// Creates the topic.
    /// - Returns: seconds until each partition had taken a record.
    func create() throws(LoadGenError) -> Double {
        let plan = plan
        let created = MonotonicClock.now()
        try Blocking.run {
            try await Self.connected(plan) { try await $0.createTopic(plan.topic, partitions: plan.partitions) }
        }
        return try writeToAll(since: created)
    }

    // MARK: records

    private static func connected(
        _ plan: ManyPartitionsPlan, _ body: (StrataClient) async throws -> Void
    ) async throws {
        let options = ClientOptions(requestTimeout: .seconds(settleSeconds))
        try await withStrataClient(plan.endpoints, options: options, body)
    }

    /// Writes one record to each partition, concurrently and with retries.
    /// - Returns: seconds from `start` until the last was acknowledged.
    private func writeToAll(since start: UInt64) throws(LoadGenError) -> Double {
        let plan = plan
        try Blocking.run {
            try await Self.connected(plan) { client in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for partition in 0..<plan.partitions {
                        if partition >= UInt32(Self.writersMax) { try await group.next() }
                        group.addTask {
                            try Interruption.check()
                            _ = try await client.produce(
                                topic: plan.topic, partition: partition, records: [OutgoingRecord(value: "one")],
                                isIdempotent: true)
                        }
                    }
                    try await group.waitForAll()
                }
            }
        }
        return MonotonicClock.seconds(from: start, to: MonotonicClock.now())
    }

    // MARK: nodes

    /// Waits until all groups are idle and leaders are balanced.
    func waitUntilQuiet() throws(LoadGenError) {
        let isQuiet = try cluster.wait(seconds: Self.settleSeconds, every: 0.25) {
            let counts = cluster.nodes.map { GroupCounts.ask($0.probe) }
            let led = counts.compactMap { $0?.led }
            let isSpread = (led.max() ?? 0) - (led.min() ?? 0) <= max(Int(plan.partitions) / 10, 2)
            return isSpread && counts.allSatisfy { $0?.awake == 0 && $0?.leaderless == 0 }
        }
        if isQuiet { return }
        throw LoadGenError.cluster("the nodes did not become idle with balanced leaders\n" + cluster.logTails())
    }

    /// Measures each idle node's processor use, as a fraction of a core.
    func idleShares() throws(LoadGenError) -> [Double] {
        // A log is sealed after one idle second; don't measure that.
        MonotonicClock.sleep(seconds: min(2, plan.idleSeconds))
        func usage() -> [ProcessUsage?] {
            cluster.nodes.map { node in node.process.flatMap { ProcessUsage.of($0.pid, at: MonotonicClock.now()) } }
        }
        let before = usage()
        MonotonicClock.sleep(seconds: plan.idleSeconds)
        try cluster.checkAlive()
        return zip(usage(), before).compactMap { after, before in before.map { after?.processorShare(since: $0) ?? 0 } }
    }

    /// Measures the median response time of `/metrics` and counts its series.
    private func metrics() throws(LoadGenError) -> (seconds: Double, series: Int) {
        var seconds: [Double] = []
        var series = 0
        for _ in 0..<5 {
            let asked = MonotonicClock.now()
            guard let body = cluster.nodes[0].probe.get("/metrics", seconds: 5) else {
                throw LoadGenError.cluster("\(cluster.nodes[0].name) does not answer /metrics")
            }
            seconds.append(MonotonicClock.seconds(from: asked, to: MonotonicClock.now()))
            series = String(decoding: body, as: UTF8.self).split(separator: "\n").count { !$0.hasPrefix("#") }
        }
        return (Sample(seconds).median ?? 0, series)
    }

    /// Kills the node that leads most, waits until the others lead everything, and brings it back.
    private func replaceLeaders(_ outcome: inout ManyPartitionsOutcome) throws(LoadGenError) {
        let counts = cluster.nodes.map { GroupCounts.ask($0.probe) ?? GroupCounts() }
        guard let victim = counts.indices.max(by: { counts[$0].led < counts[$1].led }) else { return }
        outcome.orphans = counts[victim].led
        let killed = cluster.kill(victim)
        let others = cluster.nodes.indices.filter { $0 != victim }.map { cluster.nodes[$0].probe }
        while true {
            let found = others.compactMap { GroupCounts.ask($0) }
            let seconds = MonotonicClock.seconds(from: killed, to: MonotonicClock.now())
            if found.count == others.count, found.allSatisfy({ $0.leaderless == 0 }),
                found.reduce(0, { $0 + $1.led }) >= counts[victim].groups
            {
                outcome.replacedSeconds = seconds
                break
            }
            guard seconds < Self.takeoverSeconds else {
                throw LoadGenError.cluster("not every group has a new leader\n" + cluster.logTails())
            }
            try Interruption.check()
            MonotonicClock.sleep(seconds: 0.02)
        }
        try cluster.start(victim)
    }
}
