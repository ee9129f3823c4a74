// A first pass over a trace, before anything starts. It finds bad lines, and learns what a replay must know in advance.
// It keeps a count for each second at most, and nothing for each line.
import LabKit
import LoadCore

struct TraceSurvey: Hashable, Sendable {
    static let second: UInt64 = 1_000_000_000
    /// The most preloaded keys whose size is looked for in later lines. Further ones get a guessed size.
    private static let soughtKeysMax: Int = 500_000

    private(set) var findings: TraceReader.Findings = TraceReader.Findings()
    /// By the raw value of their kind.
    private(set) var counts: [UInt64] = OperationKind.allCases.map { _ in 0 }
    /// Keys that are read before they are written.
    private(set) var unwrittenKeys: UInt64 = 0
    /// The first size that a later line shows, for such keys whose first read has none; by their hash.
    private(set) var laterSizes: [UInt64: Int] = [:]
    /// The unwritten keys, and the writes, for which the trace shows no size.
    private(set) var unsizedKeys: UInt64 = 0
    private(set) var unsizedWrites: UInt64 = 0
    /// The number of different keys. It may be slightly too low.
    private(set) var keys: UInt64 = 0
    private(set) var hasExpiry: Bool = false
    /// All times are whole seconds, so a replay spreads each second's operations over it.
    private(set) var hasWholeSeconds: Bool = true
    /// For such times: the operations of each second that has several.
    private(set) var operationsBySecond: [UInt64: Int] = [:]
    /// From the first command until after the last operation.
    private(set) var nanoseconds: UInt64 = 0
    private(set) var operations: UInt64 = 0

    /// - Parameters:
    ///   - limit: in nanoseconds of the trace.
    ///   - operationsMax: ends the survey early, for a quick check of the file.
    init(path: String, limit: UInt64, operationsMax: UInt64 = .max) throws(LoadGenError) {
        let reader = try TraceReader(path: path, limit: limit)
        var (seen, sought) = (KeyFilter(), Set<UInt64>())
        var (last, inSecond): (UInt64, Int) = (0, 0)
        while operations < operationsMax, let operation = try reader.next() {
            operations += 1
            counts[operation.kind.rawValue] += 1
            if seen.isFirstUse(operation) {
                keys += 1
                if operation.kind == .read { unwrittenKeys += 1 }
                if operation.kind == .read, operation.valueBytes == nil {
                    unsizedKeys += 1
                    if sought.count + laterSizes.count < Self.soughtKeysMax { sought.insert(operation.hash) }
                }
            } else if let size = operation.valueBytes, sought.remove(operation.hash) != nil {
                laterSizes[operation.hash] = size
                unsizedKeys -= 1
            }
            if operation.kind == .update, operation.valueBytes == nil { unsizedWrites += 1 }
            hasExpiry = hasExpiry || (operation.kind == .update && operation.expirySeconds > 0)
            hasWholeSeconds = hasWholeSeconds && operation.nanoseconds % Self.second == 0
            inSecond = operation.nanoseconds == last ? inSecond + 1 : 1
            last = operation.nanoseconds
            if hasWholeSeconds, inSecond > 1 { operationsBySecond[last] = inSecond }
        }
        findings = reader.findings
        hasWholeSeconds = hasWholeSeconds && findings.format != .monitor
        // The last operation gets the mean time of the others.
        let rest = hasWholeSeconds ? Self.second : last / max(operations, 1) + 1
        nanoseconds = findings.isCut ? limit : min(last + rest, limit)
        if hasWholeSeconds, nanoseconds - last < Self.second {
            operations -= UInt64(Double(inSecond) * (1 - Double(nanoseconds - last) / 1e9))
        }
        guard operations > 0 else {
            let names = findings.skipped.keys.sorted().joined(separator: ", ")
            throw .usage(
                "\(path) has no read, write or deletion of a key" + (names.isEmpty ? "" : ", only \(names)"))
        }
        // As days, such times span less than a month. As seconds, they are a very short trace.
        let isShort = !findings.isCut && operations < operationsMax && last < 31 * Self.second
        guard !(findings.mayCountDays && isShort && !hasWholeSeconds) else {
            throw .usage(
                "\(path): the times may be a spreadsheet's serial dates, which count days; name their column "
                    + "'time_days' in a header, or 'time_s' if they are seconds")
        }
        guard findings.disordered <= findings.commands / 2 else {
            throw .usage("\(path): most times are earlier than one before them; sort the trace by time")
        }
    }
}

/// A Bloom filter that remembers any number of keys in 32 MiB. It mistakes a few new keys for known ones.
struct KeyFilter {
    /// Up to this many keys, the filter is wrong about less than 2 % of the new ones.
    static let keysUsualMax: UInt64 = 30_000_000
    private static let bits: UInt64 = 1 << 28
    private static let probes: UInt64 = 4

    private var words: [UInt64] = Array(repeating: 0, count: Int(bits / 64))

    /// Notes the operation's key, and returns whether it was new. A recorded miss needs no key, so it does not count as
    /// a use.
    mutating func isFirstUse(_ operation: TraceOperation) -> Bool {
        guard !operation.wasMiss else { return false }
        var isNew = false
        for probe in 0..<Self.probes {
            let bit = (operation.hash &+ probe &* (operation.hash >> 32 | 1)) % Self.bits
            let (word, mask) = (Int(bit / 64), UInt64(1) << (bit % 64))
            isNew = isNew || words[word] & mask == 0
            words[word] |= mask
        }
        return isNew
    }
}
