// Clients that read, scan, overwrite, add and delete keys in given shares, as the core workloads of YCSB do (Cooper et
// al., SoCC 2010). Several clients may write one key at once. Every value that is read is checked, also against the
// version that was acknowledged when the read began.
import Base
import LabKit
import LoadCore
import UserInput

/// What an operation of a mix does.
enum OperationKind: Int, CaseIterable, Sendable {
    case read, update, insert, modify, scan, delete

    /// The kinds that are one write and nothing else.
    static let writes: [OperationKind] = [.update, .insert, .delete]
}

/// How many of a hundred operations are of each kind.
package struct KeyValueMix: Hashable, Sendable {
    package var read: Double = 0
    /// Writes a key that is there.
    var update: Double = 0
    /// Writes a new key.
    package var insert: Double = 0
    /// Reads a key and then writes it: one operation.
    var modify: Double = 0
    /// Reads keys in order.
    var scan: Double = 0
    /// Deletes a key, which a later update writes again.
    var delete: Double = 0

    /// The names of the operations in the rows of a mix.
    package static let kindNames: [String] = OperationKind.allCases.map { "\($0)" }
    /// The syntax of `--mix`.
    static let form = "read=80,update=10,insert=5,modify=5,scan=0,delete=0, which make 100"

    /// The share of each kind, in the order of `OperationKind`.
    var shares: [(kind: OperationKind, percent: Double)] {
        Array(zip(OperationKind.allCases, [read, update, insert, modify, scan, delete]))
    }

    /// The kinds that get rows of their own: none unless there are several.
    var separateKinds: [(kind: OperationKind, percent: Double)] {
        let used = shares.filter { $0.percent > 0 }
        return used.count > 1 ? used : []
    }

    /// Whether keys must be written first.
    var needsKeys: Bool { read + modify + scan + delete > 0 }

    /// For the title of a result.
    package var text: String {
        shares.filter { $0.percent > 0 }
            .map { "\(Self.text(percent: $0.percent)) % \($0.kind == .modify ? "read and update" : "\($0.kind)")" }
            .joined(separator: ", ")
    }

    /// `5`, `99.9`: as many of four decimals as are needed.
    package static func text(percent: Double) -> String { NumberText.fixed(percent, 4).replacing(/\.?0*$/, with: "") }
}

extension KeyValueMix {
    /// Nil for anything but ``form``.
    init?(parsing text: String) {
        for part in TypedValue.list(text) {
            let words = part.split(separator: "=", omittingEmptySubsequences: false).map {
                TypedValue.word(String($0))
            }
            guard words.count == 2 else { return nil }
            let number: Substring = words[1].dropLast(words[1].hasSuffix("%") ? 1 : 0)
            guard let share = Double(number), (0...100).contains(share) else { return nil }
            switch words[0] {
            case "read": read = share
            case "update", "write": update = share
            case "insert": insert = share
            case "modify": modify = share
            case "scan": scan = share
            case "delete": delete = share
            default: return nil
            }
        }
        guard abs(read + update + insert + modify + scan + delete - 100) < 0.001 else { return nil }
    }
}

/// The clients of one thread and its keys. If the mix reads, they first write each initial key once.
struct MixedClients: LoopWorkload, Sendable {
    private struct Operation {
        var key: UInt32 = 0
        /// The version being written; 0 for a read or an idle client.
        var version: UInt32 = 0
        /// The oldest version of the key that was under way when this one began.
        var oldest: UInt32 = 0
        /// The key's acknowledged version when the read began.
        var promised: UInt32 = 0
        /// The keys that a scan asks for; 0 for other operations.
        var limit: Int32 = 0
        /// A write follows the read.
        var modifies: Bool = false
        /// The version being written is a deletion.
        var deletes: Bool = false
        var due: UInt64 = 0
        /// A read keeps the expiry that the key had when it began. A write keeps its own, or the earliest of a
        /// concurrent write.
        var expiry: UInt64 = .max
    }

    /// Servers round deadlines to milliseconds, and their wall clock is not LoadGen's monotonic one. So a key may
    /// expire early by this much, plus a thousandth of its time to live.
    private static let expirySlackNanoseconds: UInt64 = 20_000_000

