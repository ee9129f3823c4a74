// A proposer that reads, computes and then writes on a condition loses against every faster writer of the same data.
// It can reserve the log: the leader then proposes nothing else until the write has come. That only helps it to win;
// its condition keeps it correct, so a reservation may lapse, and a new leader knows of none.

/// Whether a command begins or ends a reservation. The proposer chooses the number at random.
package enum Reservation: Hashable, Sendable {
    case begin(UInt64)
    case end(UInt64)

    /// The longest that a reservation lasts. If its end has not come by then, the leader proposes other writes again.
    static let nanosecondsMax: UInt64 = 250_000_000
}
