// A transaction compares keys, and then runs one of two lists of steps. All its writes have one revision. A step sees
// the steps before it. A refusal undoes everything. A step that fails refuses a whole transaction; in any other it
// changes nothing and does not undo the others, as in Redis's MULTI.
package import Cluster

/// Comparisons, and the steps to run if all of them hold and if not.
package struct KeyTransaction: Hashable, Sendable {
    package let comparisons: [KeyComparison]
    package let success: [TransactionStep]
    package let failure: [TransactionStep]
    /// Those of both lists. A comparison reads.
    package let traits: StepTraits
    /// An upper bound of the encoded size of the comparisons and steps.
    let byteCount: Int
    /// Whether the comparisons of a nested transaction see the steps before it, as a command in Redis's MULTI does.
    /// Otherwise they are judged together with those of the enclosing transaction, as in etcd.
    package var seesEarlierSteps: Bool
    /// Makes the outermost transaction go through the log, whatever its steps are.
    package var reservation: Reservation?
    /// Whether the outermost transaction is refused if a step fails, or if a range has more records than the answer can
    /// hold. Its ranges may fill the whole answer. ``whole`` sets it.
    package var isWhole: Bool = false

    package init(
        if comparisons: [KeyComparison] = [], then success: [TransactionStep], else failure: [TransactionStep] = [],
        seesEarlierSteps: Bool = false
    ) {
        self.comparisons = comparisons
        self.success = success
        self.failure = failure
        self.seesEarlierSteps = seesEarlierSteps
        (traits, byteCount) = Self.summary(of: comparisons, success, failure)
    }
}

/// A condition on one key, or on every key of a range. A missing key has 0 for every number, and no value compares.
package struct KeyComparison: Hashable, Sendable {
    package enum Relation: UInt8, Sendable { case equal, greater, less, notEqual }

    package enum Target: Hashable, Sendable {
        case value([UInt8])
        case modRevision(UInt64)
        /// Needs history.
        case createRevision(UInt64)
        /// Needs history.
        case version(UInt64)
        case lease(Int64)
        /// The revision of the last change, which for a missing key is at least that of its deletion. It may be too
        /// high for a missing key, because keys share counters. Only for one key.
        case lastChange(UInt64)
        /// The ``NameDigest`` of a span's keys that match a ``KeyPattern``. It is compared once, not for each key.
        case names(matching: [UInt8], digest: UInt64)
    }

    package var range: KeyRange
    /// Read as "the key's target `relation` the given one".
    package var relation: Relation
    package var target: Target
    /// Database 0 stands for that of the transaction.
    package var database: KeyDatabase

    package init(_ range: KeyRange, _ relation: Relation, _ target: Target, in database: KeyDatabase = .zero) {
        self.database = database
        self.range = range
        self.relation = relation
        self.target = target
    }
}

/// When a key ends. A time that is not in the future ends it at once.
package enum KeyExpiry: Hashable, Sendable {
    case never
    /// The key keeps its deadline.
    case unchanged
    /// Counted from the leader's stamp.
    case after(milliseconds: Int64)
    case at(unixMilliseconds: Int64)
}

/// The condition under which a step changes a key.
package enum KeyCondition: Hashable, Sendable {
    case always, absent, present
    case value([UInt8])
}

/// The conditions under which a key's deadline is replaced. No deadline counts as the latest.
package struct ExpiryConditions: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let hasNone: ExpiryConditions = ExpiryConditions(rawValue: 1)
    package static let hasOne: ExpiryConditions = ExpiryConditions(rawValue: 2)
    package static let becomesLater: ExpiryConditions = ExpiryConditions(rawValue: 4)
    package static let becomesEarlier: ExpiryConditions = ExpiryConditions(rawValue: 8)
}

/// A write of one key.
package struct KeyPut: Hashable, Sendable {
    package var key: [UInt8]
    /// Nil keeps the value; the transaction is refused if the key is missing.
    package var value: [UInt8]?
    package var expiry: KeyExpiry
    /// 0 for none. Nil keeps the lease; the transaction is refused if the key is missing.
    package var lease: Int64?
    package var condition: KeyCondition
    package var returnsPrevious: Bool

    package init(
        key: [UInt8], value: [UInt8]?, expiry: KeyExpiry = .never, lease: Int64? = 0,
        condition: KeyCondition = .always, returnsPrevious: Bool = false
    ) {
        self.key = key
        self.value = value
        self.expiry = expiry
        self.lease = lease
        self.condition = condition
        self.returnsPrevious = returnsPrevious
    }
}

