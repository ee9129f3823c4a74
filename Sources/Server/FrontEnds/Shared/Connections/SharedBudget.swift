// A bound that all connections of a node share. When it is exceeded, the connection that holds most is closed, so one
// connection can't keep the others out by filling the budget first.
import Synchronization

/// Counts streams or bytes by connection. Any thread may use it.
package final class SharedBudget: Sendable {
    private struct Shares {
        var byID: [UInt64: (connection: AcceptedConnection, amount: Int)] = [:]
        var total = 0

        mutating func release(_ amount: Int, of id: UInt64) {
            guard let share = byID[id] else { return }
            total -= min(amount, share.amount)
            byID[id] = amount < share.amount ? (share.connection, share.amount - amount) : nil
            assert(total >= 0 && (total == 0 || !byID.isEmpty), "the total is the sum of the shares")
        }
    }

    private let totalMax: Int
    private let shares = Mutex(Shares())

    package init(totalMax: Int) { self.totalMax = totalMax }

    /// Adds to a connection's share.
    /// - Returns: the connection that the caller must close, if any. Its share is released already.
    package func acquire(_ amount: Int, for connection: AcceptedConnection) -> AcceptedConnection? {
        shares.withLock { shares in
            shares.byID[connection.id, default: (connection, 0)].amount += amount
            shares.total += amount
            guard shares.total > totalMax, let largest = shares.byID.values.max(by: { $0.amount < $1.amount })
            else { return nil }
            shares.release(largest.amount, of: largest.connection.id)
            return largest.connection
        }
    }

    /// Subtracts from a connection's share, but never more than it holds.
    package func release(_ amount: Int, of connection: AcceptedConnection) {
        shares.withLock { $0.release(amount, of: connection.id) }
    }
}
