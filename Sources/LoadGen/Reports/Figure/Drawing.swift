// The SVG elements of report figures. Colours are CSS classes of `FigureStyle`, so a figure looks the same in a page
// and in a standalone file. A drawing has no external references.
import Base

/// One drawing, under construction. Later elements cover earlier ones.
public struct Drawing: Hashable, Sendable {
    /// A position in SVG units, measured from the top left corner.
    public typealias Point = (x: Double, y: Double)

    /// The horizontal alignment of a text.
    public enum Anchor: String, Sendable {
        /// The start, the middle or the end of the text lies at the given point.
        case start, middle, end
    }

    /// The width in SVG units.
    public let width: Double
    /// The height in SVG units.
    public internal(set) var height: Double
    /// The description for screen readers.
    public let label: String
    /// The SVG elements added so far.
    public private(set) var content = ""

    /// Creates an empty drawing.
    public init(width: Double, height: Double, label: String) {
        self.width = width
        self.height = height
        self.label = label
    }

    /// Adds a straight line with the CSS classes in `style`.
    public mutating func line(_ style: String, _ from: Point, _ to: Point) {
        content += "<line class=\"\(style)\" x1=\"\(number(from.x))\" y1=\"\(number(from.y))\" "
        content += "x2=\"\(number(to.x))\" y2=\"\(number(to.y))\"/>"
    }

    /// Adds a rectangle between two corners, with `title` as its tooltip.
    public mutating func rectangle(_ style: String, _ corner: Point, _ opposite: Point, title: String? = nil) {
        let (left, top) = (min(corner.x, opposite.x), min(corner.y, opposite.y))
        content += "<rect class=\"\(style)\" x=\"\(number(left))\" y=\"\(number(top))\" "
        content += "width=\"\(number(abs(corner.x - opposite.x)))\" height=\"\(number(abs(corner.y - opposite.y)))\""
        content += title.map { "><title>\(Self.escaped($0))</title></rect>" } ?? "/>"
    }

    /// Adds a circle, with `title` as its tooltip.
    public mutating func dot(_ style: String, _ at: Point, radius: Double = 3, title: String? = nil) {
        content += "<circle class=\"\(style)\" cx=\"\(number(at.x))\" cy=\"\(number(at.y))\" r=\"\(number(radius))\""
        content += title.map { "><title>\(Self.escaped($0))</title></circle>" } ?? "/>"
    }

    /// A line through all points; a missing one leaves a gap. A point between two gaps becomes a dot.
    public mutating func curve(_ style: String, _ points: [Point?]) {
        for part in points.split(whereSeparator: { $0 == nil }) {
            let points = part.compactMap(\.self)
            if points.count == 1 { dot(style + " dot", points[0], radius: 2) }
            guard points.count > 1 else { continue }
            path(style + " curve", "M" + points.map { "\(number($0.x)) \(number($0.y))" }.joined(separator: "L"))
        }
    }

    /// Many rectangles of one style as one element.
    public mutating func cells(_ style: String, _ cells: [(corner: Point, width: Double, height: Double)]) {
        guard !cells.isEmpty else { return }
        let parts = cells.map { cell in
            "M\(number(cell.corner.x)) \(number(cell.corner.y))h\(number(cell.width))v\(number(cell.height))"
                + "h\(number(-cell.width))z"
        }
        path(style, parts.joined())
    }

    /// Adds plain text, escaping it for XML.
    public mutating func text(_ style: String, _ text: String, _ at: Point, _ anchor: Anchor = .start) {
        content += "<text class=\"\(style)\" x=\"\(number(at.x))\" y=\"\(number(at.y))\" "
        content += "text-anchor=\"\(anchor.rawValue)\">\(Self.escaped(text))</text>"
    }

    /// Draws a vertical axis: a rule from `left` to `right` at about `count` ticks, with a label to its left.
    mutating func rules(_ scale: Scale, count: Int, left: Double, right: Double, label: (Double) -> String) {
        for tick in scale.ticks(count) {
            let place = scale.place(tick)
            line("rule", (left, place), (right, place))
            text("", label(tick), (left - 5, place + 4), .end)
        }
    }

    /// Centres each text at its place on one line, from left to right. One that would touch the previous is left out.
    mutating func labels(_ style: String, _ labels: [(at: Double, text: String)], y: Double) {
        var free: Double = 0
        for label in labels.sorted(by: { $0.at < $1.at }) {
            let half = Self.width(of: label.text) / 2
            let middle = max(half, min(label.at, width - half))
            guard middle - half >= free else { continue }
            text(style, label.text, (middle, y), .middle)
            free = middle + half + 4
        }
    }

    /// An estimate of a label's width, as the font is the reader's.
    static func width(of text: String) -> Double { 7 * Double(text.count) }

    /// The drawing with lines of a heading above it, and of small print below it.
    func framed(head: [String], foot: [String]) -> Drawing {
        let top = 12 + 22 * Double(head.count)
        var frame = Drawing(width: width + 24, height: top + height + 15 * Double(foot.count) + 12, label: label)
        for (line, words) in head.enumerated() { frame.text("title", words, (12, 26 + 22 * Double(line))) }
        frame.content += "<g transform=\"translate(12 \(number(top)))\">\(content)</g>"
        for (line, words) in foot.enumerated() { frame.text("", words, (12, top + height + 15 * Double(line + 1))) }
        return frame
    }

    /// XML can't hold control characters, and a name may have some.
    private static func escaped(_ text: String) -> String { Page.escaped(text.printable) }

    private mutating func path(_ style: String, _ steps: String) {
        content += "<path class=\"\(style)\" d=\"\(steps)\"/>"
    }

    /// Rounds a coordinate to a tenth of a unit.
    private func number(_ value: Double) -> String {
        let text = NumberText.fixed(value.isFinite ? value : 0, 1)
        return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
    }

    /// The SVG element to embed in a page that has the style sheet of ``Page``.
    public var inline: String {
        "<svg viewBox=\"0 0 \(number(width)) \(number(height))\" role=\"img\" "
            + "aria-label=\"\(Self.escaped(label))\">\(content)</svg>"
    }

    /// The drawing as a standalone SVG file, for example for a README.
    public var file: String {
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 \(number(width)) \(number(height))\" "
            + "width=\"\(number(width))\" height=\"\(number(height))\" role=\"img\" "
            + "aria-label=\"\(Self.escaped(label))\"><style>\(FigureStyle.file)</style>"
            + "<rect class=\"paper\" width=\"100%\" height=\"100%\"/>\(content)</svg>\n"
    }
}
