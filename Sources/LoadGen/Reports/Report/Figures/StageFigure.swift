// Where one write's time goes: a bar with a legend for the page, and a table for the terminal.
import Base

struct StageFigure {
    private static let width: Double = 480
    private static let lineHeight: Double = 18
    private static let legendTop: Double = 66
    /// In the order of the stages' names.
    private static let colours: [String] = ["c5", "c2", "c1", "c3", "c6", "c4", "heat"]

    private let scenario: String
    private let stages: WriteStages

    /// One for each scenario that has stages.
    static func all(of scenarios: [ScenarioResult]) -> [StageFigure] {
        scenarios.compactMap { result in result.stages.map { StageFigure(scenario: result.scenario, stages: $0) } }
    }

    var figure: RunFigure {
        let total = NumberText.milliseconds(stages.totalSeconds)
        let scope = stages.clientSeconds == nil ? " in the servers" : ""
        return RunFigure(
            name: "stages-\(scenario)", title: "\(scenario): \(total) ms\(scope)", drawing: drawing,
            caption: "The mean of \(NumberText.grouped(stages.writes)) writes.")
    }

    private var drawing: Drawing {
        let height = Self.legendTop + Self.lineHeight * Double(stages.parts.count) - 10
        var drawing = Drawing(width: Self.width, height: height, label: "the stages of one write of \(scenario)")
        let columns: [Double] = [330, 385, Self.width]
        for (head, place) in zip(["mean ms", "share", "p99 at most"], columns) {
            drawing.text("", head, (place, Self.legendTop - Self.lineHeight), .end)
        }
        var left: Double = 0
        for (line, part) in stages.parts.enumerated() {
            let known = WriteStages.names.firstIndex { $0.stage == part.stage }
            let colour = known.map { Self.colours[$0] } ?? "heat"
            let share = stages.totalSeconds > 0 ? part.meanSeconds / stages.totalSeconds : 0
            drawing.rectangle(colour, (left, 2), (left + share * Self.width, 28), title: part.stage)
            left += share * Self.width
            let base = Self.legendTop + Self.lineHeight * Double(line)
            drawing.rectangle(colour, (0, base - 10), (10, base))
            drawing.text("strong", known.map { WriteStages.names[$0].place } ?? part.stage, (16, base))
            let cells = [
                NumberText.milliseconds(part.meanSeconds), "\(NumberText.fixed(100 * share, 0)) %",
                Self.bound(of: part).map { "\($0) ms" } ?? "–",
            ]
            for (cell, place) in zip(cells, columns) { drawing.text("strong", cell, (place, base), .end) }
        }
        return drawing
    }

    /// `0.05`, `2`: a bucket's bound has one digit.
    private static func bound(of part: WriteStages.Part) -> String? {
        part.p99BoundSeconds.map { NumberText.fixed(1000 * $0, 2).replacing(/\.?0+$/, with: "") }
    }

    /// A line for each scenario; empty if none has stages.
    static func text(of scenarios: [ScenarioResult]) -> String {
        let figures = all(of: scenarios)
        guard !figures.isEmpty else { return "" }
        let names = WriteStages.names.map(\.stage).filter { name in
            figures.contains { $0.stages.parts.contains { $0.stage == name } }
        }
        var table = TextTable([""] + names + ["sum"], rightAligned: Set(1...names.count + 1))
        for figure in figures {
            let cells = names.map { name -> String in
                guard let part = figure.stages.parts.first(where: { $0.stage == name }) else { return "–" }
                return NumberText.milliseconds(part.meanSeconds) + (bound(of: part).map { " (\($0))" } ?? "")
            }
            // No line begins with a scenario's name, because scripts look for its row that way.
            table.add(["in \(figure.scenario)"] + cells + [NumberText.milliseconds(figure.stages.totalSeconds)])
        }
        return "\nWhere one write's time goes: mean ms of each stage (upper bound of its p99)\n"
            + table.lines.map { $0 + "\n" }.joined()
            + (names.contains(WriteStages.untimed)
                ? "\"outside\" is the time spent \(WriteStages.untimedPlaces).\n" : "")
    }
}
