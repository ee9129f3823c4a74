// A table of plain texts that is made once, and then shown in a terminal, in Markdown or in a page.
import Base

package struct ReportTable: Sendable {
    /// A column of text is not made narrower than this.
    private static let textWidthMin: Int = 12

    private let columns: [Page.Column]
    private var rows: [(cells: [String], isBad: Bool, isPart: Bool)] = []

    /// - Parameters:
    ///   - text: the headings of the columns that hold text. The others hold numbers.
    ///   - extra: the headings of the columns that a phone hides, and that a terminal may move into a second table.
    package init(_ heads: [String], text: Set<String> = [], extra: [String] = []) {
        columns = heads.map { Page.Column($0, isText: text.contains($0), isExtra: extra.contains($0)) }
    }

    /// Adds a row with a cell for each column. A page colours a bad row. A part is indented below the previous row.
    package mutating func add(_ cells: [String], isBad: Bool = false, isPart: Bool = false) {
        precondition(cells.count == columns.count, "a row has a cell for each column")
        rows.append((cells.map(\.printable), isBad, isPart))
    }

    package var html: String {
        let cells = rows.map { row in
            row.cells.enumerated().map { place, cell in
                let style = (row.isBad ? ["worse"] : []) + (row.isPart && place == 0 ? ["part"] : [])
                let text = Page.escaped(cell)
                return style.isEmpty ? text : "<span class=\"\(style.joined(separator: " "))\">\(text)</span>"
            }
        }
        return Page.table(columns, cells)
    }

    package var markdown: String {
        func line(_ cells: [String]) -> String { "| \(cells.map(MarkdownReport.escaped).joined(separator: " | ")) |\n" }
        let rule = columns.map { $0.isText ? "---|" : "--:|" }.joined()
        return line(columns.map(\.head)) + "|\(rule)\n" + rows.map { line($0.cells) }.joined()
    }

    /// The table for a terminal. If it is too wide, its last extra columns move into a second table, and then its
    /// texts wrap. The second table is indented, so that only one line begins with a row's name.
    package var text: String {
        var (kept, moved) = (Array(columns.indices), [Int]())
        while Self.total(widths(kept)) > Terminal.width, let last = kept.lastIndex(where: { columns[$0].isExtra }) {
            moved.insert(kept.remove(at: last), at: 0)
        }
        let isKnown = rows.contains { row in moved.contains { !["", "–"].contains(row.cells[$0]) } }
        return text(of: kept, indent: "") + (isKnown ? "\n" + text(of: [0] + moved, indent: "  ") + "\n" : "")
    }

    private static func total(_ widths: [Int]) -> Int { widths.reduce(-2) { $0 + $1 + 2 } }

    /// The headings, and then the rows.
    private func grid(_ shown: [Int]) -> [[String]] {
        [shown.map { columns[$0].head.printable }]
            + rows.map { row in shown.map { (row.isPart && $0 == 0 ? "  " : "") + row.cells[$0] } }
    }

    private func widths(_ shown: [Int]) -> [Int] {
        grid(shown).reduce(shown.map { _ in 0 }) { zip($0, $1).map { max($0, $1.count) } }
    }

    private func text(of shown: [Int], indent: String) -> String {
        var widths = widths(shown)
        // The widest text gives way, but a row's name only once it is much the widest.
        func excess(_ place: Int) -> Int { widths[place] - (place == 0 ? 2 : 1) * Self.textWidthMin }
        while Self.total(widths) + indent.count > Terminal.width {
            let narrowable = shown.indices.filter { columns[shown[$0]].isText && widths[$0] > Self.textWidthMin }
            guard let widest = narrowable.max(by: { excess($0) < excess($1) }) else { break }
            widths[widest] -= 1
        }
        var lines: [String] = []
        for var row in grid(shown) {
            // A name is not broken up, but gets a line of its own.
            if row[0].count > widths[0] {
                lines.append(row[0])
                row[0] = ""
            }
            let cells = zip(row, widths).map { Terminal.lines(of: $0, width: $1) }
            for line in 0..<(cells.map(\.count).max() ?? 0) {
                let parts = cells.indices.map { place in
                    let part = cells[place].dropFirst(line).first ?? ""
                    return TextTable.pad(part, widths[place], right: !columns[shown[place]].isText)
                }
                lines.append(parts.joined(separator: "  "))
            }
        }
        return Terminal.wrapped(lines.map { indent + $0 })
    }
}
