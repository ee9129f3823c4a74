// How a replay differs from its trace. It holds names of commands, but never a key or a value.

package struct ReplaySummary: Codable, Hashable, Sendable {
    package struct Command: Codable, Hashable, Sendable {
        package var name: String
        package var count: UInt64

        package init(name: String, count: UInt64) { (self.name, self.count) = (name, count) }
    }

    /// `twitter`, `monitor` or `csv`.
    package var format: String
    /// Nil for a replay that is as fast as the servers answer.
    package var speed: Double?
    /// The reads, writes and deletions that the commands became, warm-up included.
    package var operations: UInt64
    /// Keys that the trace reads before it writes them, and that were written first.
    package var preloadedKeys: UInt64
    /// Commands that were left out, the most frequent first.
    package var skipped: [Command]
    /// Commands that were sent as plain reads, writes or deletions.
    package var simplified: [Command]
    /// Commands on several keys, which were sent as one request for each key; nil in runs of older versions.
    package var split: [Command]?
    /// Further differences, each as a message.
    package var notes: [String]

    package init(
        format: String, speed: Double?, operations: UInt64, preloadedKeys: UInt64, skipped: [Command],
        simplified: [Command], split: [Command], notes: [String]
    ) {
        (self.format, self.speed, self.operations, self.preloadedKeys) = (format, speed, operations, preloadedKeys)
        (self.skipped, self.simplified, self.split, self.notes) = (skipped, simplified, split, notes)
    }

    /// All differences, as sentences.
    package var sentences: [String] {
        func list(_ heading: String, _ commands: [Command]) -> [String] {
            let names = commands.map { "\($0.name) ×\(NumberText.grouped($0.count))" }
            return names.isEmpty ? [] : ["\(heading): \(names.joined(separator: ", "))."]
        }
        let preloaded = "Keys that were preloaded, because the trace reads them before it writes them: "
        return list("Not replayed", skipped) + list("Sent as plain reads, writes or deletions", simplified)
            + list("Split into one request for each key", split ?? [])
            + (preloadedKeys > 0 ? [preloaded + NumberText.grouped(preloadedKeys) + "."] : []) + notes
    }
}
