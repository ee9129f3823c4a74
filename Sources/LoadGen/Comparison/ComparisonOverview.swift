// The title and the one small table that stand with the conclusion on a comparison's first screen. All is plain text.
import LabKit

struct ComparisonOverview {
    /// The most rows of the table. More would not fit on the screen.
    private static let rowsMax: Int = 8

    /// `ycsb-a: uring against posix`
    let title: String
    /// What was compared: the question that a preset answers, or the user's own command.
    let subject: String?
    let head: [String]
    let rows: [[String]]
    /// The columns that are aligned as numbers.
    let numbers: Range<Int>
    /// How to read the table.
    let caption: String

    init(_ result: ComparisonReport) {
        let name = result.workloadName ?? result.kind.rawValue
        title = result.curve?.title ?? (result.rows.isEmpty ? "Compared: \(name)" : "\(name): \(result.sidesText)")
        subject = Self.questions[result.kind] ?? ComparisonText.command(result)
        numbers = result.curve?.numberColumns ?? 0..<0
        if let curve = result.curve {
            (head, rows) = curve.table(rows: result.rows)
            caption =
                "The true value likely lies in the brackets. A chart shows that range as a bar, which ends in "
                + "an arrow if it goes beyond the axis."
            return
        }
        let advice = result.loadAdvice
        let brackets = "Brackets hold the likely range. “Not clear” means that there may be no difference."
        guard advice.isEmpty else {
            let sides = ComparisonReport.distinct(advice.flatMap { $0.conclusion.pairs.map(\.side) })
            head = ["load", "use"] + sides.map { "\($0) against \(result.baselineName)" }
            rows = advice.map { each in
                [each.load.purpose, each.conclusion.choice?.preferred ?? "any"]
                    + sides.map { Self.summary(of: $0, in: each) }
            }
            caption = "Each cell first compares the operations per second. " + brackets
            return
        }
        let all = result.sideRows
        let shown = all.count <= Self.rowsMax ? all : Self.weightiest(of: all)
        head = ["row", result.baselineName, result.otherName, "\(result.otherName) is"]
        rows = shown.map { row in
            let names = result.isOnePair ? ["", ""] : [row.baselineSide + ": ", row.otherSide + ": "]
            return [
                row.row, names[0] + ComparisonText.figure(row.baseline, of: row),
                names[1] + ComparisonText.figure(row.other, of: row), row.findingText,
            ]
        }
        let part = shown.count < all.count ? "These are \(shown.count) of \(all.count) rows. " : ""
        caption = part + (shown.contains { $0.verdict != .none } ? brackets : "")
    }

    private static let questions: [ComparisonKind: String] = [
        .backends: "How should a server reach its disk (--io): by ordinary system calls (posix, the default), "
            + "or by io_uring?",
        .allocators: "How should the store get the memory of its memtables, which hold the newest writes "
            + "(--allocator): from an arena (the default), from jemalloc, or from the system's malloc?",
        .engines: "Which engine should the store have (--engine)?",
        .transports: "How should the nodes talk to each other (--transport)?",
        .security: "What do TLS (tls) and TLS with permissions (full) cost?",
    ]

    /// The primary row, then each other difference that matters.
    private static func summary(of side: String, in advice: LoadAdvice) -> String {
        guard let pair = advice.conclusion.pairs.first(where: { $0.side == side }) else { return "–" }
        let others = pair.mattering.filter { !$0.leads }.map {
            "\($0.topic(within: advice.load.name)): \($0.difference($0.word, hasInterval: false))"
        }
        return (pair.rows.filter(\.leads).map(\.findingText) + others).joined(separator: "; ")
    }

    /// Each pair's largest gain and loss, then primary rows, then other differences; in the order of `rows`.
    private static func weightiest(of rows: [ComparisonRow]) -> [ComparisonRow] {
        let mattering = rows.filter(\.matters).sorted(by: ComparisonRow.byWeight)
        var seen: Set<[String]> = []
        let extremes = mattering.filter { seen.insert([$0.otherSide, $0.baselineSide, $0.verdict.rawValue]).inserted }
        let chosen = ComparisonReport.distinct(extremes + rows.filter(\.leads) + mattering).prefix(rowsMax)
        return rows.filter(chosen.contains)
    }
}
