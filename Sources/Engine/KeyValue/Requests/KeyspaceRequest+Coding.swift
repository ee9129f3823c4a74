// A request as it stands in the log. Docs/Formats/key-value-requests.md has the layout.
import Cluster

extension KeyspaceRequest {
    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(byteCount)
        encode(into: &bytes)
        return bytes
    }

    package func encode(into bytes: inout [UInt8]) {
        KeyspaceFieldWriter.append(to: &bytes) { $0.request(self) }
    }

    /// Nil if the bytes are not exactly one request. The request may still have a ``problem``.
    package static func decode(_ bytes: ArraySlice<UInt8>) -> KeyspaceRequest? {
        KeyspaceFieldReader.whole(bytes) { try $0.request() }
    }

    /// The reservation of an encoded request, from its first bytes.
    static func reservation(encoded: ArraySlice<UInt8>) -> Reservation? {
        guard encoded.first == RequestKind.reserving.rawValue else { return nil }
        return KeyspaceFieldReader.beginning(of: encoded.dropFirst()) { try $0.reservation() }
    }

    /// The ``readsStore`` of an encoded request, from its first byte.
    package static func readsStore(encoded: ArraySlice<UInt8>) -> Bool {
        encoded.first != RequestKind.blindTransaction.rawValue
    }
}

enum RequestKind: UInt8 {
    case transaction, blindTransaction, grantLease, renewLease, revokeLease, describeLease, listLeases, compact
    case setHistory, reserving
}

enum StepKind: UInt8 {
    case range, put, delete, deleteAll, increment, incrementDecimal, append, overwrite, expire, copy, anyKey
    case transaction, part, inDatabase, copyToDatabase, deleteEveryDatabase
}

private enum TargetKind: UInt8 {
    case value, modRevision, createRevision, version, lease, lastChange, database, names
}

/// The last byte of a transaction: bit 0 is `seesEarlierSteps`, and bit 1 is `isWhole`.
enum TransactionOptions: UInt8 {
    case plain, seesEarlierSteps, whole, wholeAndSeesEarlierSteps

    init(of transaction: KeyTransaction) {
        switch (transaction.isWhole, transaction.seesEarlierSteps) {
        case (false, false): self = .plain
        case (false, true): self = .seesEarlierSteps
        case (true, false): self = .whole
        case (true, true): self = .wholeAndSeesEarlierSteps
        }
    }
}

extension KeyspaceFieldWriter {
    fileprivate mutating func request(_ request: KeyspaceRequest) {
        switch request {
        case .transaction(let own):
            switch own.reservation {
            case nil: choice(request.readsStore ? RequestKind.transaction : RequestKind.blindTransaction)
            case .begin(let chosen)?, .end(let chosen)?:
                choice(RequestKind.reserving)
                flag(own.reservation == .end(chosen))
                number(chosen)
            }
            transaction(own)
        case .grantLease(let id, let seconds):
            choice(RequestKind.grantLease)
            signed(id)
            signed(seconds)
        case .renewLease(let id):
            choice(RequestKind.renewLease)
            signed(id)
        case .revokeLease(let id, let within):
            choice(RequestKind.revokeLease)
            signed(id)
            optional(within) { writer, ranges in writer.list(ranges) { $0.range($1) } }
        case .describeLease(let id, let withKeys):
            choice(RequestKind.describeLease)
            signed(id)
            flag(withKeys)
        case .listLeases:
            choice(RequestKind.listLeases)
        case .compact(let revision):
            choice(RequestKind.compact)
            number(revision)
        case .setHistory(let isOn):
            choice(RequestKind.setHistory)
            flag(isOn)
        }
    }

    private mutating func transaction(_ transaction: KeyTransaction) {
        list(transaction.comparisons) { $0.comparison($1) }
        list(transaction.success) { $0.step($1) }
        list(transaction.failure) { $0.step($1) }
        choice(TransactionOptions(of: transaction))
    }

