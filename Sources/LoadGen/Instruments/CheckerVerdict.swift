// The common part of the checkers' verdicts. They count anomalies by kind, and keep a few examples for debugging.

package struct AnomalyTally<Anomaly: Hashable & Sendable>: Hashable, Sendable {
    fileprivate var counts: [Anomaly: UInt64] = [:]
    fileprivate var examples: [String] = []
}

package protocol CheckerVerdict {
    /// A broken guarantee. The raw values appear in reports.
    associatedtype Anomaly: RawRepresentable<String>, CaseIterable, Hashable, Sendable

    var tally: AnomalyTally<Anomaly> { get set }
    /// A one-line summary.
    var line: String { get }
    /// The verdict as a check of the run.
    var check: Check { get }
}

extension CheckerVerdict {
    /// How often each anomaly occurred. Anomalies that never occurred have no entry.
    package var anomalies: [Anomaly: UInt64] { tally.counts }
    /// The first three occurrences of each anomaly.
    package var examples: [String] { tally.examples }
    package var isClean: Bool { anomalies.isEmpty }

    var anomaliesText: String {
        let seen = Anomaly.allCases.compactMap { kind in
            anomalies[kind].map { "\(kind.rawValue) ×\(NumberText.grouped($0))" }
        }
        return isClean ? "no anomaly" : seen.joined(separator: ", ")
    }

    /// The summary with the first example.
    var detail: String { line + (examples.first.map { "; first: \($0)" } ?? "") }

    /// A verdict that had too little to judge fails too, but not as a data error.
    func check(_ name: String, isJudged: Bool, note: String = "") -> Check {
        Check(name, passed: isClean && isJudged, detail: detail + note, isAboutData: isJudged || !isClean)
    }

    /// The example is no autoclosure, because Swift 6.3's optimiser crashes on one in `KeyTimelines`.
    mutating func note(_ anomaly: Anomaly, _ example: String) {
        if anomalies[anomaly] ?? 0 < 3 { tally.examples.append("\(anomaly.rawValue): \(example)") }
        tally.counts[anomaly, default: 0] += 1
    }
}
