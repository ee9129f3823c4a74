// A load whose rate changes. The upper panel shows the offered and the reached rate, the lower one the latency.

struct CourseFigure {
    private static let columns: Double = 60
    private static let left: Double = 52
    private static let right: Double = 470
    private static let bottom: Double = 262

    private let course: LoadCourse
    private let points: [LoadCourse.Interval]
    private let time: Scale

    init(_ course: LoadCourse) {
        self.course = course
        points = course.joined { _ in course.seconds / Self.columns }
        time = Scale(.linear, 0...max(course.seconds, 0.1), from: Self.left, to: Self.right)
    }

    var drawing: Drawing {
        var drawing = Drawing(width: 480, height: 286, label: "offered rate, reached rate and latency over time")
        rates(&drawing)
        latencies(&drawing)
        drawing.marks(time, count: 6, bottom: Self.bottom) { Scale.label($0, .seconds) + ($0 == 0 ? " s" : "") }
        return drawing
    }

    private func rates(_ drawing: inout Drawing) {
        let highest = points.map { max($0.offeredPerSecond, $0.reachedPerSecond) }.max() ?? 0
        let scale = Scale.fromZero(to: highest, from: 120, to: 22)
        frame("operations/s", scale, .count, legend: [("c5", "offered"), ("c1", "reached")], &drawing)
        func steps(_ rate: (LoadCourse.Interval) -> Double) -> [Drawing.Point] {
            points.flatMap { point in
                [point.fromSeconds, point.untilSeconds].map { (x: time.place($0), y: scale.place(rate(point))) }
            }
        }
        drawing.area("c1", steps(\.reachedPerSecond), base: scale.from)
        drawing.curve("c5 thick", steps(\.offeredPerSecond))
        drawing.curve("c1", steps(\.reachedPerSecond))
        for point in points where point.failed > 0 {
            drawing.dot("c2", (middle(of: point), scale.from), radius: 2.5, title: "\(point.failed) failed")
        }
    }

    private func latencies(_ drawing: inout Drawing) {
        guard let low = points.compactMap(\.p50Seconds).min(), let high = points.compactMap(\.maximumSeconds).max()
        else { return }
        let ends = [low / 2, high * 1.5]
        let scale = Scale(.logarithmic, min(ends[0], ends[1])...max(ends[0], ends[1]), from: Self.bottom, to: 148)
        frame("response time", scale, .duration, legend: [("c3", "p50"), ("c2", "p99"), ("c4", "max")], &drawing)
        let lines: [(style: String, value: (LoadCourse.Interval) -> Double?)] = [
            ("c4 thin", { $0.maximumSeconds }), ("c2", { $0.p99Seconds }), ("c3", { $0.p50Seconds }),
        ]
        for line in lines {
            drawing.curve(
                line.style, points.map { point in line.value(point).map { (x: middle(of: point), y: scale.place($0)) } }
            )
        }
    }

    private func middle(of point: LoadCourse.Interval) -> Double { time.place(point.fromSeconds + point.seconds / 2) }

    /// Draws a panel's bands, rules, title and legend.
    private func frame(
        _ title: String, _ scale: Scale, _ unit: Scale.Unit, legend: [(style: String, name: String)],
        _ drawing: inout Drawing
    ) {
        for recovery in course.recoveries {
            let until = recovery.atSeconds + recovery.secondsAtLeast
            drawing.rectangle(
                "fault", (time.place(recovery.atSeconds), scale.from), (time.place(until), scale.to),
                title: recovery.text)
        }
        drawing.rules(scale, count: 4, left: Self.left, right: Self.right) { Scale.label($0, unit) }
        drawing.text("strong", title, (Self.left, scale.to - 8))
        var end = Self.right
        for entry in legend.reversed() {
            drawing.text(entry.style, entry.name, (end, scale.to - 8), .end)
            end -= 7 * Double(entry.name.count) + 14
        }
    }
}