    private mutating func comparison(_ comparison: KeyComparison) {
        range(comparison.range)
        choice(comparison.relation)
        if comparison.database != .zero {
            choice(TargetKind.database)
            choice(comparison.database)
        }
        switch comparison.target {
        case .value(let value):
            choice(TargetKind.value)
            string(value)
        case .modRevision(let revision):
            choice(TargetKind.modRevision)
            number(revision)
        case .createRevision(let revision):
            choice(TargetKind.createRevision)
            number(revision)
        case .version(let version):
            choice(TargetKind.version)
            number(version)
        case .lease(let id):
            choice(TargetKind.lease)
            signed(id)
        case .lastChange(let revision):
            choice(TargetKind.lastChange)
            number(revision)
        case .names(let pattern, let digest):
            choice(TargetKind.names)
            string(pattern)
            number(digest)
        }
    }

    private mutating func step(_ step: TransactionStep) {
        guard step.withKeyStep({ self.step($0) }) == nil else { return }
        switch step {
        case .range(let own):
            choice(own.part == nil ? StepKind.range : StepKind.part)
            range(own.range)
            options(of: own)
        case .delete(let span, let ifValue, let returnsPrevious):
            choice(StepKind.delete)
            range(span)
            optional(ifValue) { $0.string($1) }
            flag(returnsPrevious)
        case .deleteAll:
            choice(StepKind.deleteAll)
        case .anyKey(let seed):
            choice(StepKind.anyKey)
            number(seed)
        case .transaction(let nested):
            choice(StepKind.transaction)
            transaction(nested)
        case .inDatabase(let database, let inner):
            choice(StepKind.inDatabase)
            choice(database)
            self.step(inner)
        case .copyToDatabase(let database, let source, let target, let replaces, let deletesSource):
            choice(StepKind.copyToDatabase)
            choice(database)
            self.step(.copy(from: source, to: target, replaces: replaces, deletesSource: deletesSource))
        case .deleteEveryDatabase:
            choice(StepKind.deleteEveryDatabase)
        case .put, .increment, .incrementDecimal, .append, .overwrite, .expire, .copy:
            preconditionFailure("a step on one key is written above")
        }
    }

    /// Writes all of a query but its range.
    mutating func options(of query: RangeQuery) {
        integer(query.limit)
        choice(query.content)
        number(query.revision)
        flag(query.countsAll)
        choice(query.sortTarget)
        flag(query.isDescending)
        revisions(query.modRevisions)
        revisions(query.createRevisions)
        if let wanted = query.part { part(wanted) }
    }

    private mutating func part(_ part: ValuePart) {
        flag(part != .length)
        guard case .bytes(let start, let end) = part else { return }
        signed(start)
        signed(end)
    }

    /// The upper bound is inverted, so that "no bound" takes one byte.
    private mutating func revisions(_ revisions: ClosedRange<UInt64>) {
        number(revisions.lowerBound)
        number(~revisions.upperBound)
    }

    private mutating func range(_ range: KeyRange) {
        flag(range.isSpan)
        switch range {
        case .key(let key): string(key)
        case .span(let from, let to):
            string(from)
            optional(to) { $0.string($1) }
        }
    }
}

extension KeyspaceFieldReader {
    fileprivate mutating func request() throws -> KeyspaceRequest {
        let kind: RequestKind = try choice()
        switch kind {
        case .transaction, .blindTransaction:
            let request: KeyspaceRequest = .transaction(try transaction(depth: 1))
            guard request.readsStore == (kind == .transaction) else { throw Malformed() }
            return request
        case .reserving:
            let reservation = try reservation()
            var own = try transaction(depth: 1)
            own.reservation = reservation
            return .transaction(own)
        case .grantLease: return try .grantLease(id: signed(), seconds: signed())
        case .renewLease: return try .renewLease(id: signed())
        case .revokeLease: return try .revokeLease(id: signed(), within: optional { try $0.ranges() })
        case .describeLease: return try .describeLease(id: signed(), withKeys: flag())
        case .listLeases: return .listLeases
        case .compact: return try .compact(revision: number())
        case .setHistory: return try .setHistory(isOn: flag())
        }
    }

