// Chooses the next compaction: the most urgent level, and in it the table that costs the least rewriting below. It only
// reads a version and changes nothing. Its plans must take every table of the two levels that overlaps what is moved,
// or a newer version of a key could sink below an older one.

struct CompactionPlan {
    let level: Int
    let outputLevel: Int
    /// Tables of `level`.
    let inputs: [Table]
    /// Tables of `outputLevel` that overlap the inputs.
    let overlapping: [Table]

    /// The size of all tables that are read, which the output hardly exceeds.
    var inputBytes: UInt64 { (inputs + overlapping).fileBytes }

    /// The next compaction that is due, if any.
    /// - Parameter level0Factor: level 0 is due at this multiple of its usual size.
    static func next(_ version: Version, options: LSMOptions, level0Factor: Double = 1) -> CompactionPlan? {
        let targets = LevelTargets(version, options: options)
        var scores = (0..<Version.levelCount - 1).map { targets.score(of: $0, in: version, options: options) }
        scores[0] /= level0Factor
        guard let level = scores.indices.max(by: { scores[$0] < scores[$1] }), scores[level] >= 1 else { return nil }
        if level == 0 { return flushedTables(version, into: targets.base) }
        return cheapest(version, from: level)
    }

    /// A compaction that the ``DeleteRule`` finds worth its cost, if any.
    ///
    /// These compactions come to an end: each moves its deletes one level down, or drops them in the last level.
    static func forDeletes(
        _ version: Version, rule: DeleteRule, stripes: SnapshotStripes, options: LSMOptions
    ) -> CompactionPlan? {
        let last = Version.levelCount - 1
        let base = LevelTargets(version, options: options).base
        for level in 0...last {
            for table in version.levels[level] {
                let own = version.deletedEntries(by: table, stripes)
                guard own > 0 else { continue }
                let inputs = level == 0 ? closure(of: [table], in: version) : [table]
                let deleted = inputs.reduce(0) { (sum: UInt64, input: Table) -> UInt64 in
                    sum &+ (input === table ? own : version.deletedEntries(by: input, stripes))
                }
                guard deleted >= rule.deletesNeeded(toRewrite: inputs.entries) else { continue }
                if level == last {
                    return CompactionPlan(level: last, outputLevel: last, inputs: inputs, overlapping: [])
                }
                let found = plan(version, inputs, from: level, into: level == 0 ? base : level + 1)
                let rewritten = inputs.entries &+ found.overlapping.entries
                if deleted >= rule.deletesNeeded(toRewrite: rewritten) { return found }
            }
        }
        return nil
    }

    /// Everything of one level that overlaps a range of keys, whether due or not; nil when there is nothing.
    static func range(
        _ version: Version, level: Int, from: [UInt8], to: [UInt8]?, options: LSMOptions
    ) -> CompactionPlan? {
        let chosen = version.levels[level].filter { $0.metadata.overlaps(from: from, to: to) }
        guard !chosen.isEmpty else { return nil }
        let below = level == 0 ? LevelTargets(version, options: options).base : level + 1
        return plan(version, level == 0 ? closure(of: chosen, in: version) : chosen, from: level, into: below)
    }

    /// The oldest table of level 0 with everything in level 0 that it overlaps.
    private static func flushedTables(_ version: Version, into base: Int) -> CompactionPlan? {
        guard let oldest = version.levels[0].last else { return nil }
        return plan(version, closure(of: [oldest], in: version), from: 0, into: base)
    }

    private static func closure(of tables: [Table], in version: Version) -> [Table] {
        var chosen = tables
        var grown = true
        while grown {
            grown = false
            for table in version.levels[0] where !chosen.contains(where: { $0 === table }) {
                guard chosen.contains(where: { $0.metadata.overlaps(table.metadata) }) else { continue }
                chosen.append(table)
                grown = true
            }
        }
        return chosen
    }

    private static func cheapest(_ version: Version, from level: Int) -> CompactionPlan? {
        var best: Table?
        var bestCost = Double.infinity
        for table in version.levels[level] {
            let below = version.levels[level + 1].overlapping([table]).reduce(0) { $0 + $1.metadata.fileSize }
            // Deletes free space below, so they lower a table's cost by up to half.
            let deletes = Double(table.metadata.deletes) / Double(max(table.metadata.entries, 1))
            let cost = Double(below) / Double(table.metadata.fileSize) * (1 - deletes / 2)
            if cost < bestCost {
                best = table
                bestCost = cost
            }
        }
        return best.flatMap { plan(version, [$0], from: level, into: level + 1) }
    }

    private static func plan(
        _ version: Version, _ inputs: [Table], from level: Int, into outputLevel: Int
    ) -> CompactionPlan {
        CompactionPlan(
            level: level, outputLevel: outputLevel, inputs: inputs,
            overlapping: version.levels[outputLevel].overlapping(inputs))
    }

    /// True when the table can change levels without being rewritten.
    func isMove(in version: Version, options: LSMOptions) -> Bool {
        guard inputs.count == 1, let table = inputs.first, overlapping.isEmpty else { return false }
        guard outputLevel + 1 < Version.levelCount else {
            // At the bottom deletes can be left out, which only a rewrite does.
            return table.metadata.deletes == 0 && table.rangeDeletes == nil
        }
        // A table that overlaps too much below would make its own next compaction expensive.
        let below = version.levels[outputLevel + 1].overlapping(inputs).reduce(0) { $0 + $1.metadata.fileSize }
        return below <= options.tableBytes * LevelTargets.multiplier
    }
}

extension [Table] {
    var fileBytes: UInt64 { reduce(0) { $0 + $1.metadata.fileSize } }

    /// The tables of one level that overlap the key range which these tables span.
    func overlapping(_ others: [Table]) -> [Table] {
        guard let first = others.first?.metadata else { return [] }
        var span = first
        for other in others { span.extend(by: other.metadata) }
        return filter { $0.metadata.overlaps(span) }
    }
}
