// The steps that change single keys, with the meaning of Redis's commands for strings and keys.
import Storage

extension LiveKeys {
    mutating func put(_ step: KeyStep, _ put: KeyStep.Put) throws(KeyspaceError) -> StepResult {
        guard put.expiry.isValid(at: time.now) else { return .failed(.invalidExpiry) }
        if step.isBlind, let lease = put.lease {
            // Deleting needs a read, so a record whose time is over is stored as an expired one.
            let deadline = put.expiry.deadline(at: time.now, current: nil).map { $0 == time.now ? $0 &- 1 : $0 }
            try self.put(key: step.key, value: .lent(step.operand), lease: lease, deadline: deadline)
            return .put(isWritten: true, previous: nil)
        }
        let current = try record(of: step.key)
        let previous = put.returnsPrevious ? current?.named(Array(step.key)) : nil
        guard put.exists ?? (current != nil) == (current != nil), step.admits(current) else {
            return .put(isWritten: false, previous: previous)
        }
        guard let value = put.keepsValue ? current?.value : .lent(step.operand),
            let lease = put.lease ?? current?.header.lease
        else { throw .refused(.keyNotFound) }
        if !put.expiry.isOver(at: time) {
            let deadline = put.expiry.deadline(at: time.now, current: current?.header.deadline)
            try self.put(key: step.key, value: value, lease: lease, deadline: deadline)
        } else if let current {
            try delete(key: step.key, current)
        }
        return .put(isWritten: true, previous: previous)
    }

    /// Returns the deleted record; nil if there is none, or if it has another value than the step compares.
    mutating func delete(_ step: KeyStep) throws(KeyspaceError) -> HeldRecord? {
        guard let record = try record(of: step.key), step.admits(record) else { return nil }
        try delete(key: step.key, record)
        return record
    }

    mutating func increment(_ key: UnsafeRawBufferPointer, by amount: Int64) throws(KeyspaceError) -> StepResult {
        let current = try record(of: key)
        guard let number = current.map({ $0.value.withBytes(DecimalInteger.signed) }) ?? 0 else {
            return .failed(.notAnInteger)
        }
        let (sum, overflow) = number.addingReportingOverflow(amount)
        guard !overflow else { return .failed(.outOfRange) }
        try DecimalInteger.withText(of: sum) { (text) throws(KeyspaceError) in
            try replace(current?.header, key: key, value: .lent(text))
        }
        return .number(sum)
    }

    mutating func increment(
        _ key: UnsafeRawBufferPointer, byDecimal amount: [UInt8]
    ) throws(KeyspaceError) -> StepResult {
        let current = try record(of: key)
        let value = current?.value.array
        try writer?.charge(rows: ExtendedFloat.cost(of: value ?? []) + ExtendedFloat.cost(of: amount), bytes: 0)
        guard let left = value.map({ ExtendedFloat(text: $0) }) ?? .zero, let right = ExtendedFloat(text: amount) else {
            return .failed(.notADecimal)
        }
        guard let text = left.adding(right)?.text else { return .failed(.notFinite) }
        try replace(current?.header, key: key, value: .owned(text))
        return .bytes(text)
    }

    mutating func append(
        _ suffix: UnsafeRawBufferPointer, to key: UnsafeRawBufferPointer
    ) throws(KeyspaceError) -> StepResult {
        var current = try record(of: key)
        guard (current?.valueBytes ?? 0) + suffix.count <= KeyValueLimits.valueBytesMax else {
            return .failed(.valueTooLong)
        }
        return .number(Int64(try edit(key, &current) { $0.append(contentsOf: suffix) }))
    }

    mutating func overwrite(
        _ key: UnsafeRawBufferPointer, at offset: Int, with bytes: UnsafeRawBufferPointer
    ) throws(KeyspaceError) -> StepResult {
        guard offset >= 0 else { return .failed(.outOfRange) }
        var current = try record(of: key)
        guard !bytes.isEmpty else { return .number(Int64(current?.valueBytes ?? 0)) }
        guard offset <= KeyValueLimits.valueBytesMax - bytes.count else { return .failed(.valueTooLong) }
        let end = offset + bytes.count
        let added = max(0, end - (current?.valueBytes ?? 0))
        try chargeCopy(bytes: added)
        let count = try edit(key, &current) { value in
            value.append(contentsOf: repeatElement(0, count: added))
            value.replaceSubrange(offset..<end, with: bytes)
        }
        return .number(Int64(count))
    }

    mutating func expire(
        _ key: UnsafeRawBufferPointer, _ expiry: KeyExpiry, if conditions: ExpiryConditions
    ) throws(KeyspaceError) -> StepResult {
        guard expiry.isValid(at: time.now) else { return .failed(.invalidExpiry) }
        guard let current = try record(of: key) else { return .done(false) }
        let (old, deadline) = (current.header.deadline, expiry.deadline(at: time.now, current: current.header.deadline))
        guard conditions.hold(from: old, to: deadline) else { return .done(false) }
        if expiry.isOver(at: time) {
            try delete(key: key, current)
        } else if expiry != .unchanged, deadline != nil || old != nil {
            try put(key: key, value: current.value, lease: current.header.lease, deadline: deadline)
        }
        return .done(true)
    }

    mutating func copy(
        _ source: UnsafeRawBufferPointer, to target: UnsafeRawBufferPointer, in other: KeyDatabase, replaces: Bool,
        deletesSource: Bool
    ) throws(KeyspaceError) -> StepResult {
        guard let original = try record(of: source) else { return .failed(.noSuchKey) }
        guard !source.hasSameBytes(as: target) || other != database else { return .done(replaces) }
        let own = select(other)
        defer { select(own) }
        if !replaces, try record(of: target) != nil { return .done(false) }
        select(own)
        if deletesSource { try delete(key: source, original) } else { try chargeCopy(bytes: original.valueBytes) }
        select(other)
        try replace(original.header, key: target, value: original.value)
        return .done(true)
    }

    /// Stores a value with the lease and the deadline of a record.
    private mutating func replace(
        _ header: ValueHeader?, key: UnsafeRawBufferPointer, value: HeldBytes
    ) throws(KeyspaceError) {
        try put(key: key, value: value, lease: header?.lease ?? 0, deadline: header?.deadline)
    }
}

extension KeyStep {
    /// Whether the record has the value that the step compares, if any.
    fileprivate func admits(_ record: HeldRecord?) -> Bool {
        compared.map { record?.value.equals($0) == true } ?? true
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
