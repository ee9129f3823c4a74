// The operations of a trace, in the order of its lines. It recognizes the format, and counts what it leaves out.
import LabKit
import LoadCore
import UserInput

final class TraceReader {
    enum Format: String, Sendable {
        case twitter, monitor, csv
    }

    /// How the operations differ from the lines that were read so far.
    struct Findings: Hashable, Sendable {
        var format: Format = .csv
        var hasTimes: Bool = true
        /// The first time looks like a serial date, and the header names no unit.
        var mayCountDays: Bool = false
        var commands: UInt64 = 0
        var skipped: [String: UInt64] = [:]
        var simplified: [String: UInt64] = [:]
        /// Commands on several keys.
        var split: [String: UInt64] = [:]
        /// `EXPIRE`s that became the TTL of a write.
        var mergedExpiries: UInt64 = 0
        /// Commands with an earlier time than one before them. They get that one's time.
        var disordered: UInt64 = 0
        var ignoredColumns: [String] = []
        /// The last line, if the file ends in the middle of it.
        var unfinishedLine: Int?
        /// The trace goes on after the time limit.
        var isCut: Bool = false
    }

    /// A command with a longer key is skipped and counted.
    static let keyBytesMax: Int = 1024
    /// How far a line's time may go back. A trace that goes back further is refused, because it is not sorted by time.
    private static let disorderNanosecondsMax: UInt64 = 10_000_000_000
    /// The most command names that are counted separately. Further names are counted as `other`.
    private static let namesMax: Int = 32
    /// MONITOR is read this many operations ahead, so that an `EXPIRE` can still change the write before it.
    private static let expiryDistance: Int = 1024

    private(set) var findings: Findings = Findings()
    private let path: String
    private let lines: TraceLines
    private let limit: UInt64
    private var table: TraceTable?
    private var times: (first: UInt64, latest: UInt64)?
    private var pending: ArraySlice<TraceOperation> = []

    /// - Parameter limit: the reading ends this many nanoseconds after the first command.
    init(path: String, limit: UInt64 = .max) throws(LoadGenError) {
        (self.path, self.limit, lines) = (path, limit, try TraceLines(path: path))
    }

    /// Nil at the end.
    /// - Throws: a usage error that begins with the path and the number of a bad line.
    func next() throws(LoadGenError) -> TraceOperation? {
        while pending.count < (findings.format == .monitor ? Self.expiryDistance : 1), !findings.isCut {
            let parsed = try lines.next { line in Result { () throws(InputError) in try command(line) } }
            switch parsed {
            case nil: return pending.popFirst()
            case .success(let command)?: if let command { try add(command) }
            case .failure(let error)?:
                // A recording often ends in the middle of a line.
                guard lines.isUnfinished, findings.format == .monitor else { throw failure("\(error)") }
                findings.unfinishedLine = lines.number
            }
        }
        return pending.popFirst()
    }

    private func command(_ line: UnsafeRawBufferPointer) throws(InputError) -> TraceCommand? {
        if lines.isTooLong {
            Self.count("a line of over 16 MiB", in: &findings.skipped)
            return nil
        }
        guard let first = line.first(where: { $0 != 32 && $0 != 9 }) else { return nil }
        if table == nil, findings.format != .monitor {
            // Excel names its separator in a first line.
            if first == UInt8(ascii: "#") || line.starts(with: "sep=".utf8) { return nil }
            // A spreadsheet saves an empty row so.
            if line.allSatisfy(",;".utf8.contains) { return nil }
            if MonitorLine.isOne(line) {
                findings.format = .monitor
            } else {
                let found = try TraceTable(firstLine: line)
                table = found
                (findings.format, findings.ignoredColumns) = (found.isTwitter ? .twitter : .csv, found.ignored)
                if found.hasHeader { return nil }
            }
        }
        // A spreadsheet's #N/A is no comment, and neither is a key that begins with that sign.
        guard !line.starts(with: "# ".utf8), !line.elementsEqual("#".utf8) else { return nil }
        return findings.format == .monitor ? try MonitorLine.command(line) : try table?.command(line)
    }

    private func add(_ command: TraceCommand) throws(LoadGenError) {
        let time = command.time ?? 0
        let (first, before) = times ?? (time, time)
        guard before - min(time, before) <= Self.disorderNanosecondsMax else {
            let seconds = NumberText.fixed(Double(before - time) / 1e9, 0)
            throw failure("the time goes back by \(seconds) s; sort the trace by time")
        }
        let latest = max(time, before)
        times = (first, latest)
        guard latest - first < limit else { return findings.isCut = true }
        findings.commands += 1
        findings.hasTimes = command.time != nil
        findings.mayCountDays = table?.mayCountDays == true
        if time < before { findings.disordered += 1 }
        if let expiry = command.expiry, let place = pending.lastIndex(where: { $0.hash == expiry.hash }),
            pending[place].kind == .update
        {
            let passed = (latest - first - pending[place].nanoseconds) / TraceSurvey.second
            pending[place].expirySeconds = expiry.expirySeconds + Double(passed)
            return findings.mergedExpiries += 1
        }
        var operations = command.operations
        guard !operations.isEmpty else { return Self.count(command.name, in: &findings.skipped) }
        for index in operations.indices {
            guard max(operations[index].key.count, operations[index].keyBytes) <= Self.keyBytesMax else {
                return Self.count("\(command.name) of a key over 1 KiB", in: &findings.skipped)
            }
            guard operations[index].valueBytes ?? 0 <= SuitePlan.valueBytesMax else {
                return Self.count("\(command.name) of a value over 1 MiB", in: &findings.skipped)
            }
            operations[index].nanoseconds = latest - first
        }
        if command.isSimplified { Self.count(command.name, in: &findings.simplified) }
        if operations.count > 1 { Self.count(command.name, in: &findings.split) }
        pending += operations
    }

    private static func count(_ name: String, in counts: inout [String: UInt64]) {
        counts[counts.count < namesMax || counts[name] != nil ? name : "other", default: 0] += 1
    }

    private func failure(_ reason: String) -> LoadGenError { .usage("\(path):\(lines.number): \(reason)") }
}
