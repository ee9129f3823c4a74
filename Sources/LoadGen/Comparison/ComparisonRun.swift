// Runs the measurements of a comparison in blocks. A block runs every side once and the baseline twice, in random
// order. The next block reverses the order, so that a steady drift affects all sides equally. After a failure or an
// interruption, each measurement keeps its complete blocks.
import Base
import Foundation
import Glibc
import LabCluster
import LabKit
import LoadCore

/// Something that a block measures on every side.
struct ComparedWork {
    let name: String
    /// The baseline first, and at least one more.
    let sides: [String]
    /// The result rows, in the order of the figures.
    let rows: [(name: String, quantity: Quantity)]
    /// About how long one side takes; nil if only the first block can tell.
    var seconds: Double?
    /// Measures one side (counted from 0) in new processes; `folder` is empty, and the seed is the same for all sides
    /// of a block. Returns a figure above 0 for each of `rows`.
    let measure: (_ side: Int, _ folder: String, _ seed: UInt64) throws(LoadGenError) -> [Double]
}

final class ComparisonRun {
    private let works: [ComparedWork]
    private let blocks: Int
    private let seed: UInt64
    /// Holds one folder of each running comparison.
    private let data: String

    /// Samples by row, then by block: one value per side, followed by the baseline's second value.
    private var samples: [String: [[Double]]] = [:]
    private(set) var failures: [(measurement: String, reason: String)] = []
    private(set) var steal = 0.0
    /// The complete blocks of each measurement, and the time that they took.
    private var spent: [String: (blocks: Int, seconds: Double)] = [:]

    /// - Precondition: all measurements have the same number of sides.
    init(_ works: [ComparedWork], blocks: Int, seed: UInt64, data: String) {
        precondition(Set(works.map(\.sides.count)).count == 1, "the sides of a block run in one order")
        self.works = works
        self.blocks = blocks
        self.seed = seed
        self.data = data
    }

    /// The time for the remaining blocks, by those that are complete or else by the estimates; nil without either.
    var secondsLeft: Double? {
        var left: Double = 0
        for work in works where !failures.contains(where: { $0.measurement == work.name }) {
            let done: (blocks: Int, seconds: Double)? = spent[work.name]
            let estimate: Double? = work.seconds.map { $0 * Double(work.sides.count + 1) }
            guard let each = done.map({ $0.seconds / Double($0.blocks) }) ?? estimate else { return nil }
            left += each * Double(blocks - (done?.blocks ?? 0))
        }
        return left
    }

    /// Measures until all blocks are done.
    /// - Throws: `interrupted`; `rows` then holds the results so far.
    func measure() throws(LoadGenError) {
        let folder = "\(data)/compare-\(getpid())"
        let claim = try DataClaim(folder)
        defer {
            try? FileManager.default.removeItem(atPath: folder)
            unlink(folder + ".log")
            claim.release()
        }
        for (block, order) in Self.orders(sides: works[0].sides.count + 1, blocks: blocks, seed: seed)
            .enumerated()
        {
            ChildProcess.pad(with: Self.padding(ofBlock: block))
            let before = ProcessorTimes.now()
            for work in works where !failures.contains(where: { $0.measurement == work.name }) {
                do throws(LoadGenError) {
                    try measure(work, block: block, order, folder: folder)
                } catch {
                    if error == .interrupted { throw error }
                    failures.append((work.name, error.description))
                    StandardError.write("block \(block + 1), \(work.name): \(error); left out from now on\n")
                }
            }
            steal = max(steal, ProcessorTimes.now().steal(since: before))
        }
    }

