// One phase of a load on etcd's API, and the phase's results.

package struct EtcdPhase: Sendable {
    package enum Operation: Sendable {
        /// A compare-and-set of the next key that does not exist yet.
        case create
        case put, compareAndSet
        /// A linearizable range of one key.
        case get
        /// A linearizable range of the first page of a kind.
        case page
        /// All pages of a kind, at the revision of the first.
        case list
    }

    package enum Length: Sendable {
        case time(warmupSeconds: Double, windowSeconds: Double)
        /// The window lasts until this many operations and all their events are done.
        case operations(Int)
    }

    var operation: Operation
    var length: Length
    /// Nil for a closed loop. With a pace, latencies count from when an operation is due.
    var pace: Pace?
    /// The rate at which one extra client starts lists during the phase, at equal intervals and one at a time.
    var listsPerSecond: Double?

    package init(_ operation: Operation, _ length: Length, pace: Pace? = nil, listsPerSecond: Double? = nil) {
        self.operation = operation
        self.length = length
        self.pace = pace
        self.listsPerSecond = listsPerSecond
    }
}

package struct EtcdOutcome: Sendable {
    /// The phase's operation.
    package var calls: LoopTally
    /// The lists of the extra client.
    package var lists: LoopTally
    /// One for each watcher of each write, timed from the write's beginning.
    package var events: LoopTally
    package var windowSeconds: Double
    package var firstError: String?
}
