// A client's read, waiting until the local state is fresh enough.

/// A request to be notified when a group's local state is fresh enough to read.
package struct ReadRequest: Sendable {
    /// The condition under which a read may be served.
    package enum Mode: Hashable, Sendable {
        /// A majority confirmed the leader after the read arrived (ReadIndex).
        case confirmed
        /// The leader's lease holds; where it does not, as ``confirmed``. Needs `RaftCore.Settings.leaseReads`.
        case lease
        /// Bounded staleness: the last contact with the leader is at most `within` nanoseconds old. A leader uses
        /// ReadIndex instead.
        case heard(within: UInt64)
        /// The state is at least as new as any that this node has shown, also before a restart. No leader is asked.
        case local
    }
    /// The freshness that this read requires.
    package var mode: Mode
    /// Called with success when the local state is fresh enough. If reading may block, read on another thread.
    package var completion: @Sendable (Result<Void, RequestError>) -> Void
    /// Nanoseconds after which the read is given up; never more than the host's own limit.
    package var patience: UInt64
    /// The reads of clients that share this request, for the counters.
    package var count: UInt64 = 1
    /// Whether the read retries, possibly with another leader, when its confirmation is lost. Otherwise it fails.
    var asksAgain = true
    private(set) var deadline: UInt64 = 0

    /// Creates a read request, which is linearizable by default. `patience` is in nanoseconds.
    package init(
        _ mode: Mode = .confirmed, patience: UInt64 = .max,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        self.mode = mode
        self.patience = patience
        self.completion = completion
    }

    /// The request with its deadline.
    consuming func accepted(at now: UInt64, timeout: UInt64) -> ReadRequest {
        deadline = now + min(patience, timeout)
        return self
    }
}