    private func measure(_ work: ComparedWork, block: Int, _ order: [Int], folder: String) throws(LoadGenError) {
        let begun: UInt64 = MonotonicClock.now()
        var figures = [[Double]](repeating: [], count: order.count)
        for place in order {
            try Self.empty(folder)
            figures[place] = try work.measure(
                place % work.sides.count, folder, (seed &+ UInt64(block)) % 1_000_000_000)
        }
        for (index, row) in work.rows.enumerated() {
            samples[row.name, default: []].append(figures.map { $0[index] })
        }
        let shown = zip(work.sides + [work.sides[0] + " once more"], figures).map { name, values in
            "\(name) " + values.map(ComparisonText.figure).joined(separator: " ")
        }
        let before: (blocks: Int, seconds: Double) = spent[work.name] ?? (0, 0)
        let seconds: Double = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        spent[work.name] = (before.blocks + 1, before.seconds + seconds)
        let left: String = secondsLeft.map { $0 > 0 ? " (about \(NumberText.roughly(seconds: $0)) left)" : "" } ?? ""
        StandardError.write("block \(block + 1)/\(blocks) \(work.name): \(shown.joined(separator: " · "))\(left)\n")
    }

    /// The results so far. After a single block, a row has only samples and a ratio.
    var rows: [ComparisonRow] {
        var rows: [ComparisonRow] = []
        var comparisons: [(row: Int, comparison: PairedComparison)] = []
        for (sides, name, quantity) in works.flatMap({ work in work.rows.map { (work.sides, $0.name, $0.quantity) } }) {
            guard let blocks = samples[name] else { continue }
            let baseline = blocks.map { $0[0] }
            let again = blocks.map { $0[sides.count] }
            for (index, side) in sides.enumerated().dropFirst() {
                let other = blocks.map { $0[index] }
                let comparison = PairedComparison(
                    baseline: baseline, again: again, other: other, isLessBetter: quantity.isLessBetter)
                if let comparison { comparisons.append((rows.count, comparison)) }
                let middles = (baseline: Sample(baseline + again).median ?? 1, other: Sample(other).median ?? 1)
                let ratio = middles.other / middles.baseline
                rows.append(
                    ComparisonRow(
                        row: name, quantity: quantity, baselineSide: sides[0], otherSide: side,
                        baseline: middles.baseline, other: middles.other,
                        ratio: quantity.isLessBetter ? 1 / ratio : ratio, verdict: .none,
                        samples: ComparisonRow.Samples(baseline: baseline, again: again, side: other)))
            }
        }
        for (found, judged) in zip(comparisons, PairedComparison.judge(comparisons.map(\.comparison))) {
            rows[found.row].accept(judged)
        }
        return rows
    }

    /// The order of the sides for each block: random, then its reverse, then random again.
    static func orders(sides: Int, blocks: Int, seed: UInt64) -> [[Int]] {
        var random = SeededRandom(seed: seed)
        var orders: [[Int]] = []
        for block in 0..<blocks {
            orders.append(block % 2 == 0 ? (0..<sides).shuffled(using: &random) : orders[block - 1].reversed())
        }
        return orders
    }

    /// Filler for the environment of a block's processes. Its size moves their stacks, so that no side keeps a lucky
    /// alignment through all blocks (Mytkowicz et al., ASPLOS 2009). The steps visit every 16th byte of a page.
    static func padding(ofBlock block: Int) -> String { String(repeating: "x", count: block * 1584 % 4096) }

    /// Recreates `folder` empty and flushes all dirty pages.
    private static func empty(_ folder: String) throws(LoadGenError) {
        do {
            if access(folder, F_OK) == 0 { try FileManager.default.removeItem(atPath: folder) }
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        } catch {
            throw .failed("can't empty \(folder): \(error)")
        }
        sync()
    }
}

/// Processor time of the whole machine since its start, in clock ticks.
struct ProcessorTimes {
    var all: UInt64
    /// Given to other guests of the same host.
    var stolen: UInt64

    /// Reads /proc/stat; returns zeros if the file is missing.
    static func now() -> ProcessorTimes {
        let text = String(decoding: FileManager.default.contents(atPath: "/proc/stat") ?? Data(), as: UTF8.self)
        let times = text.prefix { $0 != "\n" }.split(separator: " ").dropFirst().prefix(8).map { UInt64($0) ?? 0 }
        return ProcessorTimes(all: times.reduce(0, &+), stolen: times.count == 8 ? times[7] : 0)
    }

    func steal(since before: ProcessorTimes) -> Double {
        guard all > before.all, stolen >= before.stolen else { return 0 }
        return Double(stolen - before.stolen) / Double(all - before.all)
    }
}
