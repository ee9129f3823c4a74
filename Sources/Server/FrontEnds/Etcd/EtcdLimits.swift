// The bounds of etcd's API on Strata. Those that are settings are in `EtcdSettings`.
import ServerConfig

extension EtcdSettings {
    /// The largest message of a client. A larger one gets RESOURCE_EXHAUSTED.
    var messageBytesMax: Int { writeBytesMax + 512 * 1024 }
    /// The most operations and comparisons of a transaction, at all depths together. More get "too many operations in
    /// txn request", as does nesting deeper than `KeyspaceLimits.depthMax`.
    var partsMax: Int { max(16_384, 3 * operationsMax) }
}

/// Bounds of the calls; watches have their own.
enum EtcdLimits {
    /// The largest request of `Authenticate`. It is small, because unauthenticated callers may send it. A larger one
    /// gets RESOURCE_EXHAUSTED.
    static let signInBytesMax: Int = 4096
    /// The most bytes of keys and values in the answer to a Range. A larger Range gets RESOURCE_EXHAUSTED.
    static let answerBytesMax: Int = 256 * 1024 * 1024
    /// A Range of several pages keeps its pages while answers use less than their budget divided by this. Further pages
    /// are only measured, and are read again as the client reads. That stays below the half at which other reads wait.
    static let keptPagesDivisor: Int = 4
    /// A page of a Range or of HashKV is the memory share for answers divided by this, so that many clients can each
    /// leave one unread. `KeyspaceLimits.pageBytesMax` is its upper bound.
    static let pagesPerShare: Int = 32
    /// The lower bound on the size of a page, for nodes with little memory.
    static let pageBytesMin: Int = 64 * 1024
    /// The bytes of keys that a descending Range keeps to find its pages. Beyond this, each of the lowest pages walks
    /// all remaining keys, and so takes longer.
    static let borderBytesMax: Int = 256 * 1024
    /// The most bytes of a connection's unanswered requests, or twice the memory ceiling for requests if that is less.
    /// A further request that can write gets "too many requests". A single request always passes.
    static let submittedBytesMax: Int = 256 * 1024 * 1024
    /// The bound that replaces `submittedBytesMax` for a request that only reads, or half of the memory share for
    /// requests if that is less.
    static let submittedBytesMaxForReads: Int = 64 * 1024 * 1024
    /// A request of at most this size is neither counted in `submittedBytesMax` nor refused.
    static let smallRequestBytesMax: Int = 16 * 1024
    /// The most bytes of cancelled calls that stay among a connection's waiting reads. They are then dropped.
    static let cancelledBytesMax: Int = 4 * 1024 * 1024
    /// How long one page of a Range may take, if the client's deadline allows it. The call then gets UNAVAILABLE.
    static let rangeNanosecondsMax: UInt64 = 300_000_000_000
    /// Shorter leases are raised to this, as etcd does with its default timing.
    static let leaseSecondsMin: Int64 = 2
    /// The lease of a Lock or a Campaign that names none, as in etcd.
    static let ownLeaseSeconds: Int64 = 60
    /// The records that HashKV reads in one page.
    static let hashPageRecords: Int = 1024
    /// The renewals of one stream that have no answer yet. Further ones wait in the stream's window.
    static let openRenewalsMax: Int = 256
    /// How long a stream of renewals waits for a leader, if it has `hasleader` or an unanswered renewal. It then ends
    /// with UNAVAILABLE, so that the client moves to another member before its leases expire.
    static let leaderlessRenewalSecondsMax: Int = 1
    /// How long a call waits for a leader, for history to be turned on, or for the end of MoveLeader. It then gets
    /// UNAVAILABLE. The value is etcd's timeout of requests.
    static let holdNanoseconds: UInt64 = 7_000_000_000
    /// The pause before a call that waits is tried again.
    static let holdPauseNanoseconds: Int64 = 50_000_000
}
