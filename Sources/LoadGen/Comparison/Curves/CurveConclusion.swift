// What a curve means, in a few sentences: which side is better at which values, and which value is best. It claims a
// difference only where the blocks prove one.
import LabKit

extension Curve {
    /// The most sides whose best value the conclusion names.
    private static let describedSidesMax: Int = 3

    /// - Parameter rows: the comparisons of the sides.
    func findings(rows: [ComparisonRow]) -> [String] {
        guard let figure = figures.first else { return ["Nothing was measured."] }
        let sentences =
            sides.dropFirst().compactMap { differences(of: $0, in: figure, rows: rows) }
            + sides.prefix(Self.describedSidesMax).flatMap { shape(of: $0, in: figure) }
        return sentences.isEmpty ? ["One value is too few for a curve."] : sentences
    }

    func comparison(at point: Point, among rows: [ComparisonRow]) -> ComparisonRow? {
        rows.first { $0.row == point.row && $0.otherSide == point.side }
    }

    /// `Against posix, uring is faster by 20 % at clients=64 and the same at clients=1.`
    private func differences(of side: String, in figure: String, rows: [ComparisonRow]) -> String? {
        let found = line(figure, of: side).compactMap { point in
            comparison(at: point, among: rows).map { (value: point.value, row: $0) }
        }
        guard let baseline = found.first?.row.baselineSide else { return nil }
        var clauses = found.filter(\.row.differs).map {
            "\($0.row.difference($0.row.word, hasInterval: false)) at \(option.label($0.value))"
        }
        for (verdicts, words) in [([Verdict.same], "the same"), ([.unclear, .none], "not clearly different")] {
            let values = found.filter { verdicts.contains($0.row.verdict) }.map(\.value)
            if !values.isEmpty { clauses.append("\(words) at \(option.label(ComparisonText.listed(values)))") }
        }
        return "Against \(baseline), \(side) is \(ComparisonText.listed(clauses))."
    }

    /// `The rate is highest at clients=64: 41 000 ops/s, 12 times that at clients=1.`
    private func shape(of side: String, in figure: String) -> [String] {
        let points = line(figure, of: side)
        let ranked = points.sorted { $0.quantity.isLessBetter ? $0.estimate < $1.estimate : $0.estimate > $1.estimate }
        guard let best = ranked.first, let worst = ranked.last, ranked.count > 1 else { return [] }
        let subject = (sides.count > 1 ? "With \(side), the " : "The ") + figure
        // The best point is chosen by the data, so every pair is a chance to be wrong.
        let pairs = ranked.indices.flatMap { better in
            ranked.indices.dropFirst(better + 1).compactMap { worse in
                ranked[better].comparison(with: ranked[worse]).map { (better: better, worse: worse, comparison: $0) }
            }
        }
        let beaten = zip(pairs, VerdictRule.judge(pairs.map(\.comparison)))
            .filter { $0.better == 0 && $1.verdict == .better }.map { ranked[$0.0.worse] }
        guard let last = beaten.last else {
            return [
                "\(subject) is between \(worst.text) at \(option.label(worst.value)) and \(best.text) at "
                    + "\(option.label(best.value)), but no value is clearly the best."
            ]
        }
        let factor = max(best.estimate / last.estimate, last.estimate / best.estimate)
        let size =
            best.quantity.isLessBetter
            ? "against \(last.text)" : "\(NumberText.fixed(factor, factor < 2 ? 2 : factor < 10 ? 1 : 0)) times that"
        let (there, elsewhere) = (option.label(best.value), option.label(last.value))
        var sentences = [
            "\(subject) is \(best.quantity.isLessBetter ? "lowest" : "highest") at \(there): \(best.text), \(size) at "
                + "\(elsewhere)."
        ]
        let near = points.filter { $0 != best && !beaten.contains($0) }.map(\.value)
        if !near.isEmpty {
            sentences.append("It is not clearly worse at \(option.label(ComparisonText.listed(near))).")
        }
        if figure != "p99", let before = point("p99", of: side, at: last.value),
            let after = point("p99", of: side, at: best.value)
        {
            sentences.append("The p99 is \(after.text) at \(there), and \(before.text) at \(elsewhere).")
        }
        return sentences
    }
}

extension Curve.Point {
    /// `41 000 ops/s`
    var text: String { "\(ComparisonText.figure(estimate)) \(quantity.rawValue)" }

    /// `41 000 (39 000 … 43 000)`
    var intervalText: String {
        guard let low, let high else { return ComparisonText.figure(estimate) }
        return "\(ComparisonText.figure(estimate)) (\(ComparisonText.figure(low)) … \(ComparisonText.figure(high)))"
    }
}

extension ComparisonReport {
    /// The findings of the curve, and what weakens them.
    func findings(of curve: Curve) -> [String] {
        let missing = curve.option.values.filter { value in !curve.points.contains { $0.value == value } }
        var sentences: [String] = []
        let durabilities = (sides ?? []).compactMap { $0.settings["durability"] }
        if let changing = durabilities.first(where: { $0.contains(Side.settingSeparator) }) {
            sentences.append("The durability changes along the curve (\(changing)).")
        }
        if isValid || curve.points.isEmpty { sentences += curve.findings(rows: rows) }
        if !missing.isEmpty, !curve.points.isEmpty {
            sentences.append("Nothing was measured at \(curve.option.label(ComparisonText.listed(missing))).")
        }
        return sentences
    }
}
