// The steps that change single keys, with the meaning of Redis's commands for strings and keys.

extension LiveKeys {
    mutating func put(_ put: KeyPut) throws(KeyspaceError) -> StepResult {
        guard put.expiry.isValid(at: time.now) else { return .failed(.invalidExpiry) }
        if put.isBlind, let value = put.value, let lease = put.lease {
            // Deleting needs a read, so a record whose time is over is stored as an expired one.
            let deadline = put.expiry.deadline(at: time.now, current: nil).map { $0 == time.now ? $0 &- 1 : $0 }
            try self.put(key: put.key, value: value, lease: lease, deadline: deadline)
            return .put(isWritten: true, previous: nil)
        }
        let current = try record(of: put.key)
        let previous = put.returnsPrevious ? current : nil
        guard put.condition.holds(for: current) else { return .put(isWritten: false, previous: previous) }
        guard let value = put.value ?? current?.value, let lease = put.lease ?? current?.lease else {
            throw .refused(.keyNotFound)
        }
        if !put.expiry.isOver(at: time) {
            let deadline = put.expiry.deadline(at: time.now, current: current?.deadline)
            try self.put(key: put.key, value: value, lease: lease, deadline: deadline)
        } else if let current {
            try delete(current)
        }
        return .put(isWritten: true, previous: previous)
    }

    /// Returns the deleted record; nil if there is none, or if it has another value than `ifValue`.
    mutating func delete(key: [UInt8], ifValue: [UInt8]? = nil) throws(KeyspaceError) -> KeyRecord? {
        guard let record = try record(of: key), ifValue == nil || ifValue == record.value else { return nil }
        try delete(record)
        return record
    }

    mutating func increment(_ key: [UInt8], by amount: Int64) throws(KeyspaceError) -> StepResult {
        let current = try record(of: key)
        guard let number = current.map({ $0.value.withUnsafeBytes(DecimalInteger.signed) }) ?? 0 else {
            return .failed(.notAnInteger)
        }
        let (sum, overflow) = number.addingReportingOverflow(amount)
        guard !overflow else { return .failed(.outOfRange) }
        try replace(current, key: key, value: Array(String(sum).utf8))
        return .number(sum)
    }

    mutating func increment(_ key: [UInt8], byDecimal amount: [UInt8]) throws(KeyspaceError) -> StepResult {
        let current = try record(of: key)
        try writer?.charge(
            rows: ExtendedFloat.cost(of: current?.value ?? []) + ExtendedFloat.cost(of: amount), bytes: 0)
        guard let left = current.map({ ExtendedFloat(text: $0.value) }) ?? .zero,
            let right = ExtendedFloat(text: amount)
        else { return .failed(.notADecimal) }
        guard let text = left.adding(right)?.text else { return .failed(.notFinite) }
        try replace(current, key: key, value: text)
        return .bytes(text)
    }

    mutating func append(_ suffix: [UInt8], to key: [UInt8]) throws(KeyspaceError) -> StepResult {
        var current = try record(of: key) ?? KeyRecord(key: key)
        guard current.value.count + suffix.count <= KeyValueLimits.valueBytesMax else { return .failed(.valueTooLong) }
        try edit(&current) { $0.append(contentsOf: suffix) }
        return .number(Int64(current.value.count))
    }

    mutating func overwrite(_ key: [UInt8], at offset: Int, with bytes: [UInt8]) throws(KeyspaceError) -> StepResult {
        guard offset >= 0 else { return .failed(.outOfRange) }
        var current = try record(of: key) ?? KeyRecord(key: key)
        guard !bytes.isEmpty else { return .number(Int64(current.value.count)) }
        guard offset <= KeyValueLimits.valueBytesMax - bytes.count else { return .failed(.valueTooLong) }
        let end = offset + bytes.count
        let added = max(0, end - current.value.count)
        try chargeCopy(bytes: added)
        try edit(&current) { value in
            value.append(contentsOf: repeatElement(0, count: added))
            value.replaceSubrange(offset..<end, with: bytes)
        }
        return .number(Int64(current.value.count))
    }

    mutating func expire(
        _ key: [UInt8], _ expiry: KeyExpiry, if conditions: ExpiryConditions
    ) throws(KeyspaceError) -> StepResult {
        guard expiry.isValid(at: time.now) else { return .failed(.invalidExpiry) }
        guard let current = try record(of: key) else { return .done(false) }
        let deadline = expiry.deadline(at: time.now, current: current.deadline)
        guard conditions.hold(from: current.deadline, to: deadline) else { return .done(false) }
        if expiry.isOver(at: time) {
            try delete(current)
        } else if expiry != .unchanged, deadline != nil || current.deadline != nil {
            try put(key: key, value: current.value, lease: current.lease, deadline: deadline)
        }
        return .done(true)
    }

    mutating func copy(
        _ source: [UInt8], to target: [UInt8], in other: KeyDatabase, replaces: Bool, deletesSource: Bool
    ) throws(KeyspaceError) -> StepResult {
        guard let original = try record(of: source) else { return .failed(.noSuchKey) }
        guard source != target || other != database else { return .done(replaces) }
        let own = select(other)
        defer { select(own) }
        if !replaces, try record(of: target) != nil { return .done(false) }
        select(own)
        if deletesSource { try delete(original) } else { try chargeCopy(bytes: original.value.count) }
        select(other)
        try put(key: target, value: original.value, lease: original.lease, deadline: original.deadline)
        return .done(true)
    }

    /// Stores a value with the lease and the deadline that the key has.
    private mutating func replace(_ current: KeyRecord?, key: [UInt8], value: [UInt8]) throws(KeyspaceError) {
        try put(key: key, value: value, lease: current?.lease ?? 0, deadline: current?.deadline)
    }
}

extension KeyExpiry {
    fileprivate func isValid(at now: Int64) -> Bool {
        guard case .after(let milliseconds) = self else { return true }
        return !now.addingReportingOverflow(milliseconds).overflow
    }

    /// The new deadline of a key. The expiry must be valid.
    fileprivate func deadline(at now: Int64, current: Int64?) -> Int64? {
        switch self {
        case .never: nil
        case .unchanged: current
        case .after(let milliseconds): now &+ milliseconds
        case .at(let milliseconds): milliseconds
        }
    }

    /// Whether the expiry names a time that is not in the future.
    fileprivate func isOver(at time: KeyTime) -> Bool {
        if case .at(let deadline) = self { return deadline <= time.expiry }
        return deadline(at: time.now, current: nil).map { $0 <= time.now } ?? false
    }
}

extension KeyCondition {
    fileprivate func holds(for record: KeyRecord?) -> Bool {
        switch self {
        case .always: true
        case .absent: record == nil
        case .present: record != nil
        case .value(let value): record?.value == value
        }
    }
}

extension ExpiryConditions {
    fileprivate func hold(from old: Int64?, to new: Int64?) -> Bool {
        if contains(.hasNone), old != nil { return false }
        if contains(.hasOne), old == nil { return false }
        if contains(.becomesLater), !Self.isEarlier(old, than: new) { return false }
        return !contains(.becomesEarlier) || Self.isEarlier(new, than: old)
    }

    private static func isEarlier(_ left: Int64?, than right: Int64?) -> Bool {
        guard let left else { return false }
        return right.map { left < $0 } ?? true
    }
}
