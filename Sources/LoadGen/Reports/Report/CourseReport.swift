// Reports a load whose rate changes, or a replay, in the terminal, in report.html and in run.prom.
import Base
internal import Telemetry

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

    /// Times and rates are values, because a label would have unbounded cardinality.
    static func render(_ report: RunReport, _ identity: PrometheusReport.Labels, _ text: inout PrometheusText) {
        guard let row = report.scenarios.first(where: { $0.course != nil || $0.replay != nil }) else { return }
        let labels = identity + [("scenario", row.scenario)]
        func gauge<Item>(_ name: String, _ help: String, _ items: [Item], by label: String, _ value: (Item) -> Double?)
        {
            for (index, item) in items.enumerated() {
                guard let number = value(item) else { continue }
                text.family(name, .gauge, help)
                text.sample(name, labels + [(label, String(index + 1))], number)
            }
        }
        func part(_ name: String, _ help: String, _ value: (LoadCourse.Interval) -> Double?) {
            gauge(name, help, row.course?.parts ?? [], by: "part", value)
        }
        func fall(_ name: String, _ help: String, _ value: (LoadCourse.Recovery) -> Double?) {
            gauge(name, help, row.course?.recoveries ?? [], by: "fall", value)
        }
        part("loadgen_course_start_seconds", "When a part of the window begins.", \.fromSeconds)
        part("loadgen_course_offered_operations_per_second", "Offered rate in a part.", \.offeredPerSecond)
        part("loadgen_course_reached_operations_per_second", "Reached rate in a part.", \.reachedPerSecond)
        part("loadgen_course_response_p50_seconds", "Median response time of operations due in a part.", \.p50Seconds)
        part("loadgen_course_response_p99_seconds", "p99 response time of operations due in a part.", \.p99Seconds)
        part("loadgen_course_response_max_seconds", "Longest response time of a part.", \.maximumSeconds)
        part("loadgen_course_waiting_operations", "Operations still waiting at the end of a part.") {
            Double($0.waiting)
        }
        fall("loadgen_recovered", "1 when the latency became usual again after the rate fell.") {
            $0.seconds == nil ? 0 : 1
        }
        fall("loadgen_recovery_seconds", "Time to recover; without a recovery, the whole time observed.") {
            $0.secondsAtLeast
        }
        guard let replay = row.replay else { return }
        let name = "loadgen_replay_commands_total"
        text.family(name, .counter, "Commands of a trace that were left out, or sent in a simpler form.")
        for (treatment, commands) in [("skipped", replay.skipped), ("simplified", replay.simplified)] {
            text.sample(name, labels + [("treatment", treatment)], commands.reduce(0) { $0 + Double($1.count) })
        }
    }
}
