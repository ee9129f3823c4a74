// A table of plain text, as HTML, as Markdown and for a terminal.
import Base
import LabKit

struct ReportTable {
    var head: [String]
    /// A table without rows shows nothing.
    var rows: [[String]]
    /// The columns that are aligned as numbers.
    var numbers: Range<Int> = 0..<0
    /// A last column that only a page shows: its head, and a drawing for each row.
    var plots: (head: Drawing, cells: [Drawing])?

    private static let gap: String = "  "

    var html: String {
        var columns = head.enumerated().map { Page.Column($1, isText: !numbers.contains($0)) }
        var cells = rows.map { $0.map(Page.escaped) }
        if let plots {
            columns.append(Page.Column(axis: plots.head))
            cells = zip(cells, plots.cells).map { $0 + [$1.inline] }
        }
        return rows.isEmpty ? "" : Page.table(columns, cells)
    }

    var markdown: String {
        func line(_ cells: [String]) -> String { "| \(cells.map(MarkdownReport.escaped).joined(separator: " | ")) |\n" }
        let rule = head.indices.map { numbers.contains($0) ? "--:|" : "---|" }.joined()
        return line(head) + "|\(rule)\n" + rows.map(line).joined()
    }

    /// The widest columns give way until the table fits, and their cells go on in further lines.
    var terminal: String {
        guard !rows.isEmpty else { return "" }
        var widths = head.indices.map { column in ([head] + rows).map { $0[column].count }.max() ?? 0 }
        while widths.reduce(0, +) + Self.gap.count * (head.count - 1) > TerminalLines.columns,
            let widest = widths.indices.max(by: { widths[$0] < widths[$1] }), widths[widest] > 1
        {
            widths[widest] -= 1
        }
        return ([head] + rows).flatMap { row -> [String] in
            let cells = zip(row, widths).map { TerminalLines.wrapped($0, to: $1) }
            return (0..<(cells.map(\.count).max() ?? 0)).map { line in
                let padded = cells.enumerated().map { column, lines in
                    TextTable.pad(lines.dropFirst(line).first ?? "", widths[column], right: numbers.contains(column))
                }
                return padded.joined(separator: Self.gap).replacing(/\s+$/, with: "") + "\n"
            }
        }.joined()
    }
}

/// Breaks text into the lines of a terminal.
enum TerminalLines {
    static let columns: Int = 100

    static func paragraph(_ text: String) -> String { wrapped(text, to: columns).map { $0 + "\n" }.joined() }

    /// Breaks between words, but not within `12 000` or `5 %`. A word that is longer than a line is cut.
    static func wrapped(_ text: String, to width: Int) -> [String] {
        var lines: [String] = []
        for word in text.matches(of: /(?:\d (?=\d{3}|%)|\S)+/).map(\.output) {
            if let last = lines.last, last.count + 1 + word.count <= width {
                lines[lines.count - 1] += " " + word
            } else {
                lines += stride(from: 0, to: word.count, by: width).map { String(word.dropFirst($0).prefix(width)) }
            }
        }
        return lines
    }
}
