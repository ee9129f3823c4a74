// One seed of the simulation of whole clusters. It has four phases:
//
// 1. The loads run while faults come and go, and the operator takes steps.
// 2. A majority is repaired, and the other nodes stay broken. Each client must make progress.
// 3. All nodes are repaired. The replicas must become whole and equal, and the oracles judge what the clients saw.
//    The idle nodes must give their memory back.
// 4. Some seeds then lose the cluster. The operator makes a new one by the manual, which must be as good.
//
// A run ends early if no replica of a group is whole, and a node has told the operator so.
//
// The second phase is that of TigerBeetle's simulator: while faults come and go, a later one often hides a standstill.
import Base
import Cluster
import FileIO
import KeyValue
import Storage
import StrataNode

final class WholeClusterRun {
    /// The time in which each client must make progress once a majority works.
    static let progressTime: UInt64 = 20 * SimulatedTime.second
    /// The time in which a repaired cluster must be whole.
    static let healingTime: UInt64 = 60 * SimulatedTime.second
    /// The time for two rounds of the scrub, which rests between them for ten times as long as a round takes.
    static let scrubTime: UInt64 = 180 * SimulatedTime.second
    /// Nodes wait about this long before they ask a person, which counts towards neither time.
    static let decisionTime: UInt64 = 12 * SimulatedTime.second

    let site: ClusterSite
    private let nemesis: Nemesis
    private let keeper: SimulatedOperator
    private let health: HealthOracle
    private let memory: MemoryOracle
    private let copies: CopyOracle
    private var loads: [any SimulatedLoad] = []
    /// Also the loads that have stopped, because the world may still call them back.
    private var begunLoads: [any SimulatedLoad] = []
    /// Whether no damage may be left.
    private var isMended: Bool = false

    private var plan: ClusterPlan { site.plan }
    private var story: ClusterStory { site.story }
    private var world: SimulatedWorld { site.world }
    /// The oracles of the loads then prove nothing, but the cluster must still heal.
    private var mayHaveLostWrites: Bool { keeper.hasAcceptedLoss || nemesis.hasFakedTornWrite }

    /// Runs a seed to its end, or until a phase has failed.
    static func run(seed: UInt64, isLive: Bool = false) -> (story: ClusterStory, hash: UInt64) {
        let (plan, story) = (ClusterPlan(seed: seed), ClusterStory(isLive: isLive))
        story.tell("\(plan)")
        do {
            let run = try WholeClusterRun(plan, size: plan.size, story: story)
            defer { for server in run.site.servers { server.node.crash() } }
            try run.go()
            return (story, run.world.hash)
        } catch {
            story.fail("a healed cluster answers", "\(error)")
            return (story, 0)
        }
    }

    private init(_ plan: ClusterPlan, size: Int, story: ClusterStory) throws {
        site = try ClusterSite(plan, size: size, story: story)
        nemesis = Nemesis(site)
        keeper = SimulatedOperator(site, nemesis: nemesis)
        health = HealthOracle(site)
        memory = MemoryOracle(site)
        copies = CopyOracle(site)
    }

    private func go() throws {
        guard try demandWholeReplicas() else { return }
        try beginLoads()
        guard try liveThroughPast() else { return }
        story.tell("PHASE: faults")
        try run(for: plan.faultTime) {
            try nemesis.advance()
            try keeper.advance(continues: true, begins: true)
            if site.chance(0.005) { for case let topics as TopicLoads in loads { topics.disturb() } }
            return false
        }
        let broken = try nemesis.repairMajority()
        story.tell("PHASE: all nodes are repaired but [\(broken.map(\.name).joined(separator: ", "))]")
        keeper.mayAcceptLoss = broken.isEmpty
        guard try demandProgress() else { return }
        nemesis.repairAll()
        story.tell("PHASE: all nodes are repaired")
        keeper.mayAcceptLoss = true
        let running = exchange(&loads, with: loads.filter { $0 is TopicLoads })
        guard try demandService() else { return }
        // The scrub has read the devices, so this shows nothing new.
        nemesis.evictCaches()
        if !mayHaveLostWrites { for load in running { try load.finish() } }
        loads = []
        guard try demandWholeReplicas(), try demandIdleNodes(), try demandCleanStarts(), let ending = plan.ending else {
            return
        }
        try replaceCluster(by: ending)
    }

    private func beginLoads() throws {
        if plan.loads.contains(.bulk) { loads.append(try BulkLoad(site)) }
        if plan.loads.contains(.cold) { loads.append(try ColdLoad(site)) }
        if plan.loads.contains(.keyspace) { loads.append(try KeyspaceLoad(site, nemesis: nemesis)) }
        if plan.loads.contains(.counters) { loads.append(CounterLoad(site)) }
        if plan.loads.contains(.reads) { loads.append(ReadOracle(site)) }
        if plan.hasTopics { loads.append(try TopicLoads(site)) }
        if plan.loads.contains(.pipelines) { loads.append(try PipelineLoad(site)) }
        begunLoads = loads
        for load in plan.loads { story.count(load) }
    }

