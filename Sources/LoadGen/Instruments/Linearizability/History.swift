// What clients saw: calls to a store of keys with their start, end and answer. Times are ticks of one monotonic clock
// of the observer. An operation whose answer never came may have taken effect at any time after its start, or never; it
// must never be left out of a history that is judged.

/// One call to one key. Values are numbers that stand for what was stored, 0 for "absent"; a good workload writes each
/// value once.
public struct KeyOperation: Hashable, Sendable {
    /// A call and its answer. If no answer came, the results in the associated values are ignored.
    public enum Action: Hashable, Sendable {
        /// A read that returned this value.
        case read(UInt64)
        /// A read that returned a number, or nil for an absent key. A counter at 0 exists.
        case readNumber(Int64?)
        /// A write that replaced the value. A write of 0 removes the key.
        case write(UInt64)
        /// Added to a number, absent counting as 0; answered with the new number.
        case increment(by: Int64, result: Int64)
    }

    /// What the caller knows of the effect.
    public enum Outcome: Hashable, Sendable {
        /// The operation took effect between its start and end, and its answer is known.
        case answered
        /// The operation may take effect at any time after its start, even after its caller gave up, or never.
        case unknown
        /// The operation never takes effect.
        case notApplied
    }

    /// The key that the operation accessed.
    public var key: String
    /// The call and its answer.
    public var action: Action
    /// When the call started, in ticks of the observer's clock.
    public var start: UInt64
    /// When the answer arrived; nil if none came.
    public var end: UInt64?
    /// What is known of the effect; an operation without an end is not answered.
    public var outcome: Outcome

    /// Creates an operation. A nil `outcome` means answered if there is an `end`, and unknown otherwise.
    public init(key: String, action: Action, start: UInt64, end: UInt64?, outcome: Outcome? = nil) {
        precondition(end.map { $0 >= start } ?? true, "an operation ends after it started")
        precondition(end != nil || outcome != .answered, "an answered operation has an end")
        self.key = key
        self.action = action
        self.start = start
        self.end = end
        self.outcome = outcome ?? (end == nil ? .unknown : .answered)
    }

    /// The latest time at which the operation can have taken effect; nil if there is no bound.
    var effectiveEnd: UInt64? { outcome == .answered ? end : nil }

    var isRead: Bool {
        switch action {
        case .read, .readNumber: true
        case .write, .increment: false
        }
    }

    /// True for unanswered reads and for operations that were never applied. Neither constrains the history.
    var tellsNothing: Bool { outcome == .notApplied || (isRead && effectiveEnd == nil) }

    /// The value that a read proves was in the key. Some write or increment must have produced it.
    var valueSeen: UInt64? {
        guard effectiveEnd != nil else { return nil }
        switch action {
        case .read(let seen): return seen == 0 ? nil : seen
        case .readNumber(let seen): return seen.map { UInt64(bitPattern: $0) }
        case .write, .increment: return nil
        }
    }

    /// The value that a write may have put into the key.
    var valueWritten: UInt64? {
        if case .write(let value) = action { value } else { nil }
    }
}
