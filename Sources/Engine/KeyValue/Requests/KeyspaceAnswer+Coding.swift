// An answer as it travels between nodes and as sessions keep it. Docs/Formats/key-value-requests.md has the layout.

extension KeyspaceAnswer {
    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(32)
        encode(into: &bytes)
        return bytes
    }

    package func encode(into bytes: inout [UInt8]) {
        KeyspaceFieldWriter.append(to: &bytes) { writer in
            writer.number(revision)
            writer.signed(now)
            writer.outcome(outcome)
        }
    }

    /// Nil if the bytes are not exactly one answer.
    package static func decode(_ bytes: ArraySlice<UInt8>) -> KeyspaceAnswer? {
        KeyspaceFieldReader.whole(bytes) {
            try KeyspaceAnswer(revision: $0.number(), now: $0.signed(), outcome: $0.outcome())
        }
    }
}

extension KeyRecord {
    /// An upper bound of the record's size in an encoded answer.
    var answerBytes: Int { key.count + value.count + 64 }
}

extension StepResult {
    /// An upper bound of the result's size in an encoded answer, without the results nested in it.
    package var answerBytes: Int {
        let fields = 32
        switch self {
        case .range(let page): return page.records.reduce(fields + (page.next?.count ?? 0)) { $0 + $1.answerBytes }
        case .put(_, let previous): return fields + (previous?.answerBytes ?? 0)
        case .deleted(_, let previous): return previous.reduce(fields) { $0 + $1.answerBytes }
        case .bytes(let bytes): return fields + (bytes?.count ?? 0)
        case .number, .done, .transaction, .failed: return fields
        }
    }
}

private enum OutcomeKind: UInt8 { case transaction, lease, leases, done, refused }

private enum ResultKind: UInt8 { case range, put, deleted, number, bytes, done, transaction, failed }

private enum RefusalKind: UInt8 {
    case compacted, futureRevision, historyIsOff, needsOrder, leaseNotFound, leaseExists, leaseNotPermitted
    case keyNotFound, invalid, tooLarge, exhausted, stepFailed
}

extension KeyspaceFieldWriter {
    fileprivate mutating func outcome(_ outcome: KeyspaceAnswer.Outcome) {
        switch outcome {
        case .transaction(let succeeded, let results):
            choice(OutcomeKind.transaction)
            flag(succeeded)
            list(results) { $0.result($1) }
        case .lease(let lease):
            choice(OutcomeKind.lease)
            signed(lease.id)
            signed(lease.grantedSeconds)
            signed(lease.remainingMilliseconds)
            list(lease.keys) { $0.string($1) }
        case .leases(let ids):
            choice(OutcomeKind.leases)
            list(ids) { $0.signed($1) }
        case .done:
            choice(OutcomeKind.done)
        case .refused(let own):
            choice(OutcomeKind.refused)
            refusal(own)
        }
    }

    private mutating func result(_ result: StepResult) {
        switch result {
        case .range(let page):
            choice(ResultKind.range)
            list(page.records) { $0.record($1) }
            integer(page.count)
            optional(page.next) { $0.string($1) }
        case .put(let isWritten, let previous):
            choice(ResultKind.put)
            flag(isWritten)
            optional(previous) { $0.record($1) }
        case .deleted(let count, let previous):
            choice(ResultKind.deleted)
            integer(count)
            list(previous) { $0.record($1) }
        case .number(let value):
            choice(ResultKind.number)
            signed(value)
        case .bytes(let value):
            choice(ResultKind.bytes)
            optional(value) { $0.string($1) }
        case .done(let isDone):
            choice(ResultKind.done)
            flag(isDone)
        case .transaction(let succeeded, let results):
            choice(ResultKind.transaction)
            flag(succeeded)
            list(results) { $0.result($1) }
        case .failed(let failure):
            choice(ResultKind.failed)
            choice(failure)
        }
    }