    /// Moves the replicas away from where they began, while the loads run.
    private func liveThroughPast() throws -> Bool {
        guard let past = plan.past, past != .grown || plan.hasTopics else { return true }
        story.count(past)
        try run(for: 300 * SimulatedTime.millisecond) { false }
        if past == .grown { try keeper.spreadTopics() }
        for founder in past == .replaced ? site.servers.suffix(2) : [] {
            try keeper.beginReplacing(founder)
            guard try demand("the operator's step ends", { keeper.isIdle ? nil : "a founder is not replaced" }) else {
                return false
            }
        }
        try run(for: 300 * SimulatedTime.millisecond) { false }
        return try demand("the operator's step ends") { ReplicaJudge(site: site).move }
    }

    /// Runs the loads until `step` returns true, or for `duration`. Returns whether it did.
    @discardableResult
    private func run(for duration: UInt64, probes: Bool = true, _ step: () throws -> Bool) throws -> Bool {
        let (end, decisions) = (world.now + duration, keeper.decisionCount)
        while world.now < end + UInt64(min(keeper.decisionCount - decisions, 4)) * Self.decisionTime {
            copies.isSuspended = mayHaveLostWrites
            copies.advance()
            if keeper.mayAcceptLoss, needsBackup { return false }
            if try step() { return true }
            if mayHaveLostWrites {
                for case let topics as TopicLoads in exchange(&loads, with: []) { topics.abandon() }
            }
            for load in loads { load.advance() }
            if probes { health.advance() }
            memory.advance()
            world.run(for: plan.pace)
            for server in site.servers {
                readMessages(of: server)
                story.count(ClusterStory.Repair.snapshot, times: server.drainSnapshots())
            }
        }
        return false
    }

    private func readMessages(of server: SimulatedServer) {
        for (kind, text) in server.node.reports.drain() {
            story.note(kind, text, from: server.name)
            // The scrub leaves `owner` alone, because it can't tell damage from a folder in the wrong place.
            if text.contains("move each log back to its own folder") { isMended = false }
            if isMended, kind == .damagedReplica { story.fail("the scrub finds what a start finds", text) }
            if text.contains("it is rebuilt from its peers") { nemesis.noteRebuild(at: server) }
            if kind == .maintenanceStalled { health.noteStall(of: server) }
            if kind == .tornTail { nemesis.noteTornWrite(text, at: server) }
        }
    }

    /// Whether a node has rightly said that no replica of a group is whole.
    private var needsBackup: Bool { keeper.reportedLost.contains(where: copies.lacksWholeReplica) }

    /// Notes why the run ends before the cluster has healed.
    private func endUnhealed(_ promise: String, _ example: String) {
        guard !needsBackup else {
            story.tell("END: no replica is whole, and the operator knows it")
            return story.count(ClusterStory.Repair.noWholeReplica)
        }
        let lost = copies.groupsWithoutWholeReplica
        guard !lost.isEmpty else { return story.fail(promise, example) }
        story.fail("the operator is called if no replica is whole", "\(lost): \(example)")
    }

    private var progress: [String: Int] {
        loads.reduce(into: ["a client of any healthy node": health.servedCount]) {
            $0.merge($1.progress, uniquingKeysWith: +)
        }
    }

    private func demandProgress() throws -> Bool {
        func supervise() throws -> Bool {
            try keeper.advance(continues: false, begins: false)
            return false
        }
        // Answers that were on their way don't count.
        try run(for: SimulatedTime.second, supervise)
        var (waiting, nextLook) = (progress, world.now)
        func hasProgressed() throws -> Bool {
            _ = try supervise()
            guard world.now >= nextLook else { return false }
            nextLook = world.now + 250 * SimulatedTime.millisecond
            let now = progress
            waiting = waiting.filter { now[$0.key] ?? .max < $0.value + 3 }
            return waiting.isEmpty && !health.hasDoubts
        }
        try run(for: Self.progressTime, hasProgressed)
        // Only a person can help then, and the nodes may still be waiting to ask.
        if !waiting.isEmpty, !copies.groupsWithoutWholeReplica.isEmpty {
            try run(for: Self.decisionTime, hasProgressed)
        }
        guard !waiting.isEmpty else { return true }
        let state = "\(site.describe(.keyValue)) | \(site.describe(.firstPartition))"
        endUnhealed("each client makes progress with a majority", "\(waiting.keys.sorted()) made none: \(state)")
        return false
    }

