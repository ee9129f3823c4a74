// The bounds of etcd's API on Strata. Those that are settings are in `EtcdSettings`.
import ServerConfig

extension EtcdSettings {
    /// Any message of a client.
    var messageBytesMax: Int { writeBytesMax + 512 * 1024 }
    /// The operations and comparisons of a transaction, at all depths together.
    var partsMax: Int { max(16_384, 3 * operationsMax) }
}

/// Bounds of the calls; watches have their own.
enum EtcdLimits {
    /// The request of `Authenticate`.
    static let signInBytesMax: Int = 4096
    /// The keys and values of the answer to a Range.
    static let answerBytesMax: Int = 256 * 1024 * 1024
    /// A Range of several pages keeps them while answers hold less than their budget divided by this. That stays below
    /// the half from which others wait.
    static let keptPagesDivisor: Int = 4
    /// A page is about this part of the share of answers, so that many clients can each leave one unread.
    static let pagesPerShare: Int = 32
    static let pageBytesMin: Int = 64 * 1024
    /// The keys that a descending Range keeps to find its pages. Beyond this, the lowest pages each walk their rest.
    static let borderBytesMax: Int = 256 * 1024
    /// The unanswered requests of one connection, beyond which a further one is refused: one that can write, and one
    /// that only reads. A small one is neither counted nor refused. A node with little memory has lower bounds.
    static let submittedBytesMax: Int = 256 * 1024 * 1024
    static let submittedBytesMaxForReads: Int = 64 * 1024 * 1024
    static let smallRequestBytesMax: Int = 16 * 1024
    /// The requests of cancelled calls that may stay among a connection's waiting reads.
    static let cancelledBytesMax: Int = 4 * 1024 * 1024
    /// How long one page of a Range may take, if the client's deadline allows it.
    static let rangeNanosecondsMax: UInt64 = 300_000_000_000
    /// Shorter leases are raised to this, as etcd does with its default timing.
    static let leaseSecondsMin: Int64 = 2
    /// The lease of a Lock or a Campaign that names none, as in etcd.
    static let ownLeaseSeconds: Int64 = 60
    /// The records that HashKV reads at a time.
    static let hashPageRecords: Int = 1024
    /// The renewals of one stream that have no answer yet. Further ones wait in the stream's window.
    static let openRenewalsMax: Int = 256
    /// How long a stream of renewals outlasts the leader. At a member that is cut off, its leases run down meanwhile.
    static let leaderlessRenewalSecondsMax: Int = 1
    /// How long a call waits for a leader, or for history to be turned on; etcd's time-out of requests.
    static let holdNanoseconds: UInt64 = 7_000_000_000
    /// The pause before a call that waits is tried again.
    static let holdPauseNanoseconds: Int64 = 50_000_000
}
