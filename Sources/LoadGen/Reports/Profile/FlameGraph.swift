// A profile as nested boxes in HTML, without a script. A box is as wide as its share of the samples, and stands on its
// caller. The console shows reports with scripts turned off, so the zoom is a radio button in each box and a style.

enum FlameGraph {
    /// Narrower boxes are left out; they would be about one pixel wide.
    private static let shareMin: Double = 0.001
    /// The most calls of one stack. perf records no more, so a deeper stack loses its outermost calls.
    private static let depthMax: Int = 127
    private static let style: String = """
        <style>
        .flame, .flame div { display: flex; align-items: flex-end; min-width: 0; flex: none; }
        .flame .call { flex-direction: column-reverse; align-items: stretch; }
        .flame label { display: block; cursor: zoom-in; font: 11px/15px system-ui, sans-serif;
          white-space: nowrap; overflow: hidden; text-indent: 2px;
          box-shadow: inset -1px 1px var(--paper); background: color-mix(in srgb, var(--c) 38%, var(--paper)); }
        .flame label:hover, .flame label:focus-within { background: color-mix(in srgb, var(--c) 65%, var(--paper)); }
        .flame input { appearance: none; width: 0; margin: 0; outline: none; }
        .flame .call:has(:checked) { width: 100% !important; }
        .flame div:has(> .call :checked) > .call:not(:has(:checked)) { width: 0 !important; overflow: hidden; }
        .flame .call:has(> div :checked) > label { cursor: zoom-out; opacity: .6; }
        </style>

        """

    static func section(_ profile: Profile) -> String {
        let stacks = profile.resolved
        let total = stacks.reduce(0) { $0 + $1.samples }
        let table = Page.table(
            [Page.Column("function", isText: true), Page.Column("self time")],
            profile.hottest(10).map { [Page.escaped($0.function), $0.share] })
        let all = box("all", share: 1, width: 1, colour: 1, callees: boxes(stacks, depth: 0, of: total, total: total))
        return style + "<p>\(NumberText.grouped(UInt64(total))) samples of all servers. A box is a function, as wide "
            + "as its share, above its caller. Swift is orange, and the kernel and C are blue. Click a box to zoom in, "
            + "and a box below it to zoom out.</p>\n<div class=\"flame\">\(all)</div>\n" + table
    }

    /// - Parameters:
    ///   - share: the function's share of all samples.
    ///   - width: the box's width, as a share of its caller's.
    private static func box(_ function: String, share: Double, width: Double, colour: Int, callees: String) -> String {
        let name = Page.escaped(function)
        return "<div class=\"call\" style=\"width: \(NumberText.fixed(100 * width, 2))%\">"
            + "<label style=\"--c: var(--c\(colour))\" title=\"\(name): \(NumberText.fixed(100 * share, 1)) %\">"
            + "<input type=\"radio\" name=\"zoom\"/>\(name)</label><div>\(callees)</div></div>"
    }

    private static func boxes(_ stacks: [Profile.Stack], depth: Int, of parent: Int, total: Int) -> String {
        guard depth < depthMax else { return "" }
        let groups = Dictionary(grouping: stacks.filter { $0.functions.count > depth }) { $0.functions[depth] }
        return groups.sorted { $0.key < $1.key }.map { function, stacks in
            let samples = stacks.reduce(0) { $0 + $1.samples }
            let share = Double(samples) / Double(total)
            guard share >= shareMin else { return "" }
            let isSwift = function.hasPrefix("swift_") || function.contains(/[A-Z]\w*\.[A-Za-z_]|\w\s\w/)
            return box(
                function, share: share, width: Double(samples) / Double(parent), colour: isSwift ? 2 : 1,
                callees: boxes(stacks, depth: depth + 1, of: samples, total: total))
        }.joined()
    }
}