    let codec: KeyValueCodec
    /// Each write lets its key expire after this many seconds; 0 for never.
    var expirySeconds: Int = 0
    /// A scan asks for 1 to this many keys.
    var scanLength: Int = 1
    private(set) var ledger: KeyValueLedger
    private(set) var findings = ReadFindings()
    /// Whether an insert found no unused key left.
    private(set) var ranOut = false
    private(set) var kinds: Int = 0
    private var random: SeededRandom
    private var operations: [Operation]
    /// The end of the initial keys. Later keys are for inserts.
    private let loadedEnd: UInt32
    private var nextKey: UInt32
    private var mix: KeyValueMix = KeyValueMix()
    /// Nil until the mix starts.
    private var chooser: KeyChooser?
    /// For each kind, the fraction of an operation by which its dropped ones are below its share.
    private var undropped: [Double] = OperationKind.allCases.map { _ in 0 }

    /// - Parameters:
    ///   - keys: the initial keys.
    ///   - capacity: the number of keys after `keys` that are reserved for inserts.
    init(codec: KeyValueCodec, keys: Range<UInt32>, capacity: UInt32, clients: Range<Int>, seed: UInt64) {
        self.codec = codec
        ledger = KeyValueLedger(keys: keys.lowerBound..<keys.upperBound + capacity)
        loadedEnd = keys.upperBound
        nextKey = keys.lowerBound
        random = SeededRandom(seed: seed, stream: UInt64(clients.lowerBound))
        operations = Array(repeating: Operation(), count: clients.count)
    }

    /// Marks the initial keys as acknowledged, because an earlier run has written them.
    mutating func adoptInitialKeys() {
        for key in ledger.keys.lowerBound..<loadedEnd { ledger.acknowledge(key, version: ledger.issue(key)) }
    }

    /// Changes the number of clients, while none has an operation.
    mutating func resize(clients: Int) { operations = Array(repeating: Operation(), count: clients) }

    /// Starts the mix. If it reads, call this after the initial keys are written.
    mutating func start(_ mix: KeyValueMix, _ distribution: KeyDistribution) throws(LoadGenError) {
        (self.mix, nextKey) = (mix, loadedEnd)
        guard present > 0 else { throw .cluster("no write was acknowledged, so the workload has no keys") }
        chooser = KeyChooser(distribution, count: present)
        kinds = mix.separateKinds.isEmpty ? 0 : OperationKind.allCases.count
    }

    var scratchBytes: Int { codec.scratchBytes }
    var failure: LoadGenError? { ledger.failure }
    var isExhausted: Bool { chooser == nil && nextKey == loadedEnd }

    /// The number of keys to choose from. Reads choose only among those that were acknowledged.
    private var present: Int { mix.needsKeys ? ledger.written.count : Int(nextKey - ledger.keys.lowerBound) }

    mutating func begin(_ client: Int, due: UInt64) -> Int {
        let draw = Double(random.below(1_000_000)) / 10_000
        let inserts = chooser == nil || draw >= 100 - mix.insert
        if inserts, nextKey < ledger.keys.upperBound {
            write(client, nextKey, due: due)
            nextKey += 1
            return OperationKind.insert.rawValue
        }
        ranOut = ranOut || inserts
        let present = present
        let index = chooser?.next(&random, present: present) ?? 0
        let key = mix.needsKeys ? ledger.written[index] : ledger.keys.lowerBound + UInt32(index)
        guard draw < mix.read + mix.modify + mix.scan else {
            write(client, key, due: due)
            guard draw < mix.read + mix.modify + mix.scan + mix.delete else { return OperationKind.update.rawValue }
            operations[client].deletes = true
            ledger.allowAbsence(key, since: operations[client].version)
            return OperationKind.delete.rawValue
        }
        let kind: OperationKind = draw < mix.read ? .read : draw < mix.read + mix.modify ? .modify : .scan
        operations[client] = Operation(
            key: key, promised: ledger.acknowledgedVersion(key),
            limit: kind == .scan ? Int32(1 + random.below(scanLength)) : 0, modifies: kind == .modify, due: due,
            expiry: ledger.expiry(of: key))
        return kind.rawValue
    }

