// The seeded requests of one client, for the simulator and for `LoadGen chaos`. Clients contend for three families of
// keys: settings change by compare-and-set, cached keys expire, and locks end with their leases. A client compares with
// the revision that it saw last, which is often stale.
import Base

/// Chooses a client's next request from the answers so far.
package struct KeyspaceClient: Sendable {
    package typealias Request = KeyspaceHistory.Request
    private typealias Write = KeyspaceHistory.Write

    package let settings: [String]
    private let cached: [String]
    private let locks: [String]
    private let number: Int
    private let hasOrder: Bool
    private var random: SeededRandom
    private var seen: [String: UInt64] = [:]
    private var lease: Int64?
    /// Makes values and lease ids unique.
    private var serial: Int64 = 0

    /// - Parameters:
    ///   - number: different for each client, from 0.
    ///   - prefix: the start of every key.
    ///   - hasOrder: whether the store can read a range.
    package init(number: Int, prefix: String, seed: UInt64, hasOrder: Bool) {
        self.number = number
        self.hasOrder = hasOrder
        random = SeededRandom(seed: seed, stream: 9300 + UInt64(number))
        settings = (0..<4).map { "\(prefix)setting/\($0)" }
        cached = (0..<12).map { "\(prefix)cached/\($0)" }
        locks = (0..<8).map { "\(prefix)lock/\($0)" }
    }

    /// Reads all keys at one revision.
    package var readAll: Request { hasOrder ? .list : .read(settings + cached + locks) }

    /// Whether a record ends with a lease.
    package func isLeased(_ record: KeyspaceHistory.Record) -> Bool { locks.contains(record.key) }

    /// A write that makes an event whatever the keys hold.
    package mutating func blindPut() -> Request { .transaction([Write(pick(settings), newValue())]) }

    package mutating func next() -> Request {
        switch random.below(20) {
        case 0: return readAll
        case 1: return .read([pick(settings)])
        case 2, 3: return .read([pick(cached)])
        case 4: return .read([pick(locks)])
        case 5...9: return compareAndSet()
        case 10: return blindPut()
        case 11...13: return cache()
        default: return useLease()
        }
    }

    package mutating func learn(_ outcome: KeyspaceHistory.Outcome, of request: Request) {
        switch (request, outcome) {
        case (.transaction(let writes), .done(let revision)):
            for write in writes { seen[write.key] = write.value == nil ? nil : revision }
        case (.transaction(let writes), .found):
            for write in writes { seen[write.key] = nil }
        case (.read(let keys), .found):
            for key in keys { seen[key] = nil }
        case (.list, .found): seen = [:]
        case (.grant(let id, _), .done): lease = id
        case (_, .leaseNotFound): lease = nil
        default: break
        }
        guard case .found(let records, _) = outcome else { return }
        for record in records { seen[record.key] = record.revision }
    }

    /// Writes or deletes one setting or two.
    private mutating func compareAndSet() -> Request {
        let first = random.below(settings.count)
        var writes: [Write] = []
        for offset in 0...random.below(2) {
            let key = settings[(first + offset) % settings.count]
            let expected = seen[key] ?? 0
            let deletes = expected > 0 && random.chance(1, in: 5)
            writes.append(Write(key, deletes ? nil : newValue(), expected: expected))
        }
        return .transaction(writes)
    }

    /// Some values have no deadline, so that the deadline of the value before must not delete them.
    private mutating func cache() -> Request {
        let lifetime: KeyspaceHistory.Lifetime =
            random.chance(1, in: 8) ? .forever : .milliseconds(50 + UInt64(random.below(700)))
        let expected: UInt64? = random.chance(1, in: 3) ? 0 : nil
        return .transaction([Write(pick(cached), newValue(), expected: expected, lifetime: lifetime)])
    }

    private mutating func useLease() -> Request {
        guard let id = lease else {
            serial += 1
            return .grant(lease: Int64(number + 1) << 32 + serial, seconds: 1 + UInt64(random.below(2)))
        }
        switch random.below(12) {
        case 0:
            lease = nil
            return .revoke(lease: id)
        case 1, 2:
            // The last renewal: this lease has to end by itself.
            lease = nil
            return .renew(lease: id)
        case 3...7: return .renew(lease: id)
        default:
            // A lock that is taken over must outlive its former lease.
            let key = pick(locks)
            let expected = random.chance(1, in: 4) ? seen[key] ?? 0 : 0
            return .transaction([Write(key, newValue(), expected: expected, lifetime: .lease(id))])
        }
    }

    private mutating func pick(_ keys: [String]) -> String { keys[random.below(keys.count)] }

    private mutating func newValue() -> String {
        serial += 1
        return "\(number).\(serial)"
    }
}
