// What a comparison measures: its rows, and how one side is run once.
import LabKit
import LoadCore

/// Marks a row that explains the others, and does not count for the advice.
struct RowDetail: Codable, Hashable, Sendable {
    /// What the conclusion calls this cost or stage when it gives it as a reason; nil for a figure that is no reason.
    var cause: String?
}

/// One figure of a measurement.
struct ComparedRow {
    let name: String
    let quantity: Quantity
    /// Primary rows decide when a measurement stops, need the least evidence, and lead the conclusion.
    let isPrimary: Bool
    let detail: RowDetail?

    init(_ name: String, _ quantity: Quantity, isPrimary: Bool = false, detail: RowDetail? = nil) {
        self.name = name
        self.quantity = quantity
        self.isPrimary = isPrimary
        self.detail = detail
    }

    /// Makes the rates primary, or the first row if there is no rate.
    static func marked(_ rows: [(name: String, quantity: Quantity)]) -> [ComparedRow] {
        let hasRate = rows.contains { $0.quantity == .rate }
        return rows.enumerated().map { index, row in
            ComparedRow(row.name, row.quantity, isPrimary: hasRate ? row.quantity == .rate : index == 0)
        }
    }
}

/// What one run of one side gave.
struct SideOutcome {
    /// One for each row. Only a finite number above 0 is a figure, and a primary row must have one.
    var figures: [Double?]
    /// The run's own checks; those that passed may be left out.
    var checks: [Check] = []
    /// What the side ran with.
    var settings: [String: String] = [:]
    /// With `--profile`: the microseconds that each function took for an operation.
    var functionTimes: [String: Double] = [:]
}

/// Something that a block measures on every side.
struct ComparedWork {
    /// Measures one side (counted from 0) in new processes. `folder` is empty, and the seed is the same for all sides
    /// of a block.
    typealias Measure = (_ side: Int, _ folder: String, _ seed: UInt64) throws(LoadGenError) -> SideOutcome

    let name: String
    /// The baseline first, and at least one more.
    let sides: [String]
    let rows: [ComparedRow]
    /// False if servers on this machine are not children of this process. Their work would look like other load.
    let knowsServers: Bool
    let measure: Measure
    /// Why it is not measured; nil if it is.
    private(set) var untouchedReason: String?

    init(name: String, sides: [String], rows: [ComparedRow], knowsServers: Bool = true, measure: @escaping Measure) {
        self.name = name
        self.sides = sides
        self.rows = rows
        self.knowsServers = knowsServers
        self.measure = measure
    }

    /// A measurement that gives only figures.
    init(
        name: String, sides: [String], rows: [(name: String, quantity: Quantity)],
        measure: @escaping (_ side: Int, _ folder: String, _ seed: UInt64) throws(LoadGenError) -> [Double]
    ) {
        self.init(name: name, sides: sides, rows: ComparedRow.marked(rows), knowsServers: true) {
            side, folder, seed throws(LoadGenError) in
            SideOutcome(figures: try measure(side, folder, seed))
        }
    }

    /// A row that the sides can't differ in. The table shows `reason` in its place.
    static func untouched(_ name: String, reason: String) -> ComparedWork {
        var work = ComparedWork(name: name, sides: [], rows: [ComparedRow](), knowsServers: true) {
            _, _, _ throws(LoadGenError) in
            throw .failed(reason)
        }
        work.untouchedReason = reason
        return work
    }
}
