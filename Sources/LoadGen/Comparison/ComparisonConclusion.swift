// What a comparison means, in plain sentences: first what to do, then what else differs. It claims a difference only
// for rows that have that verdict.
import LabKit

extension ComparisonReport {
    /// The most pairs of sides that the conclusion describes. Further pairs are only counted.
    private static let namedPairsMax: Int = 3

    private var baselineNames: [String] { Self.distinct(rows.map(\.baselineSide)) }
    private var otherNames: [String] { Self.distinct(rows.map(\.otherSide)) }

    /// The baseline's name, or a word for it if the rows have several.
    var baselineName: String { baselineNames.count == 1 ? baselineNames[0] : kind == .peers ? "peer" : "baseline" }
    /// The name of the side that is compared with the baseline, or a word for it if there are several.
    var otherName: String { otherNames.count == 1 ? otherNames[0] : kind == .peers ? "Strata" : "other side" }
    /// Whether all rows compare the same two sides.
    var isOnePair: Bool { baselineNames.count == 1 && otherNames.count == 1 }

    /// `uring against posix`; the kind if nothing was measured.
    var sidesText: String {
        guard !rows.isEmpty else { return kind.rawValue }
        return "\(otherNames.joined(separator: ", ")) against \(baselineNames.joined(separator: ", "))"
    }

    /// The one workload of `compare run`, which begins the names of its rows.
    private var subject: String? {
        guard kind == .run, let word = rows.first?.row.split(separator: " ").first.map(String.init) else { return nil }
        return rows.allSatisfy { $0.belongs(to: word) } ? word : nil
    }

    /// The name that `compare run` or its file gave the workload, or else the workload's own.
    var workloadName: String? {
        guard let subject else { return nil }
        let words = command ?? []
        let names = zip(words, words.dropFirst() + [""]).compactMap { word, next in
            word == "--name" ? next : word.hasPrefix("--name=") ? String(word.dropFirst("--name=".count)) : nil
        }
        return names.last ?? subject
    }

    /// A few sentences. A comparison that is not valid says so first, and gives no advice.
    package var conclusion: String { answer.joined(separator: " ") }

    /// The sentences of the conclusion; there is at least one.
    var answer: [String] {
        if let curveAnswer { return curveAnswer }
        guard !rows.isEmpty else { return ["Nothing was measured."] }
        guard isInterleaved else { return ["Stored runs can't prove a difference; for that, compare commits."] }
        if let choicesByLoad { return choicesByLoad }
        let caveats = [isValid ? nil : validity, inequality].compactMap(\.self)
        guard sideRows.contains(where: { $0.verdict != .none }) else {
            return caveats + ["There are too few blocks for a verdict. Measure at least \(PairedComparison.blocksMin)."]
        }
        guard isValid else { return caveats + findings }
        guard failures.isEmpty else {
            return caveats + findings
                + ["\(NumberText.counted(failures.count, "measurement")) failed, so there is no advice."]
        }
        return caveats + advice
    }

    static func distinct<Name: Equatable>(_ names: [Name]) -> [Name] {
        names.reduce(into: []) { found, name in if !found.contains(name) { found.append(name) } }
    }

    /// The rows by which sides are judged. Leaves out the generator's processor time, and details that only explain.
    var sideRows: [ComparisonRow] { rows.filter { !$0.row.hasSuffix("generator CPU") && $0.detail == nil } }

    var pairs: [SidePair] {
        let all = sideRows
        return Self.distinct(all.map { [$0.otherSide, $0.baselineSide] }).map { names in
            SidePair(side: names[0], baseline: names[1], rows: all.filter { [$0.otherSide, $0.baselineSide] == names })
        }
    }