    /// Waits until `flaw` finds none. Returns false, and notes the last one, if it still does after `time`.
    private func demand(_ promise: String, within time: UInt64 = healingTime, _ flaw: () throws -> String?) throws
        -> Bool
    {
        var (last, nextLook): (String?, UInt64) = (nil, 0)
        let isKept = try run(for: time, probes: false) {
            try keeper.advance(continues: true, begins: false)
            guard world.now >= nextLook else { return false }
            last = try flaw()
            nextLook = world.now + 200 * SimulatedTime.millisecond
            return last == nil
        }
        if !isKept { endUnhealed(promise, last ?? "") }
        return isKept
    }

    /// Waits until the operator is done, the scrub has read all damaged nodes, every replica runs, every
    /// group is led, and no partition moves.
    private func demandService() throws -> Bool {
        let judge = ReplicaJudge(site: site)
        guard try demand("the operator's step ends", { keeper.isIdle ? nil : judge.flaw ?? "" }) else { return false }
        // The pass under way may have begun before the damage. A restart counts from 0 again.
        let begun = site.servers.filter { nemesis.damaged.contains($0.id) }.map { ($0, $0.node.epoch, $0.scrubPasses) }
        let repaired = world.now
        let outage = { [keeper] in
            keeper.isIdle ? judge.outage ?? judge.leaderless ?? judge.move : "a node is not replaced"
        }
        guard try demand("each node serves again", outage) else { return false }
        let isRead = try demand("the scrub reads each damaged node", within: Self.scrubTime) {
            // The operator may have replaced one meanwhile.
            begun.filter { each in site.servers.contains { $0 === each.0 } }.first {
                $0.scrubPasses < ($0.node.epoch == $1 ? $2 + 2 : 1) && !$0.hasReadAllReplicas(since: repaired)
            }.map { "that of \($0.0.name) does not end" }
        }
        // The scrub may have found damage that is still being repaired.
        return try isRead && demand("each node serves again", outage)
    }

    private func demandWholeReplicas() throws -> Bool {
        let judge = ReplicaJudge(site: site)
        return try demand("the replicas become whole and equal") { try judge.flaw ?? judge.difference() }
    }

    private func demandIdleNodes() throws -> Bool {
        try demand("no request waits on an idle node") {
            site.servers.first { $0.node.requests?.isIdle == false }.map { "one waits on \($0.name)" }
        } && demand("an idle node gives its memory back") { memory.leftover }
    }

    /// Restarts the nodes that were damaged. A start must find no damage, as the scrub has mended it.
    private func demandCleanStarts() throws -> Bool {
        let damaged = site.servers.filter { nemesis.damaged.contains($0.id) }
        guard !damaged.isEmpty else { return true }
        for server in site.servers { readMessages(of: server) }
        story.tell("PHASE: the damaged nodes restart")
        isMended = true
        for server in damaged {
            server.node.stop()
            try server.node.start()
        }
        return try demandWholeReplicas()
    }

    // MARK: A new cluster

    /// Goes on with one node from a backup or from a survivor's folder, and lets it grow to three. Then it is lost.
    private func replaceCluster(by ending: ClusterPlan.Ending) throws {
        guard let survivor = site.pick(site.servers)?.node,
            let before = try survivor.node?.store?.get(Self.lastKey) ?? writeLastKey()
        else { return }
        let backup = ending == .restore ? try SimulatedBackup(of: site.cluster, isInOldOrder: false) {} : nil
        for server in site.servers { server.node.crash() }
        let next = try WholeClusterRun(plan, size: 1, story: story)
        defer { for server in next.site.servers { server.node.crash() } }
        let first = next.site.servers[0]
        story.tell("PHASE: \(ending) from \(survivor.member.name)")
        story.count(ending)
        first.node.crash()
        if let backup { try backup.restore(on: first.node) } else { try first.node.takeOver(from: survivor) }
        guard try next.demandWholeReplicas() else { return }
        for _ in 0..<2 {
            try next.keeper.begin(.add)
            guard try next.demand("the operator's step ends", { next.keeper.isIdle ? nil : "a node is not added" })
            else { return }
        }
        guard try next.demandWholeReplicas() else { return }
        next.site.retire(first)
        let after = try next.site.cluster.askKeys {
            $0.get(key: Self.lastKey, consistency: .linearizable, completion: $1)
        }
        if after != before { story.fail("a new cluster has the old one's keys", "the last one is \(after ?? [])") }
    }

    private static let lastKey: [UInt8] = Array("last".utf8)

    private func writeLastKey() throws -> [UInt8]? {
        _ = try site.cluster.askKeys { $0.put(key: Self.lastKey, value: [7], completion: $1) }
        return try demandWholeReplicas() ? [7] : nil
    }
}
