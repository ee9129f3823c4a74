// The operations that a trace's commands become, whatever its format: reads, writes and deletions of single keys.
import Base
import UserInput

struct TraceOperation: Hashable, Sendable {
    /// `read`, `update` or `delete`.
    var kind: OperationKind
    let key: [UInt8]
    /// The hash of the key with its padding, because the servers see the padded key. It is the same in every process.
    let hash: UInt64
    /// The size of the key before it was anonymized; 0 if it is unknown.
    let keyBytes: Int
    /// The size of what is written, or of what a read found; nil if it is unknown.
    var valueBytes: Int?
    /// A read that found nothing when it was recorded.
    var wasMiss: Bool = false
    /// 0 for a key that stays.
    var expirySeconds: Double = 0
    /// Since the trace's first command.
    var nanoseconds: UInt64 = 0

    /// A key is sent with the run's tag and a colon in front, and is filled up to `keyBytes` with this byte.
    static let filling: UInt8 = UInt8(ascii: ".")
    private static let prefixBytes: Int = 9

    init(_ kind: OperationKind, key: [UInt8], keyBytes: Int = 0, valueBytes: Int? = nil) {
        (self.kind, self.key, self.keyBytes, self.valueBytes) = (kind, key, keyBytes, valueBytes)
        // FNV-1a, whose low bits are then mixed.
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        func add(_ byte: UInt8) { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
        for byte in key { add(byte) }
        for _ in 0..<max(0, min(keyBytes, TraceReader.keyBytesMax) - Self.prefixBytes - key.count) { add(Self.filling) }
        self.hash = SeededRandom.mix(hash)
    }
}

/// One line of a trace.
struct TraceCommand: Hashable {
    /// In nanoseconds of the trace's own clock; nil in a trace without times.
    var time: UInt64?
    /// In upper case.
    var name: String
    /// Empty if it can't be replayed.
    var operations: [TraceOperation] = []
    /// Its operations leave out a condition, or a part of its effect.
    var isSimplified: Bool = false
    /// The key and the time of an `EXPIRE`, which is replayed only as a part of a write.
    var expiry: TraceOperation?

    /// The commands of Redis and memcached, and the usual words of other tools.
    static let verbs: [String: (kind: OperationKind, isSimplified: Bool)] = {
        let groups: [(OperationKind, Bool, String)] = [
            (.read, false, "GET GETS MGET READ"), (.update, false, "SET SETEX PSETEX MSET PUT WRITE UPDATE INSERT"),
            (.delete, false, "DEL DELETE UNLINK REMOVE"), (.read, true, "GETEX GETRANGE STRLEN EXISTS TTL PTTL"),
            (.update, true, "ADD REPLACE CAS APPEND PREPEND SETNX MSETNX GETSET SETRANGE"),
            (.update, true, "INCR DECR INCRBY DECRBY INCRBYFLOAT"), (.delete, true, "GETDEL"),
        ]
        return Dictionary(
            uniqueKeysWithValues: groups.flatMap { kind, isSimplified, names in
                names.split(separator: " ").map { (String($0), (kind, isSimplified)) }
            })
    }()

    /// Nil unless the bytes can be the name of a command.
    static func name(_ bytes: some Collection<UInt8>) -> String? {
        guard (1...32).contains(bytes.count) else { return nil }
        var isName = true
        let name = String(unsafeUninitializedCapacity: bytes.count) { buffer in
            for (place, byte) in bytes.enumerated() {
                let upper = byte >= 97 && byte <= 122 ? byte - 32 : byte
                let isLetter = upper >= 65 && upper <= 90
                if !isLetter, place == 0 || upper < 45 || upper > 95 { isName = false }
                buffer[place] = upper
            }
            return bytes.count
        }
        return isName ? name : nil
    }

    /// Parses a decimal number without a sign.
    /// - Parameter scale: the result is the number times this, rounded down.
    /// - Returns: nil for other text, and if the result is too large.
    static func number(_ bytes: some Collection<UInt8>, times scale: UInt64 = 1, point: UInt8 = 46) -> UInt64? {
        var (whole, fraction, step): (UInt64, UInt64, UInt64?) = (0, 0, nil)
        var hasDigit = false
        for byte in bytes {
            if byte == point, step == nil {
                step = scale
                continue
            }
            guard byte >= 48, byte <= 57, whole < 1_800_000_000_000_000_000 else { return nil }
            hasDigit = true
            if let last = step {
                (step, fraction) = (last / 10, fraction + UInt64(byte - 48) * (last / 10))
            } else {
                whole = whole * 10 + UInt64(byte - 48)
            }
        }
        let (product, isTooLarge) = whole.multipliedReportingOverflow(by: scale)
        return hasDigit && !isTooLarge && product < (1 << 63) - fraction ? product + fraction : nil
    }
}
