// The steps on one key, with borrowed bytes. All that such a step means is written for this type: a front end lends its
// socket's buffer, an entry lends its payload, and a ``TransactionStep`` lends its arrays.

/// A step on one key. Unsafe: its bytes belong to the caller, and are read only during the call that gets it.
package struct KeyStep {
    /// See the ``TransactionStep`` of the same name.
    package enum Action: Hashable, Sendable {
        /// A ``RangeQuery`` for the key, with no further options.
        case read(RangeQuery.Content, part: ValuePart? = nil)
        case put(Put)
        case delete(returnsPrevious: Bool)
        case increment(by: Int64)
        case incrementDecimal
        case append
        case overwrite(offset: Int)
        case expire(KeyExpiry, if: ExpiryConditions)
        case copy(replaces: Bool, deletesSource: Bool)
    }

    /// The options of a ``KeyPut``.
    package struct Put: Hashable, Sendable {
        package var expiry: KeyExpiry
        /// Whether the key must exist or be missing; nil for either, or if a value is compared.
        package var exists: Bool?
        package var returnsPrevious: Bool
        var lease: Int64? = 0
        var keepsValue: Bool = false

        package init(expiry: KeyExpiry = .never, exists: Bool? = nil, returnsPrevious: Bool = false) {
            (self.expiry, self.exists, self.returnsPrevious) = (expiry, exists, returnsPrevious)
        }
    }

    package let action: Action
    package let key: UnsafeRawBufferPointer
    /// The value of a put, the bytes of an edit, a decimal amount, or the target of a copy.
    let operand: UnsafeRawBufferPointer
    /// The value that the key must have for a put or a deletion.
    let compared: UnsafeRawBufferPointer?

    package init(
        _ action: Action, key: UnsafeRawBufferPointer, operand: UnsafeRawBufferPointer = .noBytes,
        compared: UnsafeRawBufferPointer? = nil
    ) {
        (self.action, self.key, self.operand, self.compared) = (action, key, operand, compared)
    }

    /// The bytes of its keys and values.
    var dataBytes: Int { key.count + operand.count + (compared?.count ?? 0) }

    /// Whether it is a put that needs nothing of the record that it replaces.
    var isBlind: Bool {
        guard case .put(let put) = action, put.exists == nil, compared == nil, put.lease != nil else { return false }
        if case .unchanged = put.expiry { return false }
        return !put.returnsPrevious && !put.keepsValue
    }

    /// The same step with bytes of its own.
    package var owned: TransactionStep {
        let key = Array(key)
        switch action {
        case .read(let content, let part): return .range(RangeQuery(.key(key), content: content, part: part))
        case .put(let put):
            let presence: KeyCondition = put.exists.map { $0 ? .present : .absent } ?? .always
            return .put(
                KeyPut(
                    key: key, value: put.keepsValue ? nil : Array(operand), expiry: put.expiry, lease: put.lease,
                    condition: compared.map { .value(Array($0)) } ?? presence, returnsPrevious: put.returnsPrevious))
        case .delete(let returnsPrevious):
            return .delete(.key(key), ifValue: compared.map { Array($0) }, returnsPrevious: returnsPrevious)
        case .increment(let amount): return .increment(key: key, by: amount)
        case .incrementDecimal: return .incrementDecimal(key: key, by: Array(operand))
        case .append: return .append(key: key, suffix: Array(operand))
        case .overwrite(let offset): return .overwrite(key: key, offset: offset, bytes: Array(operand))
        case .expire(let expiry, let conditions): return .expire(key: key, expiry, if: conditions)
        case .copy(let replaces, let deletesSource):
            return .copy(from: key, to: Array(operand), replaces: replaces, deletesSource: deletesSource)
        }
    }

    /// A step that needs the same permissions, and is cheap to copy.
    var withoutValues: KeyStep {
        if case .copy = action { return self }
        return KeyStep(action, key: key, compared: compared.map { _ in .noBytes })
    }
}

