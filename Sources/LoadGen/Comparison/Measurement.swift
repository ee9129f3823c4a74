// The unit of work of every comparison. A measurement has rows, and a closure that runs one side once.
import LabKit
import LoadCore

/// Something that a block measures on every side.
struct Measurement {
    /// Measures one side (counted from 0) in new processes. `folder` is empty, and the seed is the same for all sides
    /// of a block.
    typealias Measure<Outcome> = (_ side: Int, _ folder: String, _ seed: UInt64) throws(LoadGenError) -> Outcome

    let name: String
    /// The baseline comes first.
    let sides: [String]
    private(set) var rows: [ComparedRow]
    /// The command of each side, if all sides are runs of LoadGen.
    private(set) var commands: [SampleCommand] = []
    /// False if servers on this machine are not children of this process. Their work would look like other load.
    private(set) var knowsServers: Bool = true
    /// Why it is not measured; nil if it is.
    private(set) var untouchedReason: String?
    /// Nil unless the measurement gets advice of its own.
    var load: AdvisedLoad?
    /// Nil unless the measurement is one value of a curve. Only then may it have a single side.
    var place: CurvePlace?
    let measure: Measure<SideOutcome>
}

extension Measurement {
    /// A measurement that gives only figures, and fails if one is missing.
    init(
        name: String, sides: [String], rows: [(name: String, quantity: Quantity)], measure: @escaping Measure<[Double]>
    ) {
        let rows = ComparedRow.marked(rows)
        self.init(name: name, sides: sides, rows: rows) { side, folder, seed throws(LoadGenError) in
            try SideOutcome(all: try measure(side, folder, seed), of: rows)
        }
    }

    /// Makes the mean latency of a load its primary row in place of the p99.
    mutating func judgeByMean(load: String?) {
        for index in rows.indices where rows[index].load == load {
            if rows[index].figure == .p99 { rows[index].isPrimary = false }
            if rows[index].figure == .meanLatency { (rows[index].isPrimary, rows[index].detail) = (true, nil) }
        }
    }

    /// A row that the sides can't differ in. The report gives `reason` instead.
    static func untouched(_ name: String, reason: String) -> Measurement {
        Measurement(name: name, sides: [], rows: [], untouchedReason: reason) { _, _, _ throws(LoadGenError) in
            throw .failed(reason)
        }
    }
}

/// What a figure counts.
package enum Quantity: String, CaseIterable, Codable, Sendable {
    case rate = "ops/s"
    case latency = "ms"
    case memory = "MiB"
    /// Processor time of a whole measurement.
    case processor = "CPU s"
    /// Processor time of one operation.
    case cost = "CPU µs/op"
    /// Bytes sent to storage for each byte that was put: the write amplification.
    case written = "B/B"
    /// Events and bytes of one operation.
    case count = "/op"
    case bytes = "B/op"

    var isLessBetter: Bool { self != .rate }
    /// Whether people say faster and slower, not less and more.
    var isSpeed: Bool { self == .rate || self == .latency }
}

/// Marks a row that explains the others, and does not count for the advice.
struct RowDetail: Codable, Hashable, Sendable {
    /// The words for this cost or stage when the conclusion gives it as a cause; nil if it is never given as one.
    var cause: String?
}

/// One figure of a measurement.
struct ComparedRow {
    let name: String
    let quantity: Quantity
    /// Primary rows decide when a measurement stops, need the least evidence, and lead the conclusion.
    fileprivate(set) var isPrimary: Bool
    fileprivate(set) var detail: RowDetail?
    /// Where a workload's report has the value; nil for other rows.
    private(set) var figure: RunFigure?
    /// The load of a scenario that has the figure; nil for the run's first.
    private(set) var load: String?

    init(_ name: String, _ quantity: Quantity, isPrimary: Bool = false, detail: RowDetail? = nil) {
        self.name = name
        self.quantity = quantity
        self.isPrimary = isPrimary
        self.detail = detail
    }

    init(_ name: String, of figure: RunFigure, load: String? = nil, isPrimary: Bool = false, detail: RowDetail? = nil) {
        self.init(name, figure.quantity, isPrimary: isPrimary, detail: detail)
        (self.figure, self.load) = (figure, load)
    }

    /// Makes the rates primary, or the first row if there is no rate.
    static func marked(_ rows: [(name: String, quantity: Quantity)]) -> [ComparedRow] {
        let hasRate = rows.contains { $0.quantity == .rate }
        return rows.enumerated().map { index, row in
            ComparedRow(row.name, row.quantity, isPrimary: hasRate ? row.quantity == .rate : index == 0)
        }
    }
}

/// The result of one run of one side.
struct SideOutcome {
    /// One value for each row. Only a finite number above 0 is a figure, and a primary row must have one.
    var figures: [Double?]
    /// The run's own checks; those that passed may be left out.
    var checks: [Check] = []
    /// The checks that apply to the run, but could not be made.
    var unchecked: [SkippedCheck]?
    /// The settings that the side ran with.
    var settings: [String: String] = [:]
    /// With `--profile`: the microseconds that each function took for an operation.
    var functionTimes: [String: Double] = [:]
    /// The run's figures for the history; nil unless it ran a workload.
    var entry: HistoryEntry?
}

extension SideOutcome {
    /// Stands for a percentile that has fewer than ten latencies beyond it.
    static let tooFewLatencies: Double = -.infinity

    static func isGiven(_ figure: Double?) -> Bool {
        figure.map { $0 > 0 && $0.isFinite || $0 == tooFewLatencies } == true
    }

    /// - Throws: `failed` unless each row has a figure.
    init(all figures: [Double?], of rows: [ComparedRow]) throws(LoadGenError) {
        assert(figures.count == rows.count, "a run gives one figure for each row")
        let missing = zip(rows, figures).filter { !Self.isGiven($1) }.map(\.0.name)
        guard missing.isEmpty else { throw .failed("the run gave no figure for " + missing.joined(separator: ", ")) }
        self.init(figures: figures)
    }
}
