// Explains a row's difference by the servers' own counters. It never names a counter of the whole machine, the part of
// a write that no server times, or a change that is too small to account for the difference.
import LabKit

struct ComparisonCause {
    /// A high estimate of the microseconds that one unit of each counter costs. These counters belong to the side's
    /// servers alone. Page faults are left out, because most faults of a new process don't depend on its load.
    private static let processorPrices: [String: Double] = [
        "user time": 1, "kernel time": 1, "context switches": 10, "system calls": 2,
    ]
    private static let diskPrices: [String: Double] = ["syncs": 1000, "disk bytes": 0.01]
    /// The share of the difference that a cause must be able to account for. Timers and heartbeats cost the same in
    /// each second, so any slower side has a little more of every cost for one operation.
    private static let shareMin: Double = 0.25
    private static let namedMax: Int = 2

    private let main: ComparisonRow
    /// The detail rows that have the same sides and the same measurement as `main`.
    private let stages: [ComparisonRow]
    private let costs: [ComparisonRow]
    /// How much the whole time of a write changed, in milliseconds.
    private let writeChange: Double
    /// The whole time of a write on the side where it is shorter, in milliseconds.
    private let writeTime: Double
    /// False for a mixed workload in which no kind of write has the main row's verdict.
    private let writesAgree: Bool

    init(of main: ComparisonRow, among rows: [ComparisonRow]) {
        let pair = rows.filter { $0.otherSide == main.otherSide && $0.baselineSide == main.baselineSide }
        func details(_ suffix: (ComparisonRow) -> String?) -> [ComparisonRow] {
            pair.filter { row in
                guard row.detail != nil, let end = suffix(row), let place = row.row.ranges(of: end).last else {
                    return false
                }
                return main.belongs(to: String(row.row[..<place.lowerBound]))
            }
        }
        let stages = details { $0.isStage ? " stage " : nil }.sorted { $0.change > $1.change }
        (self.main, self.stages) = (main, stages)
        costs = details { row in row.isStage ? nil : row.detail?.cause.map { " " + $0 } }
        let parts = details { _ in " " + LoadAdvice.wholeWrite }.first.map { [$0] } ?? stages
        writeChange = parts.map(\.change).reduce(0, +)
        writeTime = min(parts.map(\.baseline).reduce(0, +), parts.map(\.other).reduce(0, +))
        func medians(_ kinds: [String]) -> [ComparisonRow] { kinds.flatMap { kind in details { _ in " \(kind) p50" } } }
        let (reads, writes) = (medians(["read", "scan"]), medians(["update", "insert", "modify", "delete"]))
        writesAgree = reads.isEmpty && writes.isEmpty || writes.contains { $0.verdict == main.verdict }
    }

    /// Whether counters were compared, so that it means something if none explains the difference.
    var hasCounters: Bool { !stages.isEmpty || !costs.isEmpty }

    /// The causes as clauses that can follow "because". They describe the non-baseline side. Stages come first.
    var clauses: [String] {
        let stages = causingStages.prefix(Self.namedMax).map { row in
            "a write spends \(NumberText.milliseconds(row.change / 1000)) ms "
                + "\(main.verdict == .worse ? "more" : "less") \(row.detail?.cause ?? "")"
        }
        let costs = causingCosts.prefix(Self.namedMax).map { row in
            "an operation takes \(NumberText.threeDigits(row.other))\(row.quantity == .cost ? " µs of" : "") "
                + "\(row.detail?.cause ?? "") instead of \(NumberText.threeDigits(row.baseline))"
        }
        return stages + costs
    }

    private static func isUntimed(_ stage: ComparisonRow) -> Bool { stage.row.hasSuffix(" " + WriteStages.untimed) }

    private var causingStages: [ComparisonRow] {
        guard main.quantity.isSpeed, writesAgree else { return [] }
        let changeMin = Self.shareMin * max(writeChange, (main.factor - 1) * writeTime)
        return stages.filter { $0.verdict == main.verdict && !Self.isUntimed($0) && $0.change >= changeMin }
    }

    /// The costs that can explain the difference. Processor time comes before counts, whose price is only a guess.
    private var causingCosts: [ComparisonRow] {
        guard let difference = microseconds else { return [] }
        let prices = main.quantity.isSpeed ? Self.processorPrices.merging(Self.diskPrices) { $1 } : Self.processorPrices
        func weight(_ row: ComparisonRow) -> Double { row.change * (row.detail?.cause.flatMap { prices[$0] } ?? 0) }
        // If writes mostly wait for the server to read them, batches change, and with them every count.
        let countsTell = !main.quantity.isSpeed || stages.first.map(Self.isUntimed) != true
        return costs.filter { row in
            row.verdict == main.verdict && weight(row) > Self.shareMin * difference
                && (countsTell || row.quantity == .cost)
        }.sorted { $0.quantity == $1.quantity ? weight($0) > weight($1) : Self.rank($0) < Self.rank($1) }
    }

    private static func rank(_ row: ComparisonRow) -> Int { row.quantity == .cost ? 0 : row.quantity == .count ? 1 : 2 }

    /// The difference in the time of one operation; nil if the row does not measure a time, such as memory.
    private var microseconds: Double? {
        switch main.quantity {
        case .rate: abs(1e6 / main.baseline - 1e6 / main.other)
        case .latency: 1000 * main.change
        case .cost: main.change
        default: nil
        }
    }
}

extension ComparisonRow {
    /// Linux counts these only for the whole machine, so their rows include the work of other programs.
    static let machineCounters: [String] = ["disk flushes", "network bytes"]

    /// Follows the finding of a row whose counter covers the whole machine; empty for any other.
    var scope: String { isDetail(among: Self.machineCounters) ? "; of the whole machine" : "" }

    /// Whether only the table of all rows has it.
    var isMinor: Bool { isDetail(among: Self.machineCounters + ["page faults", "context switches"]) }

    private func isDetail(among names: [String]) -> Bool { detail != nil && names.contains { row.hasSuffix(" " + $0) } }
}
