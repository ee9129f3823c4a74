// The rows of one side against one baseline, and which pair decides among several. Only a proven difference that
// matters chooses a side.
import LabKit

struct SidePair {
    let side: String
    let baseline: String
    let rows: [ComparisonRow]
    /// The rows whose difference matters, the most important first.
    let mattering: [ComparisonRow]

    /// The side, as a sentence names it.
    var name: String { ComparisonText.named(side) }
    /// The side or the baseline, whichever the most important difference speaks for.
    var preferred: String { mattering.first?.verdict == .better ? side : baseline }
    /// The most important difference that speaks against ``preferred``.
    var drawback: ComparisonRow? { mattering.first { $0.verdict != mattering[0].verdict } }

    /// The products of the ratios that matter: of the primary rows, and of all. An unproven ratio may be noise.
    private var score: (primary: Double, all: Double) {
        (mattering.filter(\.leads).reduce(1) { $0 * $1.ratio }, mattering.reduce(1) { $0 * $1.ratio })
    }

    static func all(in rows: [ComparisonRow]) -> [SidePair] {
        ComparisonReport.distinct(rows.map { [$0.otherSide, $0.baselineSide] }).map { names in
            let own = rows.filter { [$0.otherSide, $0.baselineSide] == names }
            let mattering = own.filter(\.matters).sorted(by: ComparisonRow.byWeight)
            return SidePair(side: names[0], baseline: names[1], rows: own, mattering: mattering)
        }
    }

    /// Nil if no difference matters. The pairs must have one baseline.
    static func deciding(among pairs: [SidePair]) -> SidePair? {
        let gaining = pairs.filter { $0.mattering.first?.verdict == .better }.sorted { $0.score > $1.score }
        // A side without a loss goes first, unless only another one gains in a primary row.
        let safe = gaining.first { $0.drawback == nil && ($0.score.primary > 1 || gaining[0].score.primary <= 1) }
        return safe ?? gaining.first ?? pairs.filter { !$0.mattering.isEmpty }.min { $0.score < $1.score }
    }
}
