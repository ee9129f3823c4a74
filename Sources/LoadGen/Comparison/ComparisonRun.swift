// Runs the measurements of a comparison in blocks. A block runs every side once, in random order. The next block
// reverses the order, so that a steady drift affects all sides equally. After a failure or an interruption, each
// measurement keeps its complete blocks.
import Base
import LabKit
import LoadCore

/// When a comparison ends.
enum ComparisonLength: Hashable, Sendable {
    /// After exactly this many blocks of each measurement.
    case blocks(Int)
    /// When the intervals are narrow enough, or when no further block fits into the time.
    case budget(seconds: Double, precision: Double?)

    /// The most blocks of one measurement. A measurement with a budget ends here, and a larger `--blocks` is refused.
    static let blocksMax = 1000
}

final class ComparisonRun {
    /// The results of one measurement so far.
    private struct Tally {
        var measurement: Measurement
        /// Indexed by block, side and row.
        var figures: [[[Double?]]] = []
        var longestBlockSeconds = 0.0
        var progress = VerdictRule.Progress.undecided
        var failure: String?
        /// The rows of percentiles for which some run had too few latencies.
        private(set) var scarce: Set<Int> = []

        /// A scarce row loses all its figures. To leave out only the runs with few latencies would favour a slow side.
        mutating func add(_ block: [[Double?]]) {
            figures.append(block)
            for side in block { scarce.formUnion(side.indices.filter { side[$0] == SideOutcome.tooFewLatencies }) }
            guard !scarce.isEmpty else { return }
            figures = figures.map { $0.map { $0.enumerated().map { scarce.contains($0) ? nil : $1 } } }
        }

        var isRunning: Bool { failure == nil && measurement.untouchedReason == nil }

        /// The measurement with the lowest rank runs next.
        var rank: (Int, Int) {
            (progress == .decided ? 1 : 0, figures.count * (progress == .promising ? 1 : ComparisonRun.promisingLead))
        }

        /// Each row for each side but the baseline, from the blocks in which both have a figure.
        var rows: [ComparisonRow] {
            measurement.rows.enumerated().flatMap { index, row in
                measurement.sides.indices.dropFirst().compactMap { side -> ComparisonRow? in
                    var samples = ComparisonRow.Samples()
                    for block in figures {
                        guard let baseline = block[0][index], let other = block[side][index] else { continue }
                        samples.baseline.append(baseline)
                        samples.side.append(other)
                    }
                    return ComparisonRow(
                        row, baseline: measurement.sides[0], other: measurement.sides[side], samples: samples,
                        load: measurement.load?.name)
                }
            }
        }
    }

    /// A measurement that hints at a difference gets up to this many times the blocks of the others. They prove or
    /// refute the difference, while more blocks elsewhere would only narrow an interval.
    private static let promisingLead: Int = 3

    private let length: ComparisonLength
    private let seed: UInt64
    private let machine: any ComparisonMachine
    private let rule: VerdictRule
    private var tallies: [Tally]
    private var checks = ComparisonChecks()
    private var notes: [String] = []
    private var sides: [ComparisonReport.Side] = []
    /// The function times of each profiled run, by side. Only `compare run`, which has one measurement, takes profiles.
    private var functionTimes: [String: [[String: Double]]] = [:]
    private(set) var history: SideHistory = SideHistory()

    init(_ measurements: [Measurement], length: ComparisonLength, seed: UInt64, machine: any ComparisonMachine) {
        func count(isPrimary: Bool) -> Int {
            measurements.map { $0.rows.count { $0.isPrimary == isPrimary } * ($0.sides.count - 1) }.reduce(0, +)
        }
        assert(measurements.allSatisfy { $0.untouchedReason != nil || $0.place != nil || $0.sides.count > 1 })
        self.length = length
        self.seed = seed
        self.machine = machine
        rule = VerdictRule(primaryRows: count(isPrimary: true), otherRows: count(isPrimary: false))
        tallies = measurements.map { Tally(measurement: $0) }
    }

