// A row's proven difference as part of a sentence, and whether it is large enough to choose a side by it.
import LabKit

extension ComparisonRow {
    /// The least change that matters. Tails, processor time and memory vary more between loads than a primary row.
    var effectMin: Double { leads ? 0.05 : 0.10 }

    /// Whether the difference is proven, and large enough for advice.
    var matters: Bool { differs && abs((quantity.isLessBetter ? 1 / ratio : ratio) - 1) >= effectMin }

    /// False for the generator's processor time, and for details that only explain.
    var judgesSides: Bool { detail == nil && !row.hasSuffix("generator CPU") }

    /// The words after the side's name: `is 2.3 times as fast as posix`, `needs 18 % less peak memory`.
    /// - Parameter subject: the measurement that the sentence has named already, if any.
    func claim(within subject: String?, namesBaseline: Bool = true) -> String {
        let (label, amount) = (label(within: subject), size(of: ratio).replacing("×", with: " times"))
        let place = label.isEmpty ? "" : " in “\(label)”"
        let name = ComparisonText.named(baselineSide)
        let than = namesBaseline ? " than \(name)" : ""
        guard !quantity.isSpeed else {
            guard verdict == .better, amount.hasSuffix("times") else { return "is \(amount) \(word)\(than)\(place)" }
            return "is \(amount) as fast\(namesBaseline ? " as \(name)" : "")\(place)"
        }
        if let noun = Self.nouns[label] { return "needs \(amount) \(word) \(noun)\(than)" }
        let noun = quantity == .memory ? " memory" : [.cost, .processor].contains(quantity) ? " processor time" : ""
        return "needs \(amount) \(word)\(noun)\(than)\(place)"
    }

    /// A sentence about the bad blocks that the estimate of a primary row leaves out; nil if there are none.
    var outlierText: String? {
        guard leads, verdict != .none, let outliers = comparison?.badOutliers, let worst = outliers.first else {
            return nil
        }
        return
            "In \(outliers.count) of \(samples.side.count) blocks, \(ComparisonText.named(otherSide)) was worse by up "
            + "to \(size(of: worst)) in “\(row)”; the estimate leaves such outliers out."
    }

    /// `speed`, `processor time`, `“p99”`.
    func topic(within subject: String?) -> String {
        let label = label(within: subject)
        return label.isEmpty ? "speed" : Self.nouns[label] ?? "“\(label)”"
    }

    private static let nouns: [String: String] = [
        "server CPU": "processor time", "peak memory": "peak memory", "resident memory": "resident memory",
        "memory without file pages": "memory (without file pages)",
    ]

    private func label(within subject: String?) -> String {
        guard let subject, belongs(to: subject) else { return row }
        return String(row.dropFirst(subject.count + 1))
    }

    /// Whether this is a row of that measurement.
    func belongs(to measurement: String) -> Bool { row == measurement || row.hasPrefix(measurement + " ") }

    /// Orders rows by importance: primary rows first, then by the size of the difference.
    static func byWeight(_ first: ComparisonRow, _ second: ComparisonRow) -> Bool {
        first.leads == second.leads ? first.factor > second.factor : first.leads
    }
}
