// The operations of one key, and the checks that need no search. Operations that constrain nothing are dropped.

/// One key of a history.
struct KeyHistory: Sendable {
    let key: String
    private(set) var operations: [KeyOperation]
    /// Where each operation stands in the whole history.
    private(set) var positions: [Int]

    /// Splits a history by key, shortest first: a short history is faster to check, and its violation is easier to
    /// read.
    static func all(of history: [KeyOperation]) -> [KeyHistory] {
        var byKey: [String: [Int]] = [:]
        for (position, operation) in history.enumerated() where !operation.tellsNothing {
            byKey[operation.key, default: []].append(position)
        }
        return byKey.map { key, positions in
            KeyHistory(key: key, operations: positions.map { history[$0] }, positions: positions).withoutUnseenWrites
        }
        .sorted { ($0.operations.count, $0.key) < ($1.operations.count, $1.key) }
    }

    /// A write without an answer whose value nobody saw may as well never have happened, as long as nothing but reads
    /// and writes could have noticed it. Leaving these out spares the search most of its choices after a fault.
    private var withoutUnseenWrites: KeyHistory {
        guard !hasIncrements else { return self }
        let seen = Set(operations.compactMap(\.valueSeen))
        // A write of 0 removes the value, which every read of an absent key may have seen.
        return keeping { index in
            let operation = operations[index]
            guard operation.effectiveEnd == nil, let value = operation.valueWritten else { return true }
            return value == 0 || seen.contains(value)
        }
    }

    private var hasIncrements: Bool { operations.contains { !$0.isRead && $0.valueWritten == nil } }

    private func keeping(_ isKept: (Int) -> Bool) -> KeyHistory {
        let kept = operations.indices.filter(isKept)
        return KeyHistory(key: key, operations: kept.map { operations[$0] }, positions: kept.map { positions[$0] })
    }

    /// Returns a copy in which the given operations lose their answers. Reads among them are dropped.
    func weakened(_ weakened: Set<Int>) -> KeyHistory {
        var rest = self
        for index in weakened { rest.operations[index].outcome = .unknown }
        return rest.keeping { !rest.operations[$0].tellsNothing }.withoutUnseenWrites
    }

    /// An operation that saw a value which nobody can have written before it was answered; nil when there is none.
    /// Increments make numbers that nobody wrote, so a key with increments is left to the search.
    var impossible: Int? {
        guard !hasIncrements else { return nil }
        var firstWritten: [UInt64: UInt64] = [:]
        for operation in operations {
            guard let value = operation.valueWritten else { continue }
            firstWritten[value] = min(firstWritten[value] ?? .max, operation.start)
        }
        return operations.firstIndex { operation in
            guard let end = operation.effectiveEnd, let value = operation.valueSeen else { return false }
            // At equal times operations count as overlapping, which never accuses wrongly.
            return firstWritten[value].map { $0 > end } ?? true
        }
    }
}
