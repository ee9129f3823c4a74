// Reports a load whose rate changes, or a replay, in the terminal and in report.html.
import Base

enum CourseReport {
    private static let columns: [String] = ["seconds", "offered/s", "reached/s", "p50", "p99", "max ms", "waiting"]

    private static func cells(_ part: LoadCourse.Interval) -> [String] {
        let span = [part.fromSeconds, part.untilSeconds].map(LoadCourse.text(seconds:)).joined(separator: "–")
        return [span] + [part.offeredPerSecond, part.reachedPerSecond].map(NumberText.rate)
            + [part.p50Seconds, part.p99Seconds, part.maximumSeconds].map(NumberText.milliseconds)
            + [NumberText.grouped(part.waiting)]
    }

    private static func sentences(_ row: ScenarioResult) -> [String] {
        (row.course?.recoveries.map(\.text) ?? []) + (row.replay?.sentences ?? [])
    }

    /// Empty for a run at one rate.
    static func text(_ report: RunReport) -> String {
        var text = ""
        for row in report.scenarios where row.course != nil || row.replay != nil {
            text += "\n"
            if let course = row.course {
                var table = TextTable(columns, rightAligned: Set(columns.indices))
                for part in course.parts { table.add(cells(part)) }
                text += "Over time, by the operations' scheduled start:\n" + table.lines.map { $0 + "\n" }.joined()
            }
            text += sentences(row).map { $0.printable + "\n" }.joined()
        }
        return text
    }

    static func figure(_ report: RunReport) -> RunFigure? {
        guard let course = report.scenarios.lazy.compactMap(\.course).first, !course.intervals.isEmpty else {
            return nil
        }
        return RunFigure(
            name: "course", title: "Rate and latency over time", drawing: CourseFigure(course).drawing,
            caption: "Each latency is drawn at its operation's scheduled start. Where the reached rate is below the "
                + "offered one, a queue grows."
                + (course.recoveries.isEmpty ? "" : " A band shows the time to recover."))
    }

    /// A section of report.html; empty for a run at one rate.
    static func section(_ report: RunReport) -> String {
        guard let row = report.scenarios.first(where: { $0.course != nil || $0.replay != nil }) else { return "" }
        var text = Page.paragraphs(sentences(row))
        if let course = row.course, let figure = figure(report) {
            text += "<div class=\"figures\">\n" + Page.figure(figure.drawing, figure.caption)
            text += Page.table(columns.map { Page.Column($0) }, course.parts.map(cells)) + "</div>\n"
        }
        return Page.folded(row.replay == nil ? "The changing rate" : "The replay", text, isOpen: true)
    }
}
