// The parts that a comparison's report is made of. Each holds plain text, and renders itself as HTML, as Markdown and
// for a terminal.
import LabKit

enum ReportPart {
    /// The sentences that answer the question; the first stands out.
    case answer([String], isValid: Bool)
    /// `style` is a class of ``Page``.
    case paragraph(String, style: String? = nil)
    case command(String)
    case table(ReportTable)
    /// Only a page shows it.
    case chart(Drawing)
    /// The title must not be a user's text.
    case folded(String, [ReportPart], isOpen: Bool = false)

    var html: String {
        switch self {
        case .answer(let sentences, let isValid):
            let rest = sentences.count > 1 ? [sentences.dropFirst().joined(separator: " ")] : []
            return "<div class=\"verdict \(isValid ? "conclusion" : "bad")\">"
                + Page.paragraphs(Array(sentences.prefix(1)), style: "answer") + Page.paragraphs(rest) + "</div>\n"
        case .paragraph(let text, let style): return Page.paragraphs([text], style: style)
        case .command(let line): return "<p><code>\(Page.escaped(line))</code></p>\n"
        case .table(let table): return table.html
        case .chart(let drawing): return "<figure class=\"wide ratios\">\(drawing.inline)</figure>\n"
        case .folded(let title, let parts, let isOpen):
            return Page.folded(title, parts.map(\.html).joined(), isOpen: isOpen)
        }
    }

    var markdown: String {
        switch self {
        case .answer(let sentences, _): return MarkdownReport.escaped(sentences.joined(separator: " ")) + "\n\n"
        case .paragraph(let text, _): return MarkdownReport.escaped(text) + "\n\n"
        case .command(let line): return "    \(line.split(whereSeparator: \.isNewline).joined(separator: " "))\n\n"
        case .table(let table): return table.rows.isEmpty ? "" : table.markdown + "\n"
        case .chart: return ""
        case .folded(let title, let parts, _):
            let text = parts.map(\.markdown).joined()
            return text.isEmpty ? "" : MarkdownReport.folded(title, text)
        }
    }

    /// A terminal can't fold anything, so it leaves such a part to the files.
    var terminal: String {
        switch self {
        case .answer(let sentences, _): sentences.map(TerminalLines.paragraph).joined()
        case .paragraph(let text, _), .command(let text): TerminalLines.paragraph(text)
        case .table(let table): table.terminal
        case .chart, .folded: ""
        }
    }
}