extension TransactionStep {
    /// Lends a step that changes one key of the current database. Returns nil for any other step.
    @inline(__always)  // so that the closure is inlined too
    func withKeyStep<Value, Failure>(_ body: (KeyStep) throws(Failure) -> Value) throws(Failure) -> Value? {
        let action: KeyStep.Action
        let key: [UInt8]
        var (operand, compared): ([UInt8]?, [UInt8]?) = (nil, nil)
        switch self {
        case .put(let put):
            var options = KeyStep.Put(expiry: put.expiry, returnsPrevious: put.returnsPrevious)
            (options.lease, options.keepsValue) = (put.lease, put.value == nil)
            switch put.condition {
            case .always: break
            case .absent: options.exists = false
            case .present: options.exists = true
            case .value(let value): compared = value
            }
            (action, key, operand) = (.put(options), put.key, put.value)
        case .delete(.key(let own), let ifValue, let returnsPrevious):
            (action, key, compared) = (.delete(returnsPrevious: returnsPrevious), own, ifValue)
        case .increment(let own, let amount): (action, key) = (.increment(by: amount), own)
        case .incrementDecimal(let own, let amount): (action, key, operand) = (.incrementDecimal, own, amount)
        case .append(let own, let suffix): (action, key, operand) = (.append, own, suffix)
        case .overwrite(let own, let offset, let bytes):
            (action, key, operand) = (.overwrite(offset: offset), own, bytes)
        case .expire(let own, let expiry, let conditions): (action, key) = (.expire(expiry, if: conditions), own)
        case .copy(let source, let target, let replaces, let deletesSource):
            (action, key, operand) = (.copy(replaces: replaces, deletesSource: deletesSource), source, target)
        default: return nil
        }
        let isCompared = compared != nil
        return try key.lend { (key) throws(Failure) in
            try (operand ?? []).lend { (operand) throws(Failure) in
                try (compared ?? []).lend { (compared) throws(Failure) in
                    try body(KeyStep(action, key: key, operand: operand, compared: isCompared ? compared : nil))
                }
            }
        }
    }
}

/// A transaction without comparisons, whose steps each name one key of database 0. Unsafe: it is borrowed like them.
package struct KeySteps {
    package let all: UnsafeBufferPointer<KeyStep>
    package let traits: StepTraits
    /// The bytes of the keys and values.
    package let dataBytes: Int
    /// Whether the transaction has no ``KeyspaceRequest/problem``.
    package let isValid: Bool

    package init(_ steps: UnsafeBufferPointer<KeyStep>) {
        var (traits, dataBytes, isValid) = (StepTraits(rawValue: 0), 0, steps.count <= KeyspaceLimits.stepsMax)
        var fieldBytes = (steps.count + 1) * KeyspaceRequest.fieldBytesMax
        for step in steps {
            traits.formUnion(step.traits)
            dataBytes += step.dataBytes
            if case .read(_, _?) = step.action { fieldBytes += KeyspaceRequest.partBytesMax }
            if case _? = step.problem { isValid = false }
        }
        (all, self.traits, self.dataBytes) = (steps, traits, dataBytes)
        self.isValid = isValid && dataBytes + fieldBytes <= KeyspaceLimits.requestBytesMax
    }

    /// The amount, if its only step is an increment. That has a command of its own, which is answered by a number.
    package var increment: Int64? {
        if all.count == 1, case .increment(let amount) = all[0].action { amount } else { nil }
    }

    /// The same operation with bytes of its own.
    package var owned: KeyOperation { operation { $0.owned } }

    /// An operation that needs the same permissions, and is cheap to make.
    package var withoutValues: KeyOperation { operation { $0.withoutValues.owned } }

    private func operation(_ step: (KeyStep) -> TransactionStep) -> KeyOperation {
        if let increment { return .write(.increment(key: Array(all[0].key), by: increment), session: nil) }
        return .keyspace(.transaction(KeyTransaction(then: all.map(step))), session: nil, consistency: .linearizable)
    }
}
