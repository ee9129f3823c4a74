// Figures about the keys with revisions, for metrics. Collecting them reads nothing from the store.
import Cluster

/// The state of one node's keys and watches.
package struct KeyspaceStatistics: Sendable {
    /// Nil while the store keeps no revisions.
    package var state: KeyspaceState?
    /// For how long the key that waits longest for its deletion has been past its deadline.
    package var expiryDelayMilliseconds: Int64
    package var watches: Int
    /// The bytes of recent changes that are kept in memory for watches.
    package var changeBytes: Int
}

extension ReplicatedKeyValue {
    /// The current figures.
    package var statistics: KeyspaceStatistics {
        let (state, now): (KeyspaceState?, Int64) = (status.state, wallClock.now())
        let oldest = min(max(state?.firstDue?.deadline ?? now, 0), now)
        return KeyspaceStatistics(
            state: state, expiryDelayMilliseconds: now - oldest, watches: watches?.watchCount ?? 0,
            changeBytes: watches?.ring.byteCount ?? 0)
    }
}
