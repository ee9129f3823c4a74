// The frame of every page that LoadGen writes: one file without scripts or external resources. It follows the system's
// light or dark mode and adapts to the width of a phone or of paper.

/// The colours and line styles of figures, for pages and standalone files.
public enum FigureStyle {
    /// Okabe and Ito's palette, which colour-blind readers can distinguish. Dark mode uses lighter shades.
    static let colours = """

        :root { color-scheme: light dark; --paper: #fff; --ink: #1b1f24; --faint: #59636e; --rule: #d8dee4;
          --band: #eef1f4; --c1: #0072b2; --c2: #d55e00; --c3: #009e73; --c4: #b0578d; --c5: #8a6d00; --c6: #4b9cd3;
          --heat: #5b6b7b; --fault: #d55e00; --better: #1a7f37; --worse: #cf222e; --same: #0969da; --unclear: #818b98; }
        @media (prefers-color-scheme: dark) { :root { --paper: #0d1117; --ink: #e6edf3; --faint: #9198a1;
          --rule: #30363d; --band: #1c2128; --c1: #58b0e8; --c2: #ff8b3d; --c3: #2fc79a; --c4: #e08fc0; --c5: #e0c04c;
          --c6: #9fd0f5; --heat: #8fa0b2; --fault: #ff8b3d; --better: #3fb950; --worse: #f85149; --same: #58a6ff;
          --unclear: #768390; } }

        """

    static let marks =
        """
        svg text { fill: var(--faint); font: 12px system-ui, sans-serif; } svg text.strong { fill: var(--ink); }
        svg text.head { fill: var(--ink); font-weight: 600; font-size: 12px; }
        svg .rule { stroke: var(--rule); } svg .axis { stroke: var(--faint); }
        svg .fault { fill: var(--fault); opacity: .16; } svg .curve { fill: none; stroke-width: 1.6;
          stroke-linejoin: round; } svg .thick { stroke-width: 3; }
        svg .thin { stroke-width: 1.2; } svg .heat { fill: var(--heat); } svg .paper { fill: var(--paper); }
        svg .hollow { stroke-width: 1.5; } svg .limit { stroke-dasharray: 6 4; }
        svg .chosen { fill: var(--better); opacity: .18; }
        svg text.title { fill: var(--ink); font-weight: 600; font-size: 16px; }

        """
        + (1...6).map { number in
            let colour = "var(--c\(number))"
            return """
                svg .c\(number) { fill: \(colour); stroke: \(colour); } svg .c\(number).curve { fill: none; } \
                svg rect.c\(number) { stroke: none; } svg text.c\(number) { stroke: none; } \
                svg .c\(number).hollow { fill: var(--paper); }

                """
        }.joined()
        + ["better", "worse", "same", "unclear", "none"].map { verdict in
            let colour = "var(--\(verdict == "none" ? "unclear" : verdict))"
            return "svg .\(verdict) { fill: \(colour); stroke: \(colour); }\n"
        }.joined()
        + (1...5).map { "svg .h\($0) { opacity: \([0.1, 0.22, 0.38, 0.56, 0.8][$0 - 1]); }\n" }.joined()
        + "svg text.halo.halo { stroke: var(--paper); stroke-width: 3; paint-order: stroke; }\n"

    /// The style sheet of a standalone file. It has the light colours as values, because editors of slides know no
    /// variables.
    static let file: String = marks.replacing(/var\((--\w+)\)/) { variable in
        colours.split(separator: "\(variable.1): ")[1].prefix { $0 != ";" }
    }
}

/// HTML around figures and tables.
public enum Page {
    /// Returns a complete page with the plain text `title` and the HTML `body`.
    public static func html(title: String, body: String) -> String {
        """
        <!doctype html>
        <html lang="en"><head><meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>\(escaped(title))</title>
        <style>\(FigureStyle.colours)\(FigureStyle.marks)\(layout)</style></head><body>
        \(body)</body></html>

        """
    }

    /// Escapes text for HTML and XML, including attribute values in double quotes.
    public static func escaped(_ text: String) -> String {
        text.replacing("&", with: "&amp;").replacing("<", with: "&lt;").replacing(">", with: "&gt;")
            .replacing("\"", with: "&quot;")
    }

    /// A column of a table.
    public struct Column: Sendable {
        /// The heading, as plain text.
        public var head: String
        /// The axis that replaces the heading in a column of drawings.
        public var axis: Drawing?
        /// Whether the column is aligned left, as text, instead of right, as numbers.
        public var isText: Bool
        /// Whether narrow screens hide the column.
        public var isExtra: Bool

        /// Creates a column with a heading.
        public init(_ head: String, isText: Bool = false, isExtra: Bool = false) {
            self.head = head
            self.isText = isText
            self.isExtra = isExtra
        }

        /// A column whose cells are drawings as wide as `axis`.
        public init(axis: Drawing) {
            self.init("")
            self.axis = axis
        }

        fileprivate var style: String {
            let styles = [isText ? "text" : nil, isExtra ? "more" : nil, axis == nil ? nil : "plot"].compactMap(\.self)
            return styles.isEmpty ? "" : " class=\"\(styles.joined(separator: " "))\""
        }
    }

