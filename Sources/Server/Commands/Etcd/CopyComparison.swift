// Compares etcd with a copy of it. Leases still expire in etcd while nobody writes. So a key that only the copy has
// does not count as a difference if its lease has expired in etcd. That lease will expire in the copy too.
import KeyValue

/// The result of a comparison. Add the records first, and then leases that were read after them.
struct CopyComparison {
    private static let examplesMax: Int = 3
    private static let nameBytesMax: Int = 200

    private var equalKeys: Int = 0
    private var equalLeases: Int = 0
    private var expiredKeys: Int = 0
    private var differenceCount: Int = 0
    private var examples: [String] = []
    /// The keys with a lease that only the copy has, by their lease.
    private var leasedKeys: [Int64: (first: [UInt8], count: Int)] = [:]

    /// The first differences and the number of the others; nil if there are none.
    var differences: String? {
        guard differenceCount > 0 else { return nil }
        let rest = differenceCount - examples.count
        return examples.joined(separator: ", ") + (rest > 0 ? ", and \(rest) more" : "")
    }

    /// A message that says how many keys and leases are equal.
    var summary: String {
        "\(Self.counted(equalKeys, "key")) and \(Self.counted(equalLeases, "lease")) are the same as in etcd"
            + (expiredKeys > 0 ? "; expired leases have deleted \(Self.counted(expiredKeys, "more key")) in etcd" : "")
    }

    /// Quotes and shortens a key for a message.
    static func name(of key: [UInt8]) -> String {
        "'" + EscapedText.text(of: Array(key.prefix(nameBytesMax))) + (key.count > nameBytesMax ? "…'" : "'")
    }

    /// Reads both sides to their ends. Each gives its records in the order of their keys.
    /// - Parameter progress: gets the number of the original's records so far.
    mutating func addRecords(
        original: () async throws -> KeyRecord?, copy: () async throws -> KeyRecord?, progress: (Int) -> Void
    ) async throws {
        var copied = try await copy()
        var done = 0
        while let record = try await original() {
            while let extra = copied, extra.key.lexicographicallyPrecedes(record.key) {
                addExtra(extra)
                copied = try await copy()
            }
            if let twin = copied, twin.key == record.key {
                compare(record, with: twin)
                copied = try await copy()
            } else {
                note("the key \(Self.name(of: record.key)) is only in etcd")
            }
            done += 1
            progress(done)
        }
        while let extra = copied {
            addExtra(extra)
            copied = try await copy()
        }
    }

    /// Each lease of the original must be in the copy. The times that remain are not compared.
    mutating func addLeases(original: [LeaseDescription], copy: [LeaseDescription]) {
        let granted = Dictionary(copy.map { ($0.id, $0.grantedSeconds) }) { $1 }
        for lease in original {
            if let keys = leasedKeys.removeValue(forKey: lease.id) {
                note("the key \(Self.name(of: keys.first)) is not in etcd", count: keys.count)
            }
            // etcdctl shows the ids in this way.
            let name = "the lease \(String(lease.id, radix: 16))"
            if let seconds = granted[lease.id] {
                if seconds == lease.grantedSeconds {
                    equalLeases += 1
                } else {
                    note("\(name) has a different time to live")
                }
            } else {
                note("\(name) is only in etcd")
            }
        }
        expiredKeys = leasedKeys.values.reduce(0) { $0 + $1.count }
    }

    private mutating func compare(_ record: KeyRecord, with twin: KeyRecord) {
        if record == twin {
            equalKeys += 1
        } else {
            let field = record.value != twin.value ? "value" : record.lease != twin.lease ? "lease" : "revision"
            note("the key \(Self.name(of: record.key)) has a different \(field)")
        }
    }

    private mutating func addExtra(_ record: KeyRecord) {
        guard record.lease != 0 else { return note("the key \(Self.name(of: record.key)) is not in etcd") }
        leasedKeys[record.lease, default: (record.key, 0)].count += 1
    }

    private mutating func note(_ example: @autoclosure () -> String, count: Int = 1) {
        differenceCount += count
        if examples.count < Self.examplesMax { examples.append(example()) }
    }

    private static func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }
}