    /// An operation gets its kind when it begins, so those that never do are divided by the shares of the mix.
    mutating func dropArrivals(_ count: Int) -> [Int] {
        undropped = zip(undropped, mix.shares).map { $0 + Double(count) * $1.percent / 100 }
        var dropped = undropped.map { max(0, Int($0)) }
        func lack(_ kind: Int) -> Double { undropped[kind] - Double(dropped[kind]) }
        while dropped.reduce(0, +) < count, let kind = dropped.indices.max(by: { lack($0) < lack($1) }) {
            dropped[kind] += 1
        }
        undropped = dropped.indices.map(lack)
        return dropped
    }

    /// - Complexity: O(clients of the thread), to find concurrent writes of the key.
    private mutating func write(_ client: Int, _ key: UInt32, due: UInt64) {
        let version = ledger.issue(key)
        var (oldest, earliest) = (version, due)
        for operation in operations where operation.key == key && operation.version > 0 {
            (oldest, earliest) = (min(oldest, operation.version), min(earliest, operation.due))
        }
        let expiry =
            expirySeconds > 0 ? earliest + UInt64(expirySeconds) * 999_000_000 - Self.expirySlackNanoseconds : .max
        operations[client] = Operation(key: key, version: version, oldest: oldest, due: due, expiry: expiry)
    }

    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        let operation = operations[client]
        if operation.deletes { return codec.delete(operation.key, in: scratch) }
        if operation.version > 0 {
            return codec.put(operation.key, version: operation.version, expirySeconds: expirySeconds, in: scratch)
        }
        guard operation.limit > 0 else { return codec.get(operation.key, in: scratch) }
        return codec.scan(operation.key..<ledger.keys.upperBound, limit: Int(operation.limit), in: scratch)
    }

    mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        let operation = operations[client]
        if operation.version > 0 {
            guard case .stored = reply else { return .mismatch }
            ledger.acknowledge(operation.key, version: operation.version, oldest: operation.oldest)
            if expirySeconds > 0 { ledger.allowExpiry(operation.key, from: operation.expiry) }
        } else if operation.limit > 0 {
            guard case .values(let values) = reply, values.count <= operation.limit else { return .mismatch }
            check(values, of: operation)
        } else {
            let completion = findings.judge(
                operation.key, reply, ledger, codec, since: operation.promised, expiry: operation.expiry)
            guard completion == .done else { return .mismatch }
            if operation.modifies {
                write(client, operation.key, due: operation.due)
                return .continues
            }
        }
        operations[client] = Operation()
        return .done
    }

    /// A scan must have its first key and each initial key that it passes, and only values that were written.
    private mutating func check(_ values: [UnsafeRawBufferPointer], of scan: Operation) {
        var next = scan.key
        func pass(before end: UInt32) {
            let skipped = (next..<max(next, min(end, max(loadedEnd, scan.key + 1))))
            // A deleted key may have been written again since the scan passed it.
            guard let key = skipped.first(where: { ledger.acknowledgedVersion($0) > 0 && !ledger.wasDeleted($0) })
            else { return }
            _ = findings.judge(key, .missing, ledger, codec, since: ledger.acknowledgedVersion(key))
        }
        for value in values {
            // A value of another key, or one out of order, is judged as the wrong bytes of the next key.
            let key = codec.claimedKey(of: value).flatMap { $0 >= next && ledger.keys.contains($0) ? $0 : nil }
            if let key { pass(before: key) }
            let judged = key ?? min(next, ledger.keys.upperBound - 1)
            _ = findings.judge(judged, .value(value), ledger, codec, since: judged == scan.key ? scan.promised : 0)
            next = judged + 1
        }
        if values.count < scan.limit { pass(before: .max) }
    }

    mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        let operation = operations[client]
        operations[client] = Operation()
        guard mayBeApplied, operation.version > 0 else { return }
        ledger.markUnknown(operation.key, version: operation.version)
        // It may be applied after any later write.
        if operation.deletes { ledger.allowAbsence(operation.key, since: .max) }
        if expirySeconds > 0 { ledger.allowExpiry(operation.key, from: operation.expiry) }
    }
}