    /// Returns an HTML table. Each row holds one HTML cell per column.
    public static func table(_ columns: [Column], _ rows: [[String]]) -> String {
        var text = "<div class=\"wide\"><table>\n<tr>"
        text += columns.map { "<th\($0.style)>\($0.axis?.inline ?? escaped($0.head))</th>" }.joined() + "</tr>\n"
        for row in rows {
            text += "<tr>" + zip(columns, row).map { "<td\($0.style)>\($1)</td>" }.joined() + "</tr>\n"
        }
        return text + "</table></div>\n"
    }

    /// A figure with its caption below it, and its title above.
    public static func figure(_ drawing: Drawing, _ caption: String, title: String? = nil) -> String {
        let heading = title.map { "<h3>\(escaped($0))</h3>" } ?? ""
        return "<figure>\(heading)\(drawing.inline)<figcaption>\(escaped(caption))</figcaption></figure>\n"
    }

    /// A part of a page that opens with a click on its plain text `title`; empty if `html` is.
    package static func folded(_ title: String, _ html: String, isOpen: Bool = false) -> String {
        guard !html.isEmpty else { return "" }
        return "<details class=\"section\"\(isOpen ? " open" : "")><summary><h2>\(escaped(title))</h2></summary>\n"
            + html + "</details>\n"
    }

    /// A paragraph for each plain text.
    package static func paragraphs(_ texts: [String], style: String? = nil) -> String {
        texts.map { "<p\(style.map { " class=\"\($0)\"" } ?? "")>\(escaped($0))</p>\n" }.joined()
    }

    private static let layout = """
        body { background: var(--paper); color: var(--ink); font: 15px/1.5 system-ui, sans-serif; margin: 1.5em auto;
          max-width: 72em; padding: 0 1em; overflow-wrap: break-word; }
        h1 { font-size: 1.45em; margin: .2em 0; } h2 { font-size: 1.15em; margin: 1.8em 0 .4em; }
        a { color: var(--c1); }
        p { color: var(--faint); max-width: 60em; margin: .4em 0; } code { font-size: .9em; }
        .summary { color: var(--ink); font-size: 1.15em; }
        .verdict.conclusion { border-color: var(--c1); font-size: 1.1em; }
        .answer { color: var(--ink); font-size: 1.3em; font-weight: 600; line-height: 1.35; margin: .5em 0; }
        .section { border-top: 1px solid var(--rule); padding: .45em 0; } .section[open] { padding-bottom: 1.2em; }
        .section > summary h2 { display: inline; font-size: 1em; color: var(--ink); }
        @media print { .section::details-content { content-visibility: visible; } }
        h3 { font-size: 1em; margin: 0 0 .3em; }
        .headline { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 15em), 1fr)); gap: .8em;
          margin: 1em 0; } .headline section { border: 1px solid var(--rule); border-radius: .4em; padding: .7em .9em;
          display: flex; flex-direction: column; } .headline h2 { font-size: 1em; margin: 0; }
        .headline b { font-size: 1.9em; line-height: 1.3; white-space: nowrap; }
        .headline p { font-size: 14px; margin: 0 0 .3em; }
        .verdict { border-left: .35em solid var(--better); padding: .5em .9em; background: var(--band); margin: 1em 0; }
        .verdict.bad { border-color: var(--worse); } .verdict strong { font-size: 1.3em; } .verdict p { margin: 0; }
        pre { font-size: 12px; overflow-x: auto; } summary { color: var(--faint); cursor: pointer; }
        .wide { overflow-x: auto; } table { border-collapse: collapse; font-size: 13px; width: 100%;
          font-variant-numeric: tabular-nums; }
        th, td { border-bottom: 1px solid var(--rule); padding: .3em .5em; text-align: right; white-space: nowrap; }
        th { color: var(--faint); font-weight: 500; border-bottom-color: var(--faint); }
        th.text, td.text { text-align: left; } td.text { white-space: normal; }
        .figures { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(100%, 27em), 1fr));
          gap: 1.4em 2em; }
        figure { margin: .6em 0; break-inside: avoid; min-width: 0; } figure svg { display: block; width: 100%;
          height: auto; } figcaption { color: var(--faint); font-size: 13px; margin-top: .3em; }
        .run figure { overflow-x: auto; } .run figure svg { min-width: 44em; } .run .answer { max-width: none; }
        .plot { padding: 0; width: 13em; } .plot svg { display: block; width: 13em; height: auto; }
        .better { color: var(--better); } .worse { color: var(--worse); } .same { color: var(--same); }
        .unclear, .none { color: var(--unclear); } .warning { color: var(--c2); } .bold { font-weight: 700; }
        .whole { white-space: nowrap; } .part { padding-left: 1.2em; } .aside { font-size: 13px; }
        dl { display: grid; grid-template-columns: max-content minmax(0, 1fr); gap: .15em 1em; font-size: 14px; }
        dt { color: var(--faint); } dd { margin: 0; overflow-wrap: anywhere; }
        @media (max-width: 45em) { .more { display: none; } .plot, .plot svg { width: 9em; }
          th, td { padding: .3em .25em; }
          dl { grid-template-columns: minmax(0, 1fr); } dd { margin-bottom: .4em; } }

        """
}
