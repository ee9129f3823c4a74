// The one table of which check applies to which figure. It names kinds of figures and no command, so every command
// that can produce a figure gets its checks. Docs/Measure/Honesty.md explains them; the checkers of faults add their
// own.

package enum CheckTable {
    /// The rows that a rule applies to.
    enum Rows: Sendable {
        /// Every load on servers, except under faults.
        case loads
        /// The loads whose row has all operations of its window, not just one kind.
        case wholeLoads
        case openLoops
        /// Rows whose operations all wait for a sync, also under faults.
        case durableWrites

        func contain(_ evidence: RowEvidence) -> Bool {
            let isLoad = evidence.row.loop != .inProcess && evidence.purpose != .faults
            return switch self {
            case .loads: isLoad
            case .wholeLoads: isLoad && evidence.whole == nil
            case .openLoops: isLoad && evidence.whole == nil && evidence.row.loop == .open
            case .durableWrites: evidence.isDurable
            }
        }
    }

    enum Subject: Sendable {
        /// Nil from the function means that there is nothing to report.
        case rows(Rows, @Sendable (RowEvidence) -> CheckFinding?)
        case run(@Sendable (RunEvidence) -> CheckFinding?)
        /// The machine during each window. Between its two limits, noise that the user can stop is a warning. Noise
        /// from the physical host only adds to the uncertainty, because a shared machine nearly always has some.
        case machine(NoiseLimit, warns: Bool, @Sendable (WindowNoise) -> Double?)
    }

    struct Rule: Sendable {
        /// `<row>` stands for the name of a row.
        let name: String
        let subject: Subject
        /// A failure in a few words; nil if its detail says it best.
        var meaning: String?
        let remedy: String
    }

    static let rules: [Rule] = [
        Rule(
            name: "no_other_load", subject: .machine(.otherLoad, warns: true) { $0.otherLoad },
            meaning: "other programs ran", remedy: "find the other programs with top, and stop them"),
        Rule(
            name: "no_steal", subject: .machine(.steal, warns: false) { $0.steal },
            meaning: "other virtual machines took processor time", remedy: "measure later, or on dedicated processors"),
        Rule(
            name: "no_memory_pressure", subject: .machine(.memory, warns: true) { $0.memoryStall },
            meaning: "memory was short", remedy: "free memory, or use fewer keys or nodes"),
        Rule(
            name: "steady_processor", subject: .machine(.processor, warns: false) { $0.slowdown },
            meaning: "the processor's speed varied", remedy: "measure later, or set the governor to performance"),
        Rule(
            name: "no_throttling", subject: .machine(.quota, warns: true) { $0.throttled },
            meaning: "a processor quota stopped the run", remedy: "raise the container's CPU limit, or use a cpuset"),
        Rule(
            name: "steady_disk", subject: .machine(.disk, warns: true) { $0.diskStall }, meaning: "the disk stalled",
            remedy: "stop other programs that write, or use another disk"),
        Rule(name: "<row>_outcomes", subject: .rows(.loads, outcomes), remedy: "read the first error; lower the load"),
        Rule(
            name: "<row>_connections", subject: .rows(.wholeLoads, connections),
            remedy: "raise ulimit -n or the server's limit, or use fewer --connections"),
        Rule(name: "<row>_stall", subject: .rows(.wholeLoads, stall), remedy: "quote the maximum beside p99"),
        Rule(name: "<row>_misses", subject: .rows(.wholeLoads, misses), remedy: "use a longer --ttl, or fewer --keys"),
        Rule(name: "<row>_stages", subject: .rows(.wholeLoads, stages), remedy: "stop other clients' writes"),
        Rule(
            name: "rate_reached", subject: .rows(.openLoops, rateReached), meaning: "the offered rate was not reached",
            remedy: "lower --rate"),
        Rule(name: "enough_clients", subject: .rows(.openLoops, enoughClients), remedy: "raise --clients"),
        Rule(
            name: "generator_on_time", subject: .rows(.openLoops, onTime), meaning: "LoadGen sent some operations late",
            remedy: "add --workers, or load from another machine"),
        Rule(name: "writes_synced", subject: .rows(.durableWrites, synced), remedy: "check the servers' settings"),
        Rule(
            name: "above_disk_floor", subject: .rows(.durableWrites, aboveFloor),
            remedy: "check that the servers sync, and to the disk that LoadGen probed"),
        Rule(
            name: "durable_disk", subject: .rows(.durableWrites, onDisk), remedy: "run in a folder on a disk"),
        Rule(
            name: "steady_rate", subject: .run(steadyRate), meaning: "the rate drifted",
            remedy: "use a longer --warmup and --duration"),
        Rule(name: "no_needless_election", subject: .run(elections), remedy: "look for a slow disk or a busy machine"),
        Rule(name: "acknowledged_writes_present", subject: .run(readBack), remedy: "report it as a bug"),
    ]

    /// Applies the rules for a row. A failure concerns only that row, except that a server which does not sync makes
    /// every figure wrong.
    package static func findings(of evidence: RowEvidence) -> [CheckFinding] {
        rules.compactMap { rule in
            guard case .rows(let rows, let judge) = rule.subject, rows.contain(evidence) else { return nil }
            let finding = judge(evidence)
            guard case .judged(let check) = finding, rows != .durableWrites else { return finding }
            return .judged(check.concerning([evidence.row.scenario]))
        }
    }

    /// Applies the rules for a whole run, and those for the machine.
    package static func findings(of evidence: RunEvidence) -> [CheckFinding] {
        rules.compactMap { rule in
            switch rule.subject {
            case .rows: nil
            case .run(let judge): judge(evidence)
            case .machine(let limit, _, _): machine(limit, evidence)
            }
        }
    }

    static func rule(of check: String) -> Rule? {
        rules.first { $0.name == check || $0.name.hasPrefix("<row>") && check.hasSuffix($0.name.dropFirst(5)) }
    }

    /// Whether a check is about the machine, and not about the servers or the load.
    package static func isAboutMachine(_ check: String) -> Bool {
        if case .machine = rule(of: check)?.subject { true } else { false }
    }

    /// Whether the check is about noise that a shared machine has now and then, whatever its user does.
    package static func isUsualNoise(_ check: String) -> Bool {
        [NoiseLimit.steal, .processor, .disk].contains { $0.check == check }
    }
}
