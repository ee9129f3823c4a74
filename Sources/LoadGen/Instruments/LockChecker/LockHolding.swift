// What one holder of a lock saw. Times are nanoseconds of one clock that never jumps.

/// The time in which a client held a lock, and its write to the register that the lock protects.
package struct LockHolding: Hashable, Sendable {
    /// A transaction that sets the register on the condition that the lock is still held.
    package struct Write: Hashable, Sendable {
        package enum Outcome: Hashable, Sendable {
            case accepted(revision: UInt64)
            /// The condition was false.
            case refused
            case unknown
        }

        package var outcome: Outcome
        package var start: UInt64
        package var end: UInt64

        package init(_ outcome: Outcome, start: UInt64, end: UInt64) {
            self.outcome = outcome
            self.start = start
            self.end = end
        }
    }

    package var token: UInt64
    /// When the client asked for the lock. Its lease began after that.
    package var requested: UInt64
    /// When the client learned that it held the lock.
    package var acquired: UInt64
    /// When the client began to give the lock up; nil if it stalled and left the lock to its lease.
    package var released: UInt64?
    package var write: Write?
    /// When the client sent a renewal of its lease that was then confirmed.
    package var renewed: UInt64?

    package init(token: UInt64, requested: UInt64, acquired: UInt64, released: UInt64? = nil, write: Write? = nil) {
        self.token = token
        self.requested = requested
        self.acquired = acquired
        self.released = released
        self.write = write
    }
}
