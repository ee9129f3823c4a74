// Counts the idle items that this process has evicted at a limit, so that new ones fit. Only metrics read it.
import Synchronization

/// The kinds of item that a limit evicts. The raw value is the label of its metric.
package enum Eviction: String, CaseIterable, Sendable {
    case transactionalID = "transactional_id"
    case consumerGroup = "consumer_group"
    case reservedMember = "reserved_member"
    case producer
    case session
    case script
    case cursor

    private static let totals: Mutex<[Eviction: UInt64]> = Mutex([:])

    package func count(_ count: Int = 1) {
        if count > 0 { Self.totals.withLock { $0[self, default: 0] &+= UInt64(count) } }
    }

    package var total: UInt64 { Self.totals.withLock { $0[self] ?? 0 } }
}