    private var advice: [String] {
        let (all, doubt) = (sideRows, ComparisonChoice.doubt(in: sideRows, within: nil))
        let hasLoss = all.contains { $0.matters && $0.verdict == .worse }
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
                : ["Secure the cluster: no cost that matters was found."] + findings + [doubt].compactMap(\.self)
        case .commits:
            return hasLoss
                ? ["Find out why \(otherName) is worse before you ship it."] + findings
                : ["\(otherName) shows no regression that matters."] + findings + [doubt].compactMap(\.self)
        default: return choice
        }
    }

    private var choice: [String] {
        guard baselineNames.count == 1 else { return findings }
        guard let choice = ComparisonChoice(among: pairs) else {
            let isOpen = sideRows.contains { $0.verdict == .unclear || $0.verdict == .none }
            return findings + [isOpen ? "To see smaller differences, give a larger --budget." : "Any side will do."]
        }
        let cause = ComparisonCause(of: choice.lead, among: rows)
        return choice.sentences(for: workloadName, within: subject, reason: cause.clauses.first)
            + explanation(cause, of: choice.pair.name) + choice.remarks(within: subject)
            + findings(of: pairs.filter { $0.side != choice.pair.side })
    }

    /// A sentence with the second cause, or one that says that the counters show no cause. May be empty.
    private func explanation(_ cause: ComparisonCause, of side: String) -> [String] {
        let clauses = cause.clauses
        guard !clauses.isEmpty else { return cause.hasCounters ? ["The servers' own counters don't show why."] : [] }
        return clauses.dropFirst().prefix(1).map { "Also, with \(side) \($0)." }
    }

    /// What differs and why, without advice.
    var findings: [String] {
        let all = pairs
        func small(_ rows: [ComparisonRow]) -> [String] {
            [ComparisonChoice.smallDifference(in: rows, within: subject)].compactMap(\.self)
        }
        guard let first = all.firstIndex(where: { !$0.mattering.isEmpty }) else {
            return noDifference + small(sideRows)
        }
        // Mention a small difference only if no large one goes in the same direction.
        let told = sideRows.filter(\.matters).map(\.verdict)
        let cause = ComparisonCause(of: all[first].mattering[0], among: rows)
        var sentences = all[first].findings(within: subject, reason: cause.clauses.first)
        sentences.insert(contentsOf: explanation(cause, of: all[first].name), at: 1)
        return sentences + findings(of: Array(all[..<first] + all[(first + 1)...]))
            + small(sideRows.filter { !told.contains($0.verdict) })
    }

    /// Describes the pairs after the first. It also names sides without a difference, so that no side seems forgotten.
    private func findings(of others: [SidePair]) -> [String] {
        let differing = others.filter { !$0.mattering.isEmpty }
        let named = differing.prefix(Self.namedPairsMax - 1)
        var sentences = named.flatMap { $0.findings(within: subject) }
        if differing.count > named.count {
            sentences.append("The table has \(NumberText.counted(differing.count - named.count, "more side")).")
        }
        let equal = others.filter(\.mattering.isEmpty).map { "\($0.name) against \(ComparisonText.named($0.baseline))" }
        guard !equal.isEmpty else { return sentences }
        let listed = equal.count > Self.namedPairsMax ? "\(equal.count) other sides" : ComparisonText.listed(equal)
        return sentences + ["No difference that matters was found for \(listed)."]
    }

    private var noDifference: [String] {
        let sides = ComparisonText.listed((baselineNames + otherNames).map(ComparisonText.named))
        let first = "No difference that matters was found between \(sides)\(workloadName.map { " for " + $0 } ?? "")."
        let unclear = sideRows.filter { $0.verdict == .unclear }
        let candidates = unclear.contains(where: \.leads) ? unclear.filter(\.leads) : unclear
        let ends = candidates.flatMap { row in [row.low, row.high].compactMap(\.self).map { (row: row, ratio: $0) } }
        guard let widest = ends.max(by: { max($0.ratio, 1 / $0.ratio) < max($1.ratio, 1 / $1.ratio) }) else {
            return [first]
        }
        let (size, topic) = (widest.row.size(of: widest.ratio), widest.row.topic(within: subject))
        return [first, "A difference of up to \(size) in \(topic) is not ruled out."]
    }
}
