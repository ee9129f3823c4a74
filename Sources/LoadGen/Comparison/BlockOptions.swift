// The options shared by `compare` and `peers`, which interleave their measurements in blocks.
package import ArgumentParser
import CommandOptions
import Foundation
import LabCluster
import LabKit
package import LoadCore
import UserInput

package struct BlockOptions: ParsableArguments {
    @Option(
        name: [.customLong("blocks"), .customLong("rounds")],
        help: "How often each side runs (default: 10, or more if so many rows need it for a verdict).")
    var blocks: Int?

    @Flag(help: "Short measurements, and as few blocks as a verdict needs.")
    package var quick = false

    @Option(
        help:
            "Only measurements whose name contains one of these words, separated by semicolons; =NAME is a whole name."
    )
    package var rows: String?

    @Option(help: "Seed of the order, of keys and of places (default: random, printed).")
    package var seed: UInt64?

    @Option(help: "A release build of LoadGen with Server beside it (default: this one).", transform: TypedOption.path)
    var loadgen: String?

    @Option(help: "Where the data goes.", typed: TypedOption.path)
    package var folder: String = ".bench-data"

    @Option(help: "Folder for results.", typed: TypedOption.path)
    package var results: String = "Results"

    private static let blocksRange = 2...1000

    package init() {}

    private static let blocksUsual = 10

    /// The seed that was asked for, or another one each time.
    var anySeed: UInt64 { seed ?? UInt64.random(in: 0..<1_000_000_000) }

    /// The number of blocks. Each runs the baseline twice and every other side once.
    /// - Parameter rows: the number of rows in the whole table.
    func blockCount(rows: Int) -> Int {
        let needed = PairedComparison.blocksNeeded(rows: rows)
        return blocks ?? (quick ? needed : max(needed, Self.blocksUsual))
    }

    /// Returns the measurements that `--rows` selects. Throws if it selects none.
    package func choose<Work>(among all: [Work], name: (Work) -> String) throws(LoadGenError) -> [Work] {
        guard let rows else { return all }
        let words = rows.split(separator: ";").map { $0.trimmingCharacters(in: .whitespaces) }.filter { !$0.isEmpty }
        let chosen = all.filter { work in words.contains { name(work).contains($0) || $0 == "=" + name(work) } }
        guard !chosen.isEmpty else {
            throw .usage(
                "no measurement has a name with '\(rows)'; there are:\n  \(all.map(name).joined(separator: "\n  "))")
        }
        return chosen
    }

    /// Validates `--blocks` and `--loadgen`.
    package func check() throws(LoadGenError) {
        if let blocks, !Self.blocksRange.contains(blocks) {
            throw .usage("--blocks must be between \(Self.blocksRange.lowerBound) and \(Self.blocksRange.upperBound)")
        }
        if let loadgen { try Self.check(loadgen: loadgen) }
    }

    /// Refuses a build that is not there or has no Server beside it.
    package static func check(loadgen: String) throws(LoadGenError) {
        let server = EmbeddedCluster.serverPath(beside: loadgen)
        for path in [loadgen, server] where !FileManager.default.isExecutableFile(atPath: path) {
            throw .usage("there is no program at \(path); --loadgen needs LoadGen with Server in the same folder")
        }
    }
}
