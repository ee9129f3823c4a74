// Sums up the checks of a comparison's many runs and blocks. One disturbed block is an outlier that the statistics
// absorb, so it only warns. Lost data is never excused.
import LabKit

struct ComparisonChecks {
    /// A check voids the comparison if it voids more than this share of one side's runs, or of a measurement's blocks.
    static let voidedShareMax = 0.25

    /// The runs of one side of a measurement, or its blocks.
    private struct Source: Hashable {
        var name: String
        var unit: String
    }

    private struct Failures {
        var source: Source
        var count = 0
        var voiding = 0
        /// The most severe one.
        var example: Check
    }

    private var observations: [Source: Int] = [:]
    /// In the order of their first appearance.
    private var names: [String] = []
    private var failures: [String: [Failures]] = [:]

    /// Adds the checks of one run or block.
    /// - Parameter unit: `run` or `block`.
    mutating func add(_ checks: [Check], of name: String, unit: String) {
        let source = Source(name: name, unit: unit)
        observations[source, default: 0] += 1
        for check in checks where !names.contains(check.check) { names.append(check.check) }
        // A run may repeat a check for each of its scenarios.
        for (name, failed) in Dictionary(grouping: checks.filter { !$0.passed }, by: \.check) {
            guard let worst = failed.max(by: { Self.severity($0) < Self.severity($1) }) else { continue }
            var all = failures[name] ?? []
            let index = all.firstIndex { $0.source == source } ?? all.count
            if index == all.count { all.append(Failures(source: source, example: worst)) }
            all[index].count += 1
            all[index].voiding += worst.voidsRun ? 1 : 0
            if Self.severity(worst) > Self.severity(all[index].example) { all[index].example = worst }
            failures[name] = all
        }
    }

    private static func severity(_ check: Check) -> Int { check.isAboutData ? 2 : check.voidsRun ? 1 : 0 }

    /// One check for each name. A failed one tells of the source where it was worst.
    var summary: [Check] {
        names.map { name in
            func voidedShare(_ found: Failures) -> Double {
                found.example.isAboutData ? 1 : Double(found.voiding) / Double(observations[found.source] ?? 1)
            }
            guard let worst = failures[name]?.max(by: { (voidedShare($0), $0.count) < (voidedShare($1), $1.count) })
            else { return Check(name, passed: true, detail: "passed each time") }
            let all = NumberText.counted(observations[worst.source] ?? 1, worst.source.unit)
            let isVoiding = voidedShare(worst) > Self.voidedShareMax
            let count = isVoiding && !worst.example.isAboutData ? worst.voiding : worst.count
            return Check(
                name, passed: false, detail: "\(worst.example.detail), in \(count) of \(all) of \(worst.source.name)",
                voidsRun: isVoiding, isAboutData: worst.example.isAboutData)
        }
    }
}
