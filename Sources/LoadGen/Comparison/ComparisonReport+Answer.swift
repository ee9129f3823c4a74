// The answer of a comparison: what stands in the way of advice, or else the advice that suits its kind.
import LabKit

extension ComparisonReport {
    var baselineNames: [String] { Self.distinct(rows.map(\.baselineSide)) }
    var otherNames: [String] { Self.distinct(rows.map(\.otherSide)) }

    /// The baseline's name, or a word for it if the rows have several.
    var baselineName: String { baselineNames.count == 1 ? baselineNames[0] : kind == .peers ? "peer" : "baseline" }
    /// The name of the side that is compared with the baseline, or a word for it if there are several.
    var otherName: String { otherNames.count == 1 ? otherNames[0] : kind == .peers ? "Strata" : "other side" }

    /// `ycsb-a: uring against posix`. Sides whose names would fill a line are only counted.
    var title: String {
        func listed(_ names: [String]) -> String {
            let text = names.joined(separator: ", ")
            return names.count > 1 && text.count > 40 ? "\(names.count) sides" : text
        }
        let name = workloadName ?? kind.rawValue
        let pairing = "\(name): \(listed(otherNames)) against \(listed(baselineNames))"
        return curve?.title ?? (rows.isEmpty ? "Compared: \(name)" : pairing)
    }

    /// The user's one workload, which begins the names of all rows. Earlier versions did not store its name.
    private var subject: String? {
        let first = kind == .run ? rows.first?.row.split(separator: " ").first.map(String.init) : nil
        return (workload ?? first).flatMap { name in rows.allSatisfy { $0.belongs(to: name) } ? name : nil }
    }

    private var workloadName: String? { workload ?? subject }

    var sideRows: [ComparisonRow] { rows.filter(\.judgesSides) }

    /// A few sentences. A comparison that is not valid says so first, and gives no advice.
    package var conclusion: String { answer.joined(separator: " ") }

    /// The sentences of the conclusion; there is at least one.
    var answer: [String] {
        let caveats = [isValid ? nil : validity, inequality].compactMap(\.self)
        if let curve { return caveats + findings(of: curve) }
        guard !rows.isEmpty else { return ["Nothing was measured."] }
        guard isInterleaved else { return ["Stored runs can't prove a difference; for that, compare commits."] }
        if let choicesByLoad { return choicesByLoad }
        guard sideRows.contains(where: { $0.verdict != .none }) else {
            return caveats + ["There are too few blocks for a verdict. Measure at least \(PairedComparison.blocksMin)."]
        }
        let whole = ComparisonConclusion(rows, subject: subject, purpose: workloadName)
        // Runs that can't be trusted don't show that the sides are alike.
        guard isValid else { return caveats + whole.differences }
        guard failures.isEmpty else {
            return caveats + whole.findings
                + ["\(NumberText.counted(failures.count, "measurement")) failed, so there is no advice."]
        }
        return caveats + advice(whole)
    }

    static func distinct<Name: Equatable>(_ names: [Name]) -> [Name] {
        names.reduce(into: []) { found, name in if !found.contains(name) { found.append(name) } }
    }

    private func advice(_ whole: ComparisonConclusion) -> [String] {
        let (findings, doubt) = (whole.findings, whole.doubt(in: sideRows))
        let hasLoss = sideRows.contains { $0.matters && $0.verdict == .worse }
        switch kind {
        case .peers, .kafka, .keys, .records, .runs: return findings
        case .aa:
            let wrong = rows.filter(\.differs).map { "“\($0.row)”" }
            guard !wrong.isEmpty else { return findings + ["That is right, because these sides are equal."] }
            return [
                "Repeat this before you trust a comparison on this machine: identical sides seemed to differ in "
                    + ComparisonText.listed(wrong) + "."
            ]
        case .security:
            return hasLoss
                ? findings + ["Plan for that cost when you secure a cluster."]
                : ["Secure the cluster: no cost that matters was found."] + findings + doubt
        case .commits:
            return hasLoss
                ? ["Find out why \(otherName) is worse before you ship it."] + findings
                : ["\(otherName) shows no regression that matters."] + findings + doubt
        default:
            guard baselineNames.count == 1 else { return findings }
            let isOpen = sideRows.contains { $0.verdict == .unclear || $0.verdict == .none }
            return whole.advice
                ?? findings + [isOpen ? "To see smaller differences, give a larger --budget." : "Any side will do."]
        }
    }
}
