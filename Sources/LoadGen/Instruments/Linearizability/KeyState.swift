// The sequential specification that histories are checked against: a pure function from a key's state and a call to the
// next state. It knows nothing of time or of other keys.

/// The content of one key.
public enum KeyState: Hashable, Sendable {
    /// The key does not exist.
    case absent
    /// One written value, or the number of a counter.
    case number(UInt64)
    /// The appended parts, in order. There are at least two, because a single part equals a written value.
    case chunks([UInt64])

    /// Converts a call's value to a state; 0 means absent.
    init(value: UInt64) {
        self = value == 0 ? .absent : .number(value)
    }

    init(chunks: [UInt64]) {
        switch chunks.count {
        case 0: self = .absent
        case 1: self = .number(chunks[0])
        default: self = .chunks(chunks)
        }
    }

    /// The content as a list of appended parts.
    var chunks: [UInt64] {
        switch self {
        case .absent: []
        case .number(let value): [value]
        case .chunks(let chunks): chunks
        }
    }

    /// The content as a counter, absent counting as 0; nil when it is no number.
    var counter: Int64? {
        switch self {
        case .absent: 0
        case .number(let value): Int64(bitPattern: value)
        case .chunks: nil
        }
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
        case .readChunks(let seen): return state == KeyState(chunks: seen) ? state : nil
        case .write(let new): return KeyState(value: new)
        case .compareAndSet(let from, let to, let succeeded):
            let matches = state == KeyState(value: from)
            if isAnswered, succeeded != matches { return nil }
            return matches ? KeyState(value: to) : state
        case .delete(let existed):
            if isAnswered, existed != (state != .absent) { return nil }
            return .absent
        case .increment(let amount, let result):
            guard let counter = state.counter else { return isAnswered ? nil : state }
            let (sum, overflows) = counter.addingReportingOverflow(amount)
            if overflows { return isAnswered ? nil : state }
            if isAnswered, result != sum { return nil }
            return .number(UInt64(bitPattern: sum))
        case .append(let chunk, let answer):
            let chunks = state.chunks + [chunk]
            if isAnswered {
                switch answer {
                case .count(let count): if count != chunks.count { return nil }
                case .whole(let whole): if whole != chunks { return nil }
                }
            }
            return KeyState(chunks: chunks)
        }
    }
}
