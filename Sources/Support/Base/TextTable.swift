// Columns of text for a terminal: each as wide as its widest cell, long cells cut and control characters escaped, so
// that a line stays a line.

/// A table with a line of headings, made of plain text.
package struct TextTable: Sendable {
    /// A longer cell is cut and ends with an ellipsis.
    private static let cellCharactersMax = 100

    private var rows: [[String]]
    private let rightAligned: Set<Int>
    private var widths: [Int]

    /// - Parameter rightAligned: places of the columns that hold numbers.
    package init(_ columns: [String], rightAligned: Set<Int> = []) {
        rows = [columns]
        self.rightAligned = rightAligned
        widths = columns.map(\.count)
    }

    package mutating func add(_ row: [String]) {
        let cells = row.map(\.printable).map { cell in
            cell.count > Self.cellCharactersMax ? cell.prefix(Self.cellCharactersMax - 1) + "…" : cell
        }
        for (position, cell) in cells.enumerated() where position < widths.count {
            widths[position] = max(widths[position], cell.count)
        }
        rows.append(cells)
    }

    /// The headings and the rows, without trailing blanks.
    package var lines: [String] {
        rows.map { row in
            let cells = zip(row, widths).enumerated().map { position, cell in
                Self.pad(cell.0, cell.1, right: rightAligned.contains(position))
            }
            var line = cells.joined(separator: "  ")
            while line.last == " " { line.removeLast() }
            return line
        }
    }

    /// Pads `text` with spaces to `width`; aligns it to the right if `right` is set.
    package static func pad(_ text: String, _ width: Int, right: Bool = false) -> String {
        let spaces = String(repeating: " ", count: max(0, width - text.count))
        return right ? spaces + text : text + spaces
    }
}