    /// Measures until the end or an interruption, and adds what was found to `result`.
    func measure(into result: inout ComparisonReport) {
        while result.state != .aborted, let index = next {
            do throws(LoadGenError) {
                try measureBlock(of: index)
            } catch {
                if error == .interrupted {
                    result.state = .aborted
                } else {
                    tallies[index].failure = error.description
                    // The report gives the reason, so it is said here only if the user has to wait for that.
                    if next != nil { machine.say("\(tallies[index].measurement.name): \(error); left out from now on") }
                }
            }
        }
        for tally in tallies {
            if let reason = tally.measurement.untouchedReason {
                result.leaveOut(tally.measurement.name, because: reason)
            }
            if let failure = tally.failure { result.failures.append("\(tally.measurement.name): \(failure)") }
            if let load = tally.measurement.load { result.loads = (result.loads ?? []) + [load] }
            result.rows += tally.rows
            for row in tally.scarce.sorted().map({ tally.measurement.rows[$0] }) where row.detail == nil {
                result.leaveOut(row.name, because: "too few latencies in a run")
            }
        }
        result.notes += notes
        result.curve = Curve(tallies.map(\.measurement), figures: tallies.map(\.figures))
        result.blocks = tallies.map(\.figures.count).max() ?? 0
        result.seconds = machine.seconds
        let order = tallies.flatMap(\.measurement.sides)
        result.sides = sides.sorted { order.firstIndex(of: $0.name) ?? 0 < order.firstIndex(of: $1.name) ?? 0 }
        if !functionTimes.isEmpty, let names = tallies.first?.measurement.sides {
            result.profileDifferences = names.dropFirst().flatMap {
                ProfileDifference.largest(
                    baseline: functionTimes[names[0]] ?? [], other: functionTimes[$0] ?? [], side: $0)
            }
        }
        result.checks = checks.summary
        if case .budget(let seconds, _) = length { result.budgetSeconds = seconds }
        result.judge()
    }

    /// The index of the measurement that runs the next block. Decided measurements wait for all others.
    private var next: Int? {
        guard tallies.first?.measurement.place == nil else { return nextOfCurve }
        return tallies.indices.filter { needsBlock(tallies[$0]) }.min { tallies[$0].rank < tallies[$1].rank }
    }

    /// The values of a curve are compared with each other, so they take turns as sides do, and end together.
    private var nextOfCurve: Int? {
        let running = tallies.filter(\.isRunning)
        guard let block = running.map(\.figures.count).min() else { return nil }
        if running.allSatisfy({ $0.figures.count == block }) {
            var whole = running[0]
            whole.longestBlockSeconds = running.map(\.longestBlockSeconds).reduce(0, +)
            whole.progress = running.allSatisfy { $0.progress == .narrow } ? .narrow : .undecided
            guard needsBlock(whole) else { return nil }
        }
        return Self.order(sides: tallies.count, block: block, seed: ~seed)
            .first { tallies[$0].isRunning && tallies[$0].figures.count == block }
    }

    private func needsBlock(_ tally: Tally) -> Bool {
        guard tally.isRunning else { return false }
        let done = tally.figures.count
        switch length {
        case .blocks(let count):
            return done < count
        case .budget(let seconds, _):
            guard done >= PairedComparison.blocksMin else { return true }
            return tally.progress != .narrow && done < ComparisonLength.blocksMax
                && machine.seconds + tally.longestBlockSeconds <= seconds
        }
    }

    private func measureBlock(of index: Int) throws(LoadGenError) {
        let (measurement, block, begun) = (tallies[index].measurement, tallies[index].figures.count, machine.seconds)
        var figures = [[Double?]](repeating: [], count: measurement.sides.count)
        for side in Self.order(sides: measurement.sides.count, block: block, seed: seed) {
            figures[side] = try run(measurement, side: side, block: block)
        }
        let noise = machine.noiseChecks(after: measurement)
        if !noise.isEmpty { checks.add(noise, of: measurement.name, unit: "block") }
        tallies[index].add(figures)
        for row in tallies[index].scarce.sorted() where measurement.rows[row].isPrimary {
            notes = ["Without a p99, the mean latency is judged. A longer --duration gives more latencies."]
            // All values of a curve have the same primary row.
            for other in measurement.place == nil ? [index] : Array(tallies.indices) {
                tallies[other].measurement.judgeByMean(load: measurement.rows[row].load)
            }
        }
        tallies[index].longestBlockSeconds = max(tallies[index].longestBlockSeconds, machine.seconds - begun)
        if case .budget(_, let precision) = length {
            // Among so many details, one is nearly always on the edge of a verdict. That must not prolong the run.
            let comparisons = tallies[index].rows.filter { $0.detail == nil }.compactMap(\.comparison)
            tallies[index].progress = rule.progress(of: comparisons, precision: precision)
            if measurement.sides.count == 1,
                Curve.points(of: tallies[index].measurement, blocks: tallies[index].figures).first?
                    .isNarrow(precision: precision ?? VerdictRule.sameMax) == true
            {
                tallies[index].progress = .narrow
            }
        }
        machine.say(progressLine(tallies[index]))
    }

