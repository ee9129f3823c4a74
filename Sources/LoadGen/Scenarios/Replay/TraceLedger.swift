// Makes the keys and values of a replay, and checks what reads return. Its memory is fixed, so it knows the last write
// of only a sample of the keys. For the other keys, it checks that a value belongs to its key.
import Base
import LabKit
import LoadCore

struct TraceLedger {
    /// The last acknowledged write or deletion of a key.
    private struct Entry {
        var operation: TraceOperation
        var version: UInt32
        /// The time before which the key must still be there.
        var expiry: UInt64
    }

    /// The most keys whose last write is checked. A newer key replaces an older one with the same place in the table.
    static let keysMax: Int = 16_384
    /// Servers round deadlines, and have another clock.
    private static let expirySlackNanoseconds: UInt64 = 20_000_000

    private(set) var findings: ReadFindings = ReadFindings()
    private let codec: KeyValueCodec
    private let prefix: [UInt8]
    /// A hash table without chaining: each key has one slot, and displaces any other key there.
    private var entries: [Entry?] = Array(repeating: nil, count: keysMax)
    /// The slots that had a write of unknown outcome. Such a write may be applied after any later one.
    private var doubtful: Set<Int> = []
    private var versions: UInt32 = 0

    init(codec: KeyValueCodec) { (self.codec, prefix) = (codec, Array((codec.tagText + ":").utf8)) }

    var scratchBytes: Int { prefix.count + TraceReader.keyBytesMax + SuitePlan.valueBytesMax }

    /// A read of each key whose last write is known.
    var readsBack: [TraceOperation] { entries.compactMap { $0.map { $0.operation.turned(into: .read) } } }

    /// Returns what the reads have found since the last call.
    mutating func drainFindings() -> ReadFindings { exchange(&findings, with: ReadFindings()) }

    /// A key is the run's tag and the trace's key, filled up to its original size.
    func request(_ operation: TraceOperation, version: UInt32, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        let named = prefix.count + operation.key.count
        let end = max(named, operation.keyBytes)
        scratch.copyBytes(from: prefix)
        UnsafeMutableRawBufferPointer(rebasing: scratch[prefix.count...]).copyBytes(from: operation.key)
        for place in named..<end { scratch[place] = TraceOperation.filling }
        let key = UnsafeRawBufferPointer(rebasing: scratch[..<end])
        guard operation.kind == .update else {
            return operation.kind == .read ? .get(key: key) : .delete(keys: key, keyBytes: end)
        }
        let value = value(of: operation, version: version, in: UnsafeMutableRawBufferPointer(rebasing: scratch[end...]))
        return .put(key: key, value: value, expirySeconds: Int(operation.expirySeconds))
    }

    /// The bytes of a key on the wire, and of its value if it is written.
    func payloadBytes(of operation: TraceOperation) -> Int {
        max(prefix.count + operation.key.count, operation.keyBytes) + (operation.kind == .update ? size(operation) : 0)
    }

    private func size(_ write: TraceOperation) -> Int {
        write.valueBytes ?? codec.sizes.lowerBound + Int(write.hash % UInt64(codec.sizes.count))
    }

    private func value(of write: TraceOperation, version: UInt32, in buffer: UnsafeMutableRawBufferPointer)
        -> UnsafeRawBufferPointer
    {
        let whole = UnsafeMutableRawBufferPointer(rebasing: buffer[..<max(size(write), KeyValueCodec.valueBytesMin)])
        codec.writeValue(key: UInt32(write.hash >> 32), version: version, into: whole)
        return UnsafeRawBufferPointer(rebasing: whole[..<size(write)])
    }

    private static func place(_ operation: TraceOperation) -> Int { Int(operation.hash % UInt64(keysMax)) }

    /// Returns the version of a write or deletion that begins. The key is unknown until that is acknowledged.
    mutating func issue(_ operation: TraceOperation) -> UInt32 {
        if entries[Self.place(operation)]?.operation.hash == operation.hash { entries[Self.place(operation)] = nil }
        versions &+= 1
        return versions
    }

    /// Call it only if no other write of the key was under way at the same time.
    /// - Parameter begun: when the write began, in nanoseconds of the monotonic clock; not later than it was sent.
    mutating func acknowledge(_ operation: TraceOperation, version: UInt32, begun: UInt64) {
        guard !doubtful.contains(Self.place(operation)) else { return }
        let life = UInt64(operation.expirySeconds) * 999_000_000
        let expiry = life > 0 ? begun + life - Self.expirySlackNanoseconds : .max
        entries[Self.place(operation)] = Entry(operation: operation, version: version, expiry: expiry)
    }

    mutating func markUnknown(_ operation: TraceOperation) { doubtful.insert(Self.place(operation)) }

    /// - Parameters:
    ///   - value: nil if the key was missing.
    ///   - isAlone: no write of the key was under way during the read.
    mutating func judge(_ read: TraceOperation, found value: UnsafeRawBufferPointer?, isAlone: Bool) {
        findings.checked += 1
        if let value, let claimed = codec.claimedKey(of: value), claimed != UInt32(read.hash >> 32) {
            findings.corrupt += 1
            return note(read, "found a value that this run never wrote to it")
        }
        guard isAlone, let entry = entries[Self.place(read)], entry.operation.hash == read.hash else { return }
        guard let value else {
            guard entry.operation.kind == .update, MonotonicClock.now() < entry.expiry else { return }
            findings.lost += 1
            return note(read, "a write was acknowledged, found nothing")
        }
        var expected = [UInt8](repeating: 0, count: size(entry.operation) + KeyValueCodec.valueBytesMin)
        let isSame = expected.withUnsafeMutableBytes {
            self.value(of: entry.operation, version: entry.version, in: $0).elementsEqual(value)
        }
        guard !isSame || entry.operation.kind == .delete else { return }
        findings.lost += 1
        note(read, "a \(entry.operation.kind == .delete ? "deletion" : "write") was acknowledged, found another value")
    }

    /// A trace's keys may be private, and reports are passed on. So a key is named by its hash.
    private mutating func note(_ read: TraceOperation, _ text: String) {
        findings.note("the trace's key with hash \(String(read.hash, radix: 16)): \(text)")
    }
}

extension TraceOperation {
    /// Another operation on the same key, at no time and without an expiry.
    func turned(into kind: OperationKind) -> TraceOperation {
        var other = self
        (other.kind, other.expirySeconds, other.nanoseconds) = (kind, 0, 0)
        return other
    }
}
