// The sequential specification that histories are checked against: a pure function from a key's state and a call to the
// next state. It knows nothing of time or of other keys.

/// The content of one key.
public enum KeyState: Hashable, Sendable {
    /// The key does not exist.
    case absent
    /// One written value, or the number of a counter.
    case number(UInt64)

    /// Converts a call's value to a state; 0 means absent.
    init(value: UInt64) {
        self = value == 0 ? .absent : .number(value)
    }

    /// The content as a counter, absent counting as 0.
    var counter: Int64 {
        if case .number(let value) = self { Int64(bitPattern: value) } else { 0 }
    }
}

extension KeyOperation {
    /// The content after the operation, or nil when its answer could not have come from `state`. Without an answer the
    /// results in the action are ignored.
    func apply(to state: KeyState) -> KeyState? {
        let isAnswered = effectiveEnd != nil
        switch action {
        case .read(let seen): return state == KeyState(value: seen) ? state : nil
        case .readNumber(let seen):
            return state == (seen.map { .number(UInt64(bitPattern: $0)) } ?? .absent) ? state : nil
        case .write(let new): return KeyState(value: new)
        case .increment(let amount, let result):
            let (sum, overflows) = state.counter.addingReportingOverflow(amount)
            if overflows { return isAnswered ? nil : state }
            if isAnswered, result != sum { return nil }
            return .number(UInt64(bitPattern: sum))
        }
    }
}