    private mutating func record(_ record: KeyRecord) {
        string(record.key)
        string(record.value)
        number(record.modRevision)
        number(record.createRevision)
        number(record.version)
        signed(record.lease)
        optional(record.deadline) { $0.signed($1) }
    }

    private mutating func refusal(_ refusal: KeyspaceRefusal) {
        switch refusal {
        case .compacted(let oldestRevision):
            choice(RefusalKind.compacted)
            number(oldestRevision)
        case .futureRevision: choice(RefusalKind.futureRevision)
        case .historyIsOff: choice(RefusalKind.historyIsOff)
        case .needsOrder: choice(RefusalKind.needsOrder)
        case .leaseNotFound: choice(RefusalKind.leaseNotFound)
        case .leaseExists: choice(RefusalKind.leaseExists)
        case .leaseNotPermitted: choice(RefusalKind.leaseNotPermitted)
        case .keyNotFound: choice(RefusalKind.keyNotFound)
        case .invalid(let reason): self.refusal(.invalid, because: reason)
        case .tooLarge(let reason): self.refusal(.tooLarge, because: reason)
        case .exhausted(let reason): self.refusal(.exhausted, because: reason)
        case .stepFailed(let step, let failure):
            choice(RefusalKind.stepFailed)
            integer(step)
            choice(failure)
        }
    }

    private mutating func refusal(_ kind: RefusalKind, because reason: String) {
        choice(kind)
        string(Array(reason.utf8))
    }
}

extension KeyspaceFieldReader {
    fileprivate mutating func outcome() throws -> KeyspaceAnswer.Outcome {
        switch try choice() as OutcomeKind {
        case .transaction: try .transaction(succeeded: flag(), results: results(depth: 1))
        case .lease:
            try .lease(
                LeaseDescription(
                    id: signed(), grantedSeconds: signed(), remainingMilliseconds: signed(),
                    keys: list { try $0.string() }))
        case .leases: try .leases(list { try $0.signed() })
        case .done: .done
        case .refused: try .refused(refusal())
        }
    }

    private mutating func results(depth: Int) throws -> [StepResult] {
        guard depth <= KeyspaceLimits.depthMax else { throw Malformed() }
        return try list { try $0.result(depth: depth) }
    }

    private mutating func result(depth: Int) throws -> StepResult {
        try countPart()
        switch try choice() as ResultKind {
        case .range:
            return try .range(
                RangePage(records: list { try $0.record() }, count: integer(), next: optional { try $0.string() }))
        case .put: return try .put(isWritten: flag(), previous: optional { try $0.record() })
        case .deleted: return try .deleted(count: integer(), previous: list { try $0.record() })
        case .number: return try .number(signed())
        case .bytes: return try .bytes(optional { try $0.string() })
        case .done: return try .done(flag())
        case .transaction: return try .transaction(succeeded: flag(), results: results(depth: depth + 1))
        case .failed: return try .failed(choice())
        }
    }

    private mutating func record() throws -> KeyRecord {
        try KeyRecord(
            key: string(), value: string(), modRevision: number(), createRevision: number(), version: number(),
            lease: signed(), deadline: optional { try $0.signed() })
    }

    private mutating func refusal() throws -> KeyspaceRefusal {
        switch try choice() as RefusalKind {
        case .compacted: try .compacted(oldestRevision: number())
        case .futureRevision: .futureRevision
        case .historyIsOff: .historyIsOff
        case .needsOrder: .needsOrder
        case .leaseNotFound: .leaseNotFound
        case .leaseExists: .leaseExists
        case .leaseNotPermitted: .leaseNotPermitted
        case .keyNotFound: .keyNotFound
        case .invalid: try .invalid(text())
        case .tooLarge: try .tooLarge(text())
        case .exhausted: try .exhausted(text())
        case .stepFailed: try .stepFailed(number: integer(), choice())
        }
    }

    private mutating func text() throws -> String { String(decoding: try string(), as: UTF8.self) }
}
