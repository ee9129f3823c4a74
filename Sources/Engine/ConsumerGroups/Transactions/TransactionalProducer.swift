// Who runs a transaction, the bounds of transactions, and how a request about one is refused.

/// One instance of a transactional producer.
package struct TransactionalProducer: Hashable, Sendable {
    /// The transactional id, which stays the same when the program starts again.
    package let id: String
    package let producerID: Int64
    /// A higher epoch fences the instances before it.
    package let epoch: Int16

    package init(id: String, producerID: Int64, epoch: Int16) {
        (self.id, self.producerID, self.epoch) = (id, producerID, epoch)
    }
}

/// The bounds of transactions. Commands are checked against them when they are applied.
package enum TransactionLimits {
    /// The longest transactional id, in bytes. A longer one gets `INVALID_REQUEST`.
    package static let idBytesMax: Int = 512
    /// The most transactional ids that one coordinator has in memory. Beyond it, the oldest idle ids move to disk,
    /// where they work until they expire. Below feature level 9 they are forgotten.
    package static let idsMax: Int = 10_000
    /// The most ids on disk that one coordinator adds to a listing, which is built in memory. A listing that wants more
    /// gets `POLICY_VIOLATION`.
    package static let listedIDsMax: Int = 20_000
    /// How many idle ids are evicted together when the coordinator is full, so that few new ids pay for the search.
    package static let evictedIDs: Int = 250
    /// The most transactions of one coordinator that are open, or whose markers are under way. A further one gets
    /// `POLICY_VIOLATION`, or `CONCURRENT_TRANSACTIONS` while some are ending.
    package static let openMax: Int = 1024
    /// The most partitions and group coordinators in one transaction. More get `POLICY_VIOLATION`.
    package static let participantsMax: Int = 4096
    /// The default of ``CoordinatorSettings/transactionTimeoutMsMax``.
    package static let timeoutMsMax: Int32 = 900_000
    /// An id that is not used for this many milliseconds is forgotten.
    package static let idRetentionMs: UInt64 = 7 * 24 * 3_600_000
    /// The most bytes of offsets that one transaction holds at one coordinator. More get `POLICY_VIOLATION`.
    package static let offsetBytesMax: Int = 4 << 20
    /// The most bytes of offsets that all transactions hold at one coordinator. More get `POLICY_VIOLATION`.
    package static let heldBytesMax: Int = 32 << 20
    /// The most producers whose last transaction a group's coordinator remembers. Beyond it, the oldest is forgotten.
    package static let closedMax: Int = 16_384
    /// The longest time for which a backup holds commits, which get `CONCURRENT_TRANSACTIONS` meanwhile. After it, the
    /// backup's cut is released, and the backup begins again or fails.
    package static let cutHoldMs: UInt64 = 10_000
    /// After the hold, a backup's cut is released if the backup does not renew it within this time.
    package static let cutLeaseMs: UInt64 = 60_000
    /// The most backups that run at once. A further one is refused.
    package static let cutsMax: Int = 8
}

/// Why a command about a transaction has changed nothing.
package struct TransactionRefusal: Hashable, Sendable {
    /// The raw values are Kafka's error numbers.
    package enum Reason: Int16, Sendable {
        /// The id is empty or too long.
        case invalidRequest = 42
        /// A bound of ``TransactionLimits`` is reached, or a topic's settings rule transactions out.
        case policyViolation = 44
        /// No such transaction is open, or it has ended in the other way.
        case invalidState = 48
        /// The transactional id is unknown, or has another producer id.
        case unknownProducer = 49
        case invalidTimeout = 50
        /// The last transaction is still ending, or a backup holds commits. The caller repeats the request.
        case concurrent = 51
        /// Another instance has the id, or the transaction has timed out.
        case fenced = 90
        /// A description was asked for an unknown id.
        case notFound = 105
    }

    package let reason: Reason
    package let message: String

    package init(_ reason: Reason, _ message: String) { (self.reason, self.message) = (reason, message) }
}

/// The answer to a command or a question about transactions.
package enum TransactionAnswer: Hashable, Sendable {
    case number(UInt64)
    case refused(TransactionRefusal)
    /// A group has refused offsets.
    case refusedByGroup(GroupError)

    static func refused(_ reason: TransactionRefusal.Reason, _ message: String) -> TransactionAnswer {
        .refused(TransactionRefusal(reason, message))
    }
}

/// What a transactional id is doing. The raw values are Kafka's names.
package enum TransactionState: String, CaseIterable, Sendable {
    case empty = "Empty"
    case open = "Ongoing"
    case committing = "PrepareCommit"
    case aborting = "PrepareAbort"
    case committed = "CompleteCommit"
    case aborted = "CompleteAbort"
}

/// A step of a backup's cut. The backup holds the transactions that were committed before its cut, and no others.
package enum CutStep: UInt8, Sendable {
    /// Holds new commits for at most 10 seconds, and waits for the markers of earlier ones. The backup then copies the
    /// coordinators. Fails unless the cut's number is above those of all earlier cuts.
    case hold
    /// Lets commits go on, and keeps the cut for another minute. Fails if the hold or the cut has lapsed.
    case keep
    /// Ends the cut, after the partitions were copied. It succeeds also if the cut has lapsed.
    case release
}
