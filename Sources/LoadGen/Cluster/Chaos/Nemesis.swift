// Injects scheduled faults into an embedded cluster, one at a time, and waits for recovery after each. The run fails if
// an undisturbed node exits or a node does not catch up in time. Runs on the main thread, the only thread that starts
// and stops processes.
import Base
import Glibc
import LabKit
package import LoadCore

package struct Nemesis {
    package let cluster: EmbeddedCluster
    private let progress: Progress
    private var schedule: ChaosSchedule
    private let runSeconds: Double
    /// The faults so far, including one from which the cluster did not recover.
    package private(set) var spans: [FaultSpan] = []

    /// Time limit for each wait for a leader, a catch-up or a membership change.
    package static let recoverySeconds = 30.0
    private static let slowLinkNanoseconds: UInt64 = 30_000_000
    private static let resetsPerMillion = 20_000
    /// 100 ± 40 ms of delay each way and 5 % loss, like a bad line across a continent.
    private static let lossyDelayNanoseconds: UInt64 = 100_000_000
    private static let lossyJitterNanoseconds: UInt64 = 40_000_000
    private static let lossPerMillion = 50_000
    private static let clockSeconds = 3600.0
    /// Time from healing a long cut to the next cut. Shorter than a healed link may take to recover.
    private static let secondCutAfterSeconds = 0.2
    /// Longer than the bound of a long cut, so that links that stay unused exceed it.
    private static let secondCutSeconds = 5.0
    /// Time that a node gets to detect a damaged file and exit.
    private static let refusalSeconds = 2.0

    /// - Parameters:
    ///   - faults: the faults to inject; this cluster must support them.
    ///   - runSeconds: how long the run is meant to last; bounds single faults.
    package init(
        cluster: EmbeddedCluster, seed: UInt64, faults: Set<ChaosFault>, runSeconds: Double, progress: Progress
    ) {
        self.cluster = cluster
        self.progress = progress
        self.runSeconds = runSeconds
        schedule = ChaosSchedule(seed: seed, faults: faults)
    }

    /// Returns the subset of `faults` that `cluster` supports.
    package static func possible(_ faults: Set<ChaosFault>, on cluster: EmbeddedCluster) -> Set<ChaosFault> {
        let isProxied = if case .proxy = cluster.network { true } else { false }
        return faults.filter { fault in
            (isProxied || !fault.needsProxy) && (cluster.hasFalseClocks || !fault.needsFalseClock)
        }
    }

    /// Disturbs and heals until `deadline`, in nanoseconds of MonotonicClock.
    package mutating func run(until deadline: UInt64) throws(LoadGenError) {
        while MonotonicClock.now() < deadline {
            let step = schedule.next()
            try hold(step.calmSeconds)
            guard MonotonicClock.now() < deadline else { return }
            try perform(step)
        }
    }

    private mutating func perform(_ planned: ChaosStep) throws(LoadGenError) {
        var step = planned
        step.seconds = planned.seconds(inRunOf: runSeconds)
        var random = SeededRandom(seed: step.seed, stream: 601)
        let victims = try resolve(step, &random)
        let traffic = countedTraffic(step, victims)
        var span = FaultSpan(
            fault: step.fault, target: step.target, nodes: victims.map { cluster.nodes[$0].name },
            from: MonotonicClock.now(), until: 0, recovered: 0)
        do throws(LoadGenError) {
            span.note = try strike(step, victims, &random)
            span.until = MonotonicClock.now()
            try heal()
            try recover(after: step)
            span.recovered = MonotonicClock.now()
            if let traffic { span.catchUp = try finish(traffic) }
        } catch {
            let now = MonotonicClock.now()
            if span.until == 0 { span.until = now }
            span.recovered = now
            span.note = error == .interrupted ? "interrupted" : "the cluster did not come back"
            spans.append(span)
            throw error
        }
        spans.append(span)
        progress.watch(cluster.processes)
        let lasted = MonotonicClock.seconds(from: span.from, to: span.until)
        let wayBack = MonotonicClock.seconds(from: span.until, to: span.recovered)
        progress.say(
            "chaos \(spans.count): \(step.fault.rawValue) of \(span.nodes.joined(separator: "+")) "
                + "(\(step.target.rawValue)) for \(NumberText.fixed(lasted, 1)) s, recovered after "
                + "\(NumberText.fixed(wayBack, 1)) s" + (span.note.map { "; \($0)" } ?? ""))
    }

    /// Starts counting catch-up traffic if the step pauses a follower behind the proxy.
    private func countedTraffic(_ step: ChaosStep, _ victims: [Int]) -> CatchUpTraffic? {
        guard step.fault == .pause, step.target == .follower, case .proxy(let proxy) = cluster.network else {
            return nil
        }
        return CatchUpTraffic(node: victims[0], before: proxy.bytesSent)
    }

    private func finish(_ traffic: CatchUpTraffic) throws(LoadGenError) -> ChaosResult.CatchUp? {
        try hold(CatchUpTraffic.settleSeconds)
        guard case .proxy(let proxy) = cluster.network else { return nil }
        return traffic.catchUp(proxy.bytesSent)
    }

    private func resolve(_ step: ChaosStep, _ random: inout SeededRandom) throws(LoadGenError) -> [Int] {
        let leader = try cluster.waitForLeader(seconds: Nemesis.recoverySeconds)
        var others = cluster.nodes.indices.filter { $0 != leader }
        for index in others.indices.dropFirst() { others.swapAt(index, random.below(index + 1)) }
        switch step.target {
        case .leader: return step.fault == .bridge ? [leader, others[0]] : [leader]
        case .follower: return [others[0]]
        case .majority: return [leader] + others.prefix(cluster.nodes.count / 2)
        case .all: return [leader] + others
        }
    }

    /// Injects the fault into all victims and waits for its duration.
    /// - Returns: an optional note for the report.
    private func strike(
        _ step: ChaosStep, _ victims: [Int], _ random: inout SeededRandom
    ) throws(LoadGenError) -> String? {
        switch step.fault {
        case .kill: cluster.killTogether(victims)
        case .graceful:
            for victim in victims { _ = try cluster.inject(.graceful, at: victim) }
        case .pause: for victim in victims { cluster.pause(victim) }
        case .partition: for victim in victims { try isolate(victim, .blackHole) }
        case .partitionClosed: for victim in victims { try isolate(victim, .closed) }
        case .partitionIn: for victim in victims { try isolate(victim, outgoing: false) }
        case .partitionOut: for victim in victims { try isolate(victim, incoming: false) }
        case .bridge:
            try cluster.network.cut(from: victims[0], to: victims[1])
            try cluster.network.cut(from: victims[1], to: victims[0])
        case .slowLinks: disturb(victims[0]) { $0.delayNanoseconds = Nemesis.slowLinkNanoseconds }
        case .longCut: return try cutTwice(victims[0], step, &random)
        case .lossyLinks: for victim in victims { disturb(victim, Self.lose) }
        case .clockBack: for victim in victims { try cluster.setClock(ahead: -Self.clockSeconds, at: victim) }
        case .clockForth: for victim in victims { try cluster.setClock(ahead: Self.clockSeconds, at: victim) }
        case .resets: disturb(victims[0]) { $0.resetsPerMillion = Nemesis.resetsPerMillion }
        case .diskStall: for victim in victims { try cluster.order("stall", at: victim) }
        case .diskLow: for victim in victims { try cluster.order("low", at: victim) }
        case .diskFull:
            for victim in victims {
                cluster.setDisturbed(true, at: victim)
                try cluster.order("full", at: victim)
            }
        case .bitFlip: return try flipBit(of: victims[0], step, &random)
        case .replace: return try replace(victims[0], step)
        }
        try hold(step.seconds)
        return nil
    }

    private func isolate(
        _ node: Int, incoming: Bool = true, outgoing: Bool = true, _ cut: LinkCut = .held
    ) throws(LoadGenError) {
        try cluster.network.isolate(node, of: cluster.nodes.count, incoming: incoming, outgoing: outgoing, cut)
    }

    /// Isolates a node for a long time, heals it, and soon isolates another. The quorum then needs the healed links.
    private func cutTwice(
        _ victim: Int, _ step: ChaosStep, _ random: inout SeededRandom
    ) throws(LoadGenError) -> String? {
        try isolate(victim, .blackHole)
        try hold(step.seconds)
        try cluster.network.heal()
        try hold(Self.secondCutAfterSeconds)
        let others = cluster.nodes.indices.filter { $0 != victim }
        let second = others[random.below(others.count)]
        try isolate(second, .blackHole)
        try hold(Self.secondCutSeconds)
        return "\(cluster.nodes[second].name) was cut off next"
    }

    private static func lose(_ rules: inout LinkRules) {
        rules.delayNanoseconds = lossyDelayNanoseconds
        rules.jitterNanoseconds = lossyJitterNanoseconds
        rules.lossPerMillion = lossPerMillion
    }

    /// Changes the rules of all links to and from `node`.
    private func disturb(_ node: Int, _ body: (inout LinkRules) -> Void) {
        guard case .proxy(let proxy) = cluster.network else { return }
        let count = cluster.nodes.count
        proxy.change { rules in
            for other in 0..<count where other != node {
                body(&rules[node][other])
                body(&rules[other][node])
            }
        }
    }

    /// Flips a bit while the node is down, starts the node, and notes whether it exits. Both outcomes are accepted. The
    /// bit is restored afterwards, unless the bytes around it have changed.
    private func flipBit(
        of node: Int, _ step: ChaosStep, _ random: inout SeededRandom
    ) throws(LoadGenError) -> String? {
        _ = cluster.kill(node)
        guard let flip = BitFlip.choose(in: cluster.nodes[node].dataFolder, &random) else {
            try hold(step.seconds)
            return "no file is large enough for a bit flip"
        }
        try flip.apply()
        try cluster.start(node)
        cluster.setDisturbed(true, at: node)
        try hold(max(step.seconds, Nemesis.refusalSeconds))
        let isRunning = cluster.nodes[node].process?.status == .running
        _ = cluster.kill(node)
        let restored = try flip.revert()
        return "\(flip.name) byte \(flip.position): "
            + (isRunning ? "the node kept running" : "the node exited")
            + (restored ? "" : ", and the file has changed since")
    }

    /// Undoes network, disk and clock faults and pauses. Reaps disturbed nodes that have exited, and kills those that
    /// have failed or don't answer. `recover(after:)` restarts them.
    private func heal() throws(LoadGenError) {
        try cluster.network.heal()
        for index in cluster.nodes.indices {
            try cluster.order(nil, at: index)
            if cluster.hasFalseClocks { try cluster.setClock(ahead: 0, at: index) }
            // Resume all nodes before waiting for any of them.
            if cluster.nodes[index].isDisturbed { cluster.nodes[index].process?.send(SIGCONT) }
        }
        for index in cluster.nodes.indices {
            guard let process = cluster.nodes[index].process else { continue }
            guard cluster.nodes[index].isDisturbed else { continue }
            // A node that was told to exit, or made to fail, may still be shutting down.
            if process.waitForExit(seconds: 0.3) || !isAnswering(index) {
                _ = process.waitForExit(seconds: EmbeddedCluster.stopSeconds)
                _ = cluster.kill(index)
            } else {
                cluster.setDisturbed(false, at: index)
            }
        }
    }

    private func isAnswering(_ index: Int) -> Bool {
        let deadline = MonotonicClock.now() + 2_000_000_000
        while MonotonicClock.now() < deadline {
            if cluster.nodes[index].process?.status != .running { return false }
            if let report = cluster.nodes[index].probe.status(), report.state != "failed" { return true }
            MonotonicClock.sleep(seconds: 0.02)
        }
        return false
    }

    private func recover(after step: ChaosStep) throws(LoadGenError) {
        try cluster.startAll()
        _ = try cluster.waitForLeader(seconds: Nemesis.recoverySeconds)
        for index in cluster.nodes.indices {
            guard try cluster.waitUntilCaughtUp(index, seconds: Nemesis.recoverySeconds) == nil else { continue }
            throw LoadGenError.cluster(
                "\(cluster.nodes[index].name) did not catch up within "
                    + "\(NumberText.fixed(Nemesis.recoverySeconds, 0)) s "
                    + "after \(step.fault.rawValue) of the \(step.target.rawValue)\n" + cluster.logTails())
        }
    }

    func hold(_ seconds: Double) throws(LoadGenError) {
        _ = try cluster.wait(seconds: seconds, every: 0.01) { false }
    }
}
