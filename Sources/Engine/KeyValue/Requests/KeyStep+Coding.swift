// The steps on one key as they stand in the log. Docs/Formats/key-value-requests.md has the layout.

private enum ExpiryKind: UInt8 { case never, unchanged, after, at }

private enum ConditionKind: UInt8 { case always, absent, present, value }

extension KeySteps {
    /// Appends the same bytes as the request of its transaction.
    func encode(into bytes: inout [UInt8]) {
        KeyspaceFieldWriter.append(to: &bytes) { writer in
            writer.choice(traits.contains(.reads) ? RequestKind.transaction : RequestKind.blindTransaction)
            writer.number(0)
            writer.number(UInt64(all.count))
            for step in all { writer.step(step) }
            writer.number(0)
            writer.choice(TransactionOptions.plain)
        }
    }
}

extension KeyspaceRequest {
    /// Lends the steps of a request. Returns nil unless it is a transaction that has nothing but steps on one key each.
    static func withSteps<Value>(
        encoded: ArraySlice<UInt8>, _ body: (UnsafeBufferPointer<KeyStep>, _ isWhole: Bool) -> Value
    ) -> Value? {
        KeyspaceFieldReader.beginning(of: encoded) { reader -> Value? in
            let kind: RequestKind = try reader.choice()
            guard kind == .transaction || kind == .blindTransaction, try reader.number() == 0 else { return nil }
            let count = try reader.length()
            guard (1...KeyspaceLimits.stepsMax).contains(count) else { return nil }
            // Unsafe: `body` gets the steps only after all of them were written.
            return try withUnsafeTemporaryAllocation(of: KeyStep.self, capacity: count) { steps -> Value? in
                for place in 0..<count {
                    guard let step = try reader.keyStep(reader.choice()) else { return nil }
                    steps.initializeElement(at: place, to: step)
                }
                guard try reader.number() == 0 else { return nil }
                let options: TransactionOptions = try reader.choice()
                guard options == .plain || options == .whole, reader.isAtEnd else { return nil }
                return body(UnsafeBufferPointer(steps), options == .whole)
            }
        } ?? nil
    }
}

extension KeyspaceFieldWriter {
    mutating func step(_ step: KeyStep) {
        switch step.action {
        case .read(let content, let part):
            choice(part == nil ? StepKind.range : StepKind.part)
            range(ofKey: step.key)
            options(of: RangeQuery(.all, content: content, part: part))
        case .put(let put):
            begin(.put, step.key)
            optional(put.keepsValue ? nil : step.operand) { $0.string($1) }
            expiry(put.expiry)
            optional(put.lease) { $0.signed($1) }
            let presence: ConditionKind = put.exists.map { $0 ? .present : .absent } ?? .always
            choice(step.compared == nil ? presence : .value)
            if let compared = step.compared { string(compared) }
            flag(put.returnsPrevious)
        case .delete(let returnsPrevious):
            choice(StepKind.delete)
            range(ofKey: step.key)
            optional(step.compared) { $0.string($1) }
            flag(returnsPrevious)
        case .increment(let amount):
            begin(.increment, step.key)
            signed(amount)
        case .incrementDecimal:
            begin(.incrementDecimal, step.key)
            string(step.operand)
        case .append:
            begin(.append, step.key)
            string(step.operand)
        case .overwrite(let offset):
            begin(.overwrite, step.key)
            integer(offset)
            string(step.operand)
        case .expire(let when, let conditions):
            begin(.expire, step.key)
            expiry(when)
            choice(conditions)
        case .copy(let replaces, let deletesSource):
            begin(.copy, step.key)
            string(step.operand)
            flag(replaces)
            flag(deletesSource)
        }
    }

    private mutating func begin(_ kind: StepKind, _ key: UnsafeRawBufferPointer) {
        choice(kind)
        string(key)
    }

    private mutating func range(ofKey key: UnsafeRawBufferPointer) {
        flag(false)
        string(key)
    }

    private mutating func expiry(_ expiry: KeyExpiry) {
        switch expiry {
        case .never: choice(ExpiryKind.never)
        case .unchanged: choice(ExpiryKind.unchanged)
        case .after(let milliseconds):
            choice(ExpiryKind.after)
            signed(milliseconds)
        case .at(let milliseconds):
            choice(ExpiryKind.at)
            signed(milliseconds)
        }
    }
}

extension KeyspaceFieldReader {
    /// Reads the fields of a step. Returns nil, at any position, if they are not those of a ``KeyStep``.
    mutating func keyStep(_ kind: StepKind) throws -> KeyStep? {
        if kind == .range || kind == .part || kind == .delete, try flag() { return nil }
        switch kind {
        case .range, .part:
            let (key, query) = try (lentString(), query(of: .all, hasPart: kind == .part))
            guard query == RangeQuery(.all, content: query.content, part: query.part) else { return nil }
            return KeyStep(.read(query.content, part: query.part), key: key)
        case .put: return try put()
        case .delete:
            let (key, compared) = try (lentString(), optional { try $0.lentString() })
            return try KeyStep(.delete(returnsPrevious: flag()), key: key, compared: compared)
        case .increment:
            let key = try lentString()
            return try KeyStep(.increment(by: signed()), key: key)
        case .incrementDecimal: return try KeyStep(.incrementDecimal, key: lentString(), operand: lentString())
        case .append: return try KeyStep(.append, key: lentString(), operand: lentString())
        case .overwrite:
            let key = try lentString()
            return try KeyStep(.overwrite(offset: integer()), key: key, operand: lentString())
        case .expire:
            let key = try lentString()
            return try KeyStep(.expire(expiry(), if: choice()), key: key)
        case .copy:
            let (source, target) = try (lentString(), lentString())
            return try KeyStep(.copy(replaces: flag(), deletesSource: flag()), key: source, operand: target)
        case .deleteAll, .anyKey, .transaction, .inDatabase, .copyToDatabase, .deleteEveryDatabase: return nil
        }
    }

    private mutating func put() throws -> KeyStep {
        let (key, value) = try (lentString(), optional { try $0.lentString() })
        var put = try KeyStep.Put(expiry: expiry())
        (put.keepsValue, put.lease) = try (value == nil, optional { try $0.signed() })
        let condition: ConditionKind = try choice()
        if condition == .absent || condition == .present { put.exists = condition == .present }
        let compared = condition == .value ? try lentString() : nil
        put.returnsPrevious = try flag()
        return KeyStep(.put(put), key: key, operand: value ?? .noBytes, compared: compared)
    }

    private mutating func expiry() throws -> KeyExpiry {
        switch try choice() as ExpiryKind {
        case .never: .never
        case .unchanged: .unchanged
        case .after: try .after(milliseconds: signed())
        case .at: try .at(unixMilliseconds: signed())
        }
    }
}
