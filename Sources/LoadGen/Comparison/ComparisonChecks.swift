// Sums up the checks of a comparison's many runs and blocks. One disturbed block is an outlier that the statistics
// absorb. Only the machine's noise is tolerated: one run that refuses work or loses data voids the comparison.
import LabKit

struct ComparisonChecks {
    /// Noise voids the comparison if it voids more than this share of one side's runs, or of a measurement's blocks.
    static let voidedShareMax = 0.25

    /// The runs of one side of a measurement, or its blocks.
    private struct Source: Hashable {
        var name: String
        var unit: String
        /// Nil if the source is the blocks.
        var side: String?
    }

    private struct Failures {
        var source: Source
        var count = 0
        var voiding = 0
        /// The most severe failed check.
        var example: Check
    }

    private var observations: [Source: Int] = [:]
    /// The names of the checks, in the order of their first appearance.
    private var names: [String] = []
    private var failures: [String: [Failures]] = [:]

    /// Adds the checks of one run or block.
    /// - Parameter unit: `run` or `block`.
    mutating func add(_ checks: [Check], of name: String, unit: String, side: String? = nil) {
        let source = Source(name: name, unit: unit, side: side)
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

    /// One check for each name. The detail of a failed check names the source where it failed worst.
    var summary: [Check] {
        names.map { name in
            let all = failures[name] ?? []
            guard let worst = all.max(by: { (voidedShare($0), $0.count) < (voidedShare($1), $1.count) }) else {
                return Check(name, passed: true, detail: "passed each time")
            }
            let total = NumberText.counted(observations[worst.source] ?? 1, worst.source.unit)
            let isFrequent = voidedShare(worst) > Self.voidedShareMax
            let count = isFrequent && !worst.example.isAboutData ? worst.voiding : worst.count
            var detail = "\(worst.example.detail), in \(count) of \(total) of \(worst.source.name)"
            let others = all.filter { $0.source != worst.source }.map(\.source.name)
            if !others.isEmpty { detail += ", and also in " + others.joined(separator: ", ") }
            // The sides take turns, so the usual noise of a shared machine widens the intervals and favours none.
            // A disk that stalls for one side alone may do so because of what that side does.
            let isOneSided = name == NoiseLimit.disk.check && Set(all.compactMap(\.source.side)).count < 2
            if CheckTable.isUsualNoise(name), all.allSatisfy({ $0.voiding == 0 }), !isOneSided {
                return Check(name, passed: true, detail: detail + "; the intervals include that noise", voidsRun: false)
            }
            let isVoiding = isFrequent && name != NoiseLimit.disk.check
            return Check(
                name, passed: false, detail: detail, voidsRun: isVoiding, isAboutData: worst.example.isAboutData)
        }
    }

    private func voidedShare(_ found: Failures) -> Double {
        let isWrong = found.example.isAboutData || found.voiding > 0 && !CheckTable.isAboutMachine(found.example.check)
        return isWrong ? 1 : Double(found.voiding) / Double(observations[found.source] ?? 1)
    }
}
