// Keys and values while a command is evaluated. A command on small keys must not allocate, and one on large values must
// not copy them for each step. So bytes are either lent or in an array.
import Storage

/// A key or a value.
enum HeldBytes {
    /// Unsafe: an argument is valid during the call that gets it, and a result until its command ends.
    case lent(UnsafeRawBufferPointer)
    case owned([UInt8])

    static var empty: HeldBytes { .lent(.noBytes) }

    var count: Int { withBytes { $0.count } }

    /// The bytes, which are copied if they are lent.
    var array: [UInt8] {
        switch self {
        case .lent(let bytes): Array(bytes)
        case .owned(let bytes): bytes
        }
    }

    @inline(__always)  // forwards only
    func withBytes<Value>(_ body: (UnsafeRawBufferPointer) -> Value) -> Value {
        switch self {
        case .lent(let bytes): body(bytes)
        case .owned(let bytes): bytes.withUnsafeBytes(body)
        }
    }

    func equals(_ other: UnsafeRawBufferPointer) -> Bool { withBytes { $0.hasSameBytes(as: other) } }

    /// Gives the bytes up, so that the caller can edit them without a further copy.
    mutating func detach() -> [UInt8] { exchange(&self, with: .empty).array }
}

/// A dictionary's keys must stay valid as long as the dictionary, but any bytes may be looked up.
extension HeldBytes: Hashable {
    static func == (one: HeldBytes, other: HeldBytes) -> Bool { one.withBytes(other.equals) }

    func hash(into hasher: inout Hasher) { withBytes { hasher.combine(KeyDigest($0)) } }

    // swift-format-ignore: NoLeadingUnderscores
    func _rawHashValue(seed: Int) -> Int { withBytes { KeyDigest($0)._rawHashValue(seed: seed) } }
}

/// The hash of a key, with the process's secret. A dictionary takes it as it is, instead of hashing it again.
package struct KeyDigest: Hashable, Sendable {
    private static let secret: UInt64 = .random(in: .min ... .max)

    private let value: UInt64

    package init(_ key: UnsafeRawBufferPointer) { value = keyHash(key, secret: Self.secret) }

    package init(_ key: [UInt8]) { self = key.withUnsafeBytes { KeyDigest($0) } }

    // swift-format-ignore: NoLeadingUnderscores
    package func _rawHashValue(seed: Int) -> Int {
        // Each table has its own seed. Without it, copying one into another would take quadratic time.
        Int(truncatingIfNeeded: ((value ^ UInt64(truncatingIfNeeded: seed)) &* 0x9e37_79b9_7f4a_7c15) >> 32)
    }
}

/// A ``KeyRecord`` without its key.
struct HeldRecord {
    var header: ValueHeader
    /// Empty if it was not asked for.
    var value: HeldBytes
    /// The size that the value had when it was read or written.
    let valueBytes: Int

    init(_ header: ValueHeader, _ value: HeldBytes, valueBytes: Int? = nil) {
        (self.header, self.valueBytes) = (header, valueBytes ?? value.count)
        self.value = value
    }

    init(_ record: KeyRecord) { self.init(ValueHeader(record), .owned(record.value)) }

    func named(_ key: [UInt8]) -> KeyRecord { header.record(key: key, value: value.array) }

    /// See ``KeyRecord/isExpired(at:)``.
    func isExpired(at now: Int64) -> Bool { now > header.deadline ?? .max }
}

/// Memory for the small keys and values of one command.
struct CommandScratch: ~Copyable {
    /// It stays in the processor's caches. What does not fit goes into arrays.
    private static var capacity: Int { 32 << 10 }

    /// Unsafe: only this type frees it, and ``keep(_:)`` never writes a byte twice between two calls of ``reset()``.
    private let memory: UnsafeMutableRawPointer = .allocate(byteCount: CommandScratch.capacity, alignment: 16)
    private var used: Int = 0

    deinit { memory.deallocate() }

    /// Ends the validity of all bytes that were kept.
    mutating func reset() { used = 0 }

    mutating func keep(_ bytes: UnsafeRawBufferPointer) -> HeldBytes {
        guard bytes.count <= Self.capacity - used else { return .owned(Array(bytes)) }
        let copy = UnsafeMutableRawBufferPointer(start: memory + used, count: bytes.count)
        copy.copyMemory(from: bytes)
        used += bytes.count
        return .lent(UnsafeRawBufferPointer(copy))
    }

    mutating func keep(_ bytes: HeldBytes) -> HeldBytes {
        if case .lent(let lent) = bytes { keep(lent) } else { bytes }
    }
}

extension UnsafeRawBufferPointer {
    package static var noBytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }
}

extension [UInt8] {
    /// `withUnsafeBytes` with a typed error, which the standard library's version loses.
    @inline(__always)  // forwards only
    func lend<Value, Failure>(_ body: (UnsafeRawBufferPointer) throws(Failure) -> Value) throws(Failure) -> Value {
        try span.bytes.withUnsafeBytes { (bytes) throws(Failure) in try body(bytes) }
    }
}
