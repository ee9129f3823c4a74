// Reads a TxnRequest. Its lists are counted before their entries are built, so a transaction that is too long or too
// deep is refused before it costs memory.
import GRPCCore
import KeyValue
import ServerConfig

/// Reads one transaction with those nested in it.
struct TxnReader {
    private var partsLeft: Int
    private var (steps, serializableRanges): (Int, Int) = (0, 0)

    private init(partsMax: Int) { partsLeft = partsMax }

    /// - Returns: the transaction, and whether all its operations are ranges that accept old data.
    static func read(
        _ message: RequestFields, settings: EtcdSettings
    ) throws(RPCError) -> (transaction: KeyTransaction, isSerializable: Bool) {
        var reader = TxnReader(partsMax: settings.partsMax)
        let whole = try reader.transaction(message, depth: 1, entriesMax: settings.operationsMax)
        try BranchWrites.check(whole.success)
        try BranchWrites.check(whole.failure)
        return (whole, reader.steps > 0 && reader.steps == reader.serializableRanges)
    }

    private mutating func transaction(
        _ message: RequestFields, depth: Int, entriesMax: Int
    ) throws(RPCError) -> KeyTransaction {
        guard depth <= KeyspaceLimits.depthMax else { throw EtcdError.tooManyOperations }
        let entriesLeft = entriesMax - (try longestList(of: message, atMost: entriesMax))
        var fields = message
        var (comparisons, success, failure): ([KeyComparison], [TransactionStep], [TransactionStep]) = ([], [], [])
        while let field = try fields.nextField() {
            switch field {
            case 1: comparisons.append(try KeyComparison(try fields.message()))
            case 2: success.append(try step(try fields.message(), depth: depth, entriesMax: entriesLeft))
            case 3: failure.append(try step(try fields.message(), depth: depth, entriesMax: entriesLeft))
            default: break
            }
        }
        return KeyTransaction(if: comparisons, then: success, else: failure)
    }

    private mutating func longestList(of message: RequestFields, atMost limit: Int) throws(RPCError) -> Int {
        var fields = message
        var (comparisons, success, failure) = (0, 0, 0)
        while let field = try fields.nextField() {
            switch field {
            case 1: comparisons += 1
            case 2: success += 1
            case 3: failure += 1
            default: continue
            }
            partsLeft -= 1
            guard max(comparisons, success, failure) <= limit, partsLeft >= 0 else { throw EtcdError.tooManyOperations }
        }
        return max(comparisons, success, failure)
    }

    /// Reads a `RequestOp`. Of several members of its `oneof`, the last counts.
    private mutating func step(_ message: RequestFields, depth: Int, entriesMax: Int) throws(RPCError)
        -> TransactionStep
    {
        var fields = message
        var (kind, request): (UInt64, RequestFields) = (0, message)
        while let field: UInt64 = try fields.nextField() {
            if field <= 4 { (kind, request) = (field, try fields.message()) }
        }
        steps += 1
        switch kind {
        case 1:
            let range = try RangeMessage(request)
            if range.isSerializable { serializableRanges += 1 }
            return .range(range.query)
        case 2: return .put(try KeyPut(request))
        case 3: return try TransactionStep(deleting: request)
        case 4: return .transaction(try transaction(request, depth: depth + 1, entriesMax: entriesMax))
        // This is etcd's answer to an operation that is empty.
        default: throw EtcdError.keyNotFound
        }
    }
}

extension KeyComparison {
    /// Reads a `Compare`. If its operand is of another kind than its target, the operand is 0 or empty.
    fileprivate init(_ message: RequestFields) throws(RPCError) {
        var fields = message
        var (result, kind): (Int64, Int64) = (0, 0)
        var (key, end): ([UInt8], [UInt8]) = ([], [])
        var operand: (kind: Int64, number: Int64, value: [UInt8]) = (0, 0, [])
        while let field: UInt64 = try fields.nextField() {
            switch field {
            case 1: result = try fields.integer()
            case 2: kind = try fields.integer()
            case 3: key = try fields.bytes()
            // The operands are in the order of the targets.
            case 4, 5, 6, 8: operand = (Int64(field) - 4, try fields.integer(), [])
            case 7: operand = (3, 0, try fields.bytes())
            case 64: end = try fields.bytes()
            default: break
            }
        }
        guard !key.isEmpty else { throw EtcdError.emptyKey }
        guard result >= 0, result <= 3, kind >= 0, kind <= 4 else { throw EtcdError.unknownComparison }
        if operand.kind != kind { operand = (kind, 0, []) }
        var relation: Relation = result == 0 ? .equal : result == 1 ? .greater : result == 2 ? .less : .notEqual
        var number = UInt64(max(operand.number, 0))
        if kind < 3, operand.number < 0 {
            // Versions and revisions are above any negative number, so the comparison always holds, or never.
            number = relation == .greater || relation == .notEqual ? UInt64.max : 0
            relation = .less
        }
        let compared: Target =
            switch kind {
            case 0: .version(number)
            case 1: .createRevision(number)
            case 2: .modRevision(number)
            case 3: .value(operand.value)
            default: .lease(operand.number)
            }
        self.init(KeyRange(key: key, rangeEnd: end), relation, compared)
    }
}
