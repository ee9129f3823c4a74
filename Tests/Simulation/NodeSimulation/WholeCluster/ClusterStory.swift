// What has happened in a run, in order: faults, the operator's steps, the nodes' messages, and broken promises. A
// failing seed prints it. It also counts each kind of event, which shows that a passing run has tested something.
import Cluster
import Foundation

final class ClusterStory {
    /// What nodes do to heal, and what the operator does because a message says so.
    enum Repair: String, CaseIterable {
        case election, tornTail, snapshot, rebuild, scrubFinding, trimPastDamage, roomForSnapshot, clockWarning
        case rewrite, shortOfMemory, damagedTail, givenUp, acceptedLoss, replacement, deferral, waitForMemory
        /// A run has ended because no replica of a group was whole, and the operator was told so.
        case noWholeReplica
    }

    /// The name of each kind of event that 200 runs together must have. Four are too rare for that.
    static let kinds: [String] =
        ClusterPlan.Load.allCases.map(\.rawValue) + ClusterPlan.Fault.allCases.map(\.rawValue)
        + ClusterPlan.Step.allCases.map(\.rawValue) + ClusterPlan.Ending.allCases.map(\.rawValue)
        + ClusterPlan.Past.allCases.map(\.rawValue) + Nemesis.Variant.allCases.map(\.rawValue)
        + Repair.allCases.filter { ![.damagedTail, .givenUp, .acceptedLoss, .replacement].contains($0) }.map(\.rawValue)
    private static let wordings: [(String, Repair)] = [
        ("it is rebuilt from its peers", .rebuild), ("the scrub has found", .scrubFinding),
        ("trimmed past the damage", .trimPastDamage), ("damaged copies are deleted", .roomForSnapshot),
        ("free space for the snapshot beside the old state", .roomForSnapshot), ("rewritten from memory", .rewrite),
    ]
    /// The messages of one kind and node after which only every hundredth is told.
    private static let repeatsMax: Int = 12

    private(set) var lines: [String] = []
    private(set) var counts: [String: Int] = [:]
    /// The first example of each broken promise.
    private(set) var problems: [(promise: String, example: String)] = []
    private var repeats: [String: Int] = [:]
    /// Whether each line is printed at once, for a run that traps.
    private let isLive: Bool
    private var world: SimulatedWorld?

    init(isLive: Bool) { self.isLive = isLive }

    func follow(_ world: SimulatedWorld) { self.world = world }

    func tell(_ line: String) {
        let milliseconds = (world?.now ?? 0) / SimulatedTime.millisecond
        lines.append("\(milliseconds / 1000).\(String(1000 + milliseconds % 1000).dropFirst()) \(line)")
        if isLive { try? FileHandle.standardError.write(contentsOf: Data((lines[lines.count - 1] + "\n").utf8)) }
    }

    func count(_ kind: some RawRepresentable<String>, times: Int = 1) {
        if times > 0 { counts[kind.rawValue, default: 0] += times }
    }

    func fail(_ promise: String, _ example: @autoclosure () -> String) {
        guard !problems.contains(where: { $0.promise == promise }) else { return }
        problems.append((promise, example()))
        tell("BROKEN: \(promise): \(problems[problems.count - 1].example)")
    }

    /// Adds a node's message.
    func note(_ kind: Diagnostics.Kind, _ text: String, from node: String) {
        if kind == .tornTail { count(Repair.tornTail) }
        if kind == .clockSkew { count(Repair.clockWarning) }
        for (words, repair) in Self.wordings where kind == .damagedReplica && text.contains(words) { count(repair) }
        guard kind != .leaderChanged || text.contains("\(node) leads") else { return }
        if kind == .leaderChanged { count(Repair.election) }
        let name = "\(node) \(kind) \(text.prefix(12))"
        repeats[name, default: 0] += 1
        guard let number = repeats[name], number <= Self.repeatsMax || number.isMultiple(of: 100) else { return }
        tell("  \(node): \(text)\(number > Self.repeatsMax ? " (\(number) times)" : "")")
    }
}