    private func run(_ measurement: Measurement, side: Int, block: Int) throws(LoadGenError) -> [Double?] {
        let name = measurement.sides[side]
        let outcome = try measurement.measure(
            side, machine.prepareRun(block: block), (seed &+ UInt64(block)) % 1_000_000_000)
        checks.add(outcome.checks, of: "\(measurement.name) on \(name)", unit: "run", side: name)
        if let entry = outcome.entry { history.add(entry, side: side, name: name) }
        if !outcome.functionTimes.isEmpty { functionTimes[name, default: []].append(outcome.functionTimes) }
        if let known = sides.firstIndex(where: { $0.name == name }) {
            sides[known].settings.merge(outcome.settings) { first, next in
                measurement.place == nil ? first : ComparisonReport.Side.setting(first, adding: next)
            }
        } else {
            sides.append(ComparisonReport.Side(name: name, settings: outcome.settings))
        }
        if let place = sides.firstIndex(where: { $0.name == name }) { sides[place].add(outcome.unchecked ?? []) }
        var figures: [Double?] = []
        for (index, row) in measurement.rows.enumerated() {
            let figure = (index < outcome.figures.count ? outcome.figures[index] : nil) ?? 0
            // Only the p99 of a load has another row that can be primary in its place.
            let isKnown =
                row.isPrimary && row.figure != .p99 ? figure > 0 && figure.isFinite : SideOutcome.isGiven(figure)
            guard isKnown || !row.isPrimary else { throw .failed("\(name) gave no figure for \(row.name)") }
            figures.append(isKnown ? figure : nil)
        }
        return figures
    }

    /// `[12 s of 80 s] block 2, writes: posix 8 000 ops/s, uring 8 100 ops/s`, with each primary row.
    private func progressLine(_ tally: Tally) -> String {
        let rows = tally.measurement.rows.enumerated().filter(\.element.isPrimary).map { index, row in
            let values = zip(tally.measurement.sides, tally.figures.last ?? []).map { side, values in
                "\(side) \(ComparisonText.figure(values[index] ?? 0)) \(row.quantity.rawValue)"
            }
            return "\(row.name): \(values.joined(separator: ", "))"
        }
        let elapsed = NumberText.fixed(machine.seconds, 0)
        let place =
            switch length {
            case .blocks(let count): "[\(elapsed) s] block \(tally.figures.count) of \(count)"
            case .budget(let seconds, _):
                "[\(elapsed) s of \(NumberText.fixed(seconds, 0)) s] block \(tally.figures.count)"
            }
        let end = tally.progress == .narrow ? " (precise enough)" : ""
        return ComparisonText.shortened(
            "\(place), \(rows.joined(separator: " · "))", to: TerminalLines.columns - end.count)
            + end
    }

    /// The order of the sides in a block: random, then its reverse, then random again.
    static func order(sides: Int, block: Int, seed: UInt64) -> [Int] {
        var random = SeededRandom(seed: SeededRandom.mix(seed) &+ UInt64(block / 2))
        let order = (0..<sides).shuffled(using: &random)
        return block % 2 == 0 ? order : order.reversed()
    }

    /// Filler for the environment of a block's processes. Its size moves their stacks, so that no side keeps a lucky
    /// alignment through all blocks (Mytkowicz et al., ASPLOS 2009). The steps visit every 16th byte of a page.
    static func padding(ofBlock block: Int) -> String { String(repeating: "x", count: block * 1584 % 4096) }
}
