// One trial of a failover, millisecond by millisecond: the running count of acknowledged writes, with the fault and the
// gap marked.

/// The acknowledged writes around one fault.
struct GapFigure {
    let timeline: FailoverResult.Timeline
    let gapSeconds: Double
    let fault: String

    private static let left: Double = 52
    private static let right: Double = 456
    private static let top: Double = 36
    private static let bottom: Double = 170

    var drawing: Drawing {
        var drawing = Drawing(width: 480, height: 204, label: "acknowledged writes around the fault")
        let step = timeline.stepSeconds * 1000
        let from = timeline.fromSeconds * 1000
        let until = from + step * Double(timeline.acknowledged.count)
        let time = Scale(.linear, from...max(from, until), from: Self.left, to: Self.right)
        let total = timeline.acknowledged.reduce(0) { $0 + Double($1) }
        let count = Scale.fromZero(to: total, from: Self.bottom, to: Self.top)
        let begin = time.place(timeline.gapFromSeconds * 1000)
        let end = time.place((timeline.gapFromSeconds + gapSeconds) * 1000)
        drawing.rectangle("fault", (begin, Self.top), (end, Self.bottom))
        drawing.text("strong", "writes acknowledged so far", (Self.left, 12))
        drawing.rules(count, count: 4, left: Self.left, right: Self.right) { Scale.label($0, .count) }
        drawing.marks(time, count: 8, bottom: Self.bottom) { Scale.label($0, .seconds) }
        drawing.text("", "milliseconds since the \(fault)", ((Self.left + Self.right) / 2, Self.bottom + 30), .middle)
        drawing.line("axis", (time.place(0), Self.top), (time.place(0), Self.bottom))
        let label = "no answer for \(NumberText.milliseconds(gapSeconds)) ms"
        drawing.text("c2", label, ((begin + end) / 2, Self.top - 6), .middle)
        var sum: Double = 0
        var points: [Drawing.Point?] = [(x: Self.left, y: Self.bottom)]
        for (index, acknowledged) in timeline.acknowledged.enumerated() {
            sum += Double(acknowledged)
            points.append((x: time.place(from + step * Double(index + 1)), y: count.place(sum)))
        }
        drawing.curve("c1", points)
        return drawing
    }
}
