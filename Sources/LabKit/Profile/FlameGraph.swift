// A profile as nested boxes in HTML, without a script. A box is as wide as its share of the samples, and stands on its
// caller.

enum FlameGraph {
    /// Narrower boxes are left out; they would be about two pixels wide.
    private static let shareMin: Double = 0.002
    /// perf records no more calls.
    private static let depthMax: Int = 127
    private static let style: String = """
        <style>
        .flame, .flame div { display: flex; align-items: flex-end; min-width: 0; flex: none; }
        .flame .call { flex-direction: column-reverse; align-items: stretch; }
        .flame span { font: 11px/15px system-ui, sans-serif; white-space: nowrap; overflow: hidden; text-indent: 2px;
          box-shadow: inset -1px 1px var(--paper); background: color-mix(in srgb, var(--c) 38%, var(--paper)); }
        .flame span:hover { background: var(--c); }
        </style>

        """

    static func section(_ profile: Profile) -> String {
        let stacks = profile.resolved
        let total = stacks.reduce(0) { $0 + $1.samples }
        let table = Page.table(
            [Page.Column("function", isText: true), Page.Column("own share")],
            profile.hottest(10).map { [Page.escaped($0.function), $0.share] })
        return style + "<h2>Where the processor time goes</h2>\n<p>\(NumberText.grouped(UInt64(total))) samples of all "
            + "servers. A box is a function, as wide as its share, above its caller. Swift is orange, and the kernel "
            + "and C are blue. To zoom, open profile.folded in speedscope.</p>\n"
            + "<div class=\"flame\">\(boxes(stacks, depth: 0, of: total, total: total))</div>\n" + table
    }

    private static func boxes(_ stacks: [Profile.Stack], depth: Int, of parent: Int, total: Int) -> String {
        guard depth < depthMax else { return "" }
        let groups = Dictionary(grouping: stacks.filter { $0.functions.count > depth }) { $0.functions[depth] }
        return groups.sorted { $0.key < $1.key }.map { function, stacks in
            let samples = stacks.reduce(0) { $0 + $1.samples }
            let share = Double(samples) / Double(total)
            guard share >= shareMin else { return "" }
            let name = Page.escaped(function)
            let isSwift = function.hasPrefix("swift_") || function.contains(/[A-Z]\w*\.[A-Za-z_]|\w\s\w/)
            let width = NumberText.fixed(100 * Double(samples) / Double(parent), 2)
            let callees = boxes(stacks, depth: depth + 1, of: samples, total: total)
            return "<div class=\"call\" style=\"width: \(width)%\"><span style=\"--c: var(--c\(isSwift ? 2 : 1))\" "
                + "title=\"\(name): \(NumberText.fixed(100 * share, 1)) %\">\(name)</span><div>\(callees)</div></div>"
        }.joined()
    }
}
