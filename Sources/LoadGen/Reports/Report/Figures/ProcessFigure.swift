// What the client and each node used during the whole run: processors above, memory below, one line a process.

/// Resources by process over time, for up to six processes of a run.
struct ProcessFigure: Sendable {
    private static let width = 480.0
    private static let left = 52.0
    private static let right = 420.0
    private static let processesMax = 6

    let series: RunSeries

    /// Inserts nil where the process was not running, which leaves a gap in the curve.
    private static func unbroken(_ points: [ProcessSeries.Point]) -> [ProcessSeries.Point?] {
        let steps = zip(points, points.dropFirst()).map { $1.atSeconds - $0.atSeconds }
        let usual = Sample(steps).median ?? 1
        var all: [ProcessSeries.Point?] = []
        for (index, point) in points.enumerated() {
            if index > 0, steps[index - 1] > 2.5 * usual { all.append(nil) }
            all.append(point)
        }
        return all
    }

    /// The rendered figure.
    var drawing: Drawing {
        var drawing = Drawing(
            width: Self.width, height: 258, label: "processor time and memory of each process over time")
        let processes = series.processes.prefix(Self.processesMax)
        let end = processes.flatMap(\.points).map(\.atSeconds).max() ?? 1
        let time = Scale(.linear, 0...max(end, 0.1), from: Self.left, to: Self.right)
        let panels: [(title: String, top: Double, value: (ProcessSeries.Point) -> Double)] = [
            ("processors busy", 18, { $0.processors }),
            ("resident memory, MiB", 138, { Double($0.residentBytes) / 1_048_576 }),
        ]
        for panel in panels {
            let highest = processes.flatMap(\.points).map(panel.value).max() ?? 1
            let scale = Scale.fromZero(to: highest, from: panel.top + 92, to: panel.top)
            for fault in series.faults {
                drawing.rectangle(
                    "fault", (time.place(fault.fromSeconds), scale.from), (time.place(fault.untilSeconds), scale.to),
                    title: fault.fault)
            }
            drawing.rules(scale, count: 4, left: Self.left, right: Self.right) { Scale.label($0, .count) }
            drawing.text("strong", panel.title, (Self.left, panel.top - 6))
            var ends: [(place: Double, style: String, name: String)] = []
            for (index, process) in processes.enumerated() {
                let places = Self.unbroken(process.points).map { point in
                    point.map { (x: time.place($0.atSeconds), y: scale.place(panel.value($0))) }
                }
                drawing.curve("c\(index + 1)", places)
                if let last = places.last ?? nil { ends.append((last.y + 4, "c\(index + 1)", process.process)) }
            }
            var lowest = -Double.infinity
            for end in ends.sorted(by: { $0.place < $1.place }) {
                lowest = max(end.place, lowest + 12)
                drawing.text(end.style, end.name, (Self.right + 5, lowest))
            }
        }
        for tick in time.ticks(6) {
            drawing.text("", Scale.label(tick, .seconds) + (tick == 0 ? " s" : ""), (time.place(tick), 248), .middle)
        }
        return drawing
    }
}