    fileprivate mutating func reservation() throws -> Reservation { try flag() ? .end(number()) : .begin(number()) }

    private mutating func transaction(depth: Int) throws -> KeyTransaction {
        guard depth <= KeyspaceLimits.depthMax else { throw Malformed() }
        var transaction = try KeyTransaction(
            if: list { try $0.comparison() }, then: list { try $0.step(depth: depth) },
            else: list { try $0.step(depth: depth) })
        let options: TransactionOptions = try choice()
        transaction.seesEarlierSteps = options == .seesEarlierSteps || options == .wholeAndSeesEarlierSteps
        transaction.isWhole = options == .whole || options == .wholeAndSeesEarlierSteps
        return transaction
    }

    private mutating func comparison() throws -> KeyComparison {
        try countPart()
        let (keys, relation, kind): (KeyRange, KeyComparison.Relation, TargetKind) = try (range(), choice(), choice())
        guard kind == .database else { return try KeyComparison(keys, relation, target(kind)) }
        let (database, inner): (KeyDatabase, TargetKind) = try (choice(), choice())
        guard database != .zero else { throw Malformed() }
        return try KeyComparison(keys, relation, target(inner), in: database)
    }

    private mutating func target(_ kind: TargetKind) throws -> KeyComparison.Target {
        switch kind {
        case .database: throw Malformed()
        case .value: try .value(string())
        case .modRevision: try .modRevision(number())
        case .createRevision: try .createRevision(number())
        case .version: try .version(number())
        case .lease: try .lease(signed())
        case .lastChange: try .lastChange(number())
        case .names: try .names(matching: string(), digest: number())
        }
    }

    private mutating func step(depth: Int) throws -> TransactionStep {
        try countPart()
        let kind: StepKind = try choice()
        guard kind == .inDatabase else { return try step(kind, depth: depth) }
        let (database, inner): (KeyDatabase, StepKind) = try (choice(), choice())
        return try .inDatabase(database, step(inner, depth: depth))
    }

    private mutating func step(_ kind: StepKind, depth: Int) throws -> TransactionStep {
        switch kind {
        case .inDatabase: throw Malformed()
        case .deleteEveryDatabase: return .deleteEveryDatabase
        case .copyToDatabase:
            let (database, inner): (KeyDatabase, StepKind) = try (choice(), choice())
            guard inner == .copy else { throw Malformed() }
            return try .copyToDatabase(database, from: string(), to: string(), replaces: flag(), deletesSource: flag())
        case .range, .part: return try .range(query(of: range(), hasPart: kind == .part))
        case .delete: return try .delete(range(), ifValue: optional { try $0.string() }, returnsPrevious: flag())
        case .deleteAll: return .deleteAll
        case .anyKey: return try .anyKey(seed: number())
        case .transaction: return try .transaction(transaction(depth: depth + 1))
        case .put, .increment, .incrementDecimal, .append, .overwrite, .expire, .copy:
            guard let step = try keyStep(kind) else { throw Malformed() }
            return step.owned
        }
    }

    /// Reads what follows a query's range.
    mutating func query(of range: KeyRange, hasPart: Bool) throws -> RangeQuery {
        var query = try RangeQuery(range, limit: integer(), content: choice())
        query.revision = try number()
        query.countsAll = try flag()
        query.sortTarget = try choice()
        query.isDescending = try flag()
        query.modRevisions = try revisions()
        query.createRevisions = try revisions()
        if hasPart { query.part = try flag() ? .bytes(start: signed(), end: signed()) : .length }
        return query
    }

    private mutating func revisions() throws -> ClosedRange<UInt64> {
        let lower = try number()
        let upper = try ~number()
        guard lower <= upper else { throw Malformed() }
        return lower...upper
    }

    private mutating func ranges() throws -> [KeyRange] {
        try list { reader in
            try reader.countPart()
            return try reader.range()
        }
    }

    private mutating func range() throws -> KeyRange {
        guard try flag() else { return try .key(string()) }
        return try .span(from: string(), to: optional { try $0.string() })
    }
}
