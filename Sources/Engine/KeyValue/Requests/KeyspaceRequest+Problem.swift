// Validates a request before it is proposed or evaluated, without reading the store.
import Cluster

extension KeyspaceRequest {
    /// Why the request can't be performed, whatever the store holds.
    package var problem: KeyspaceRefusal? {
        switch self {
        case .transaction(let transaction):
            var steps = 0
            if let problem = transaction.problem(depth: 1, steps: &steps) { return problem }
        case .grantLease(_, let seconds):
            guard seconds > 0 else { return .invalid("a lease must last at least one second, not \(seconds)") }
            guard seconds <= KeyspaceLimits.leaseSecondsMax else {
                return .tooLarge("a lease can last at most \(KeyspaceLimits.leaseSecondsMax) seconds, not \(seconds)")
            }
        case .revokeLease(_, let within):
            guard (within?.count ?? 0) <= KeyspaceLimits.stepsMax else {
                return .tooLarge("a lease can be checked against at most \(KeyspaceLimits.stepsMax) ranges")
            }
        case .renewLease, .describeLease, .listLeases, .compact, .setHistory: break
        }
        let bytes = byteCount
        guard bytes > KeyspaceLimits.requestBytesMax else { return nil }
        return .tooLarge(
            "the request has \(bytes) bytes; at most \(KeyspaceLimits.requestBytesMax) are allowed, so send several")
    }
}

extension KeyTransaction {
    fileprivate func problem(depth: Int, steps: inout Int) -> KeyspaceRefusal? {
        guard depth <= KeyspaceLimits.depthMax else {
            return .tooLarge("transactions can be nested at most \(KeyspaceLimits.depthMax) deep")
        }
        steps += comparisons.count + success.count + failure.count
        guard steps <= KeyspaceLimits.stepsMax else {
            return .tooLarge(
                "a transaction can have at most \(KeyspaceLimits.stepsMax) comparisons and steps; send several")
        }
        for comparison in comparisons {
            if let problem = comparison.problem { return problem }
        }
        for step in success {
            if let problem = step.problem(depth: depth, steps: &steps) { return problem }
        }
        for step in failure {
            if let problem = step.problem(depth: depth, steps: &steps) { return problem }
        }
        return nil
    }
}

extension KeyComparison {
    fileprivate var problem: KeyspaceRefusal? {
        if case .lastChange = target, range.isSpan {
            return .invalid("the last change can be compared for one key, not for a range")
        }
        if case .names(let pattern, _) = target, !range.isSpan || pattern.count > KeyValueLimits.keyBytesMax {
            return .invalid("names are compared for a range, with a pattern that is no longer than a key")
        }
        return range.problem
    }
}

extension KeyStep {
    var problem: KeyspaceRefusal? {
        switch action {
        case .put: refusal(of: key, valueBytes: operand.count)
        case .overwrite(..<0): .invalid("the offset is negative; the first byte has offset 0")
        case .copy: refusal(of: key) ?? refusal(of: operand)
        default: refusal(of: key)
        }
    }
}

extension TransactionStep {
    fileprivate func problem(depth: Int, steps: inout Int) -> KeyspaceRefusal? {
        if let problem = withKeyStep({ $0.problem }) { return problem }
        switch self {
        case .range(let query):
            guard query.limit >= 0 else { return .invalid("the limit is negative; give 0 for no limit") }
            return query.range.problem
        case .delete(let span, let ifValue, _):
            return ifValue == nil ? span.problem : .invalid("a delete can compare the value of one key only")
        case .copyToDatabase(_, let source, let target, _, _):
            return KeyRange.key(source).problem ?? KeyRange.key(target).problem
        case .inDatabase(_, .inDatabase):
            return .invalid("a step runs in one database")
        case .inDatabase(_, let step):
            return step.problem(depth: depth, steps: &steps)
        case .transaction(let nested):
            return nested.problem(depth: depth + 1, steps: &steps)
        default: return nil
        }
    }
}

extension KeyRange {
    /// Why the range can't be read, written or watched. A span whose end is not after its start is valid and empty.
    package var problem: KeyspaceRefusal? {
        switch self {
        case .key(let key):
            return key.withUnsafeBytes { refusal(of: $0) }
        case .span(let from, let to):
            // A bound may be the successor of the longest key, which is that key and a zero.
            guard max(from.count, to?.count ?? 0) > KeyValueLimits.keyBytesMax + 1 else { return nil }
            return .tooLarge("a bound of the range is longer than a key, which has \(KeyValueLimits.keyBytesMax) bytes")
        }
    }
}

/// Checks a key and a value by the rules of plain writes, and uses the same messages.
private func refusal(of key: UnsafeRawBufferPointer, valueBytes: Int = 0) -> KeyspaceRefusal? {
    guard case .invalid(let code, let reason)? = KeyValueLimits.check(key: key, valueBytes: valueBytes) else {
        return nil
    }
    return code == .keyTooLong || code == .valueTooLong ? .tooLarge(reason) : .invalid(reason)
}