/// A read of one key or of a page of a range.
package struct RangeQuery: Hashable, Sendable {
    package enum Content: UInt8, Sendable {
        case records
        /// Records with empty values.
        case keys
        /// No records. Keys past their deadline count until they are deleted.
        case count
    }

    package enum SortTarget: UInt8, Sendable { case key, version, createRevision, modRevision, value }

    package var range: KeyRange
    /// The most records to return; 0 for as many as the limits allow.
    package var limit: Int
    package var content: Content
    /// 0 for the newest. An older one needs history.
    package var revision: UInt64 = 0
    /// Whether the count covers the whole range, whatever the limit and the filters. It costs a walk of the range.
    package var countsAll: Bool = false
    /// Any order but that of keys reads the whole range. So do descending keys in a transaction that can write.
    package var sortTarget: SortTarget = .key
    package var isDescending: Bool = false
    package var modRevisions: ClosedRange<UInt64> = 0...UInt64.max
    /// A filter on the create revision. Any range but the full one needs history.
    package var createRevisions: ClosedRange<UInt64> = 0...UInt64.max
    /// Asks for a part of the first record's value, in place of the page. A transaction that goes through the log below
    /// feature level 7 gives the page anyway.
    package var part: ValuePart?
    /// The caller uses only the names of the keys that match this ``KeyPattern``. It is not encoded, and changes no
    /// answer: a ``KeyDraft`` learns from it what was read.
    package var usedNames: [UInt8]?
    /// Asks for a smaller page than ``KeyspaceLimits`` allows. It is not encoded, so a command of the log ignores it.
    package var pageBytesMax: Int = .max

    package init(_ range: KeyRange, limit: Int = 0, content: Content = .records, part: ValuePart? = nil) {
        self.range = range
        self.limit = limit
        self.content = content
        self.part = part
    }

    /// Whether the store ended a page because of its own limits, and not at the query's.
    package func isCutShort(_ page: RangePage) -> Bool {
        page.next != nil && (limit == 0 || page.records.count < limit)
    }
}

/// One step of a transaction. Steps that edit a value keep the key's deadline and lease.
package enum TransactionStep: Hashable, Sendable {
    /// Gives `.range`, unless it asks for a ``ValuePart``.
    case range(RangeQuery)
    /// Gives `.put`.
    case put(KeyPut)
    /// Gives `.deleted`. `ifValue` is only for one key.
    case delete(KeyRange, ifValue: [UInt8]? = nil, returnsPrevious: Bool = false)
    /// Deletes all keys of the database, however many, on either engine. If they are too many for events, watches and
    /// history end here. Gives `.done(true)`.
    case deleteAll
    /// Gives `.number`, the sum.
    case increment(key: [UInt8], by: Int64)
    /// `by` is a decimal number as text. Gives `.bytes`, the sum as it is stored.
    case incrementDecimal(key: [UInt8], by: [UInt8])
    /// Gives `.number`, the new length.
    case append(key: [UInt8], suffix: [UInt8])
    /// Writes bytes at an offset, after zeros if the value is shorter. No bytes create no key. Gives `.number`, the
    /// new length.
    case overwrite(key: [UInt8], offset: Int, bytes: [UInt8])
    /// Gives `.done`: whether the key exists and the conditions held.
    case expire(key: [UInt8], KeyExpiry, if: ExpiryConditions = [])
    /// Copies value, deadline and lease. Gives `.done`: false if the target exists and stays. Fails with `noSuchKey`.
    case copy(from: [UInt8], to: [UInt8], replaces: Bool, deletesSource: Bool)
    /// Some key, chosen by the seed. Gives `.bytes`, nil if there are no keys.
    case anyKey(seed: UInt64)
    /// Gives `.transaction`.
    case transaction(KeyTransaction)
    /// Runs a step of another kind in a database, and gives its result. A transaction sees the steps before it.
    indirect case inDatabase(KeyDatabase, TransactionStep)
    /// As `copy`, to a key of the given database.
    case copyToDatabase(KeyDatabase, from: [UInt8], to: [UInt8], replaces: Bool, deletesSource: Bool)
    /// As `deleteAll` in each database.
    case deleteEveryDatabase
}

/// The answer to a ``RangeQuery``.
package struct RangePage: Hashable, Sendable {
    package var records: [KeyRecord]
    /// With `countsAll` or `.count`, the keys of the range; else those returned.
    package var count: Int
    /// Where the next page begins, if the limit or the size of an answer ended this one. A page may be short, except in
    /// a whole transaction. In any order but that of ascending keys, it is the key of the first record left out.
    package var next: [UInt8]?

    package init(records: [KeyRecord] = [], count: Int = 0, next: [UInt8]? = nil) {
        self.records = records
        self.count = count
        self.next = next
    }
}

/// Why one step changed nothing.
package enum StepFailure: UInt8, Sendable {
    case notAnInteger, outOfRange, notADecimal, notFinite, valueTooLong, noSuchKey
    /// The clock plus the time to live is beyond 64 bits.
    case invalidExpiry
}

/// The result of one step.
package enum StepResult: Hashable, Sendable {
    case range(RangePage)
    /// `previous` is given on request, also if the condition did not hold.
    case put(isWritten: Bool, previous: KeyRecord?)
    case deleted(count: Int, previous: [KeyRecord])
    case number(Int64)
    case bytes([UInt8]?)
    case done(Bool)
    case transaction(succeeded: Bool, results: [StepResult])
    case failed(StepFailure)
}
