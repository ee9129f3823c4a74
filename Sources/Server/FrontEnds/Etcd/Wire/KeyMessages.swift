// Reads RangeRequest, PutRequest and DeleteRangeRequest, and refuses what etcd refuses before it accesses its store.
import GRPCCore
import KeyValue

/// A `RangeRequest`.
struct RangeMessage {
    var query: RangeQuery
    /// Whether the node may answer from its own state, however old.
    private(set) var isSerializable: Bool = false

    init(_ message: RequestFields) throws(RPCError) {
        var fields = message
        var (key, end): ([UInt8], [UInt8]) = ([], [])
        var (order, target): (Int64, Int64) = (0, 0)
        var (keysOnly, countOnly) = (false, false)
        var (mod, create): ((min: Int64, max: Int64), (min: Int64, max: Int64)) = ((0, 0), (0, 0))
        query = RangeQuery(.key([]))
        while let field = try fields.nextField() {
            switch field {
            case 1: key = try fields.bytes()
            case 2: end = try fields.bytes()
            case 3: query.limit = Int(max(try fields.integer(), 0))
            case 4: query.revision = UInt64(max(try fields.integer(), 0))
            case 5: order = try fields.integer()
            case 6: target = try fields.integer()
            case 7: isSerializable = try fields.flag()
            case 8: keysOnly = try fields.flag()
            case 9: countOnly = try fields.flag()
            case 10: mod.min = try fields.integer()
            case 11: mod.max = try fields.integer()
            case 12: create.min = try fields.integer()
            case 13: create.max = try fields.integer()
            default: break
            }
        }
        guard !key.isEmpty else { throw EtcdError.emptyKey }
        guard order >= 0, order <= 2, let sortTarget = Self.sortTarget(target) else {
            throw EtcdError.invalidSortOption
        }
        query.range = KeyRange(key: key, rangeEnd: end)
        query.content = countOnly ? .count : keysOnly ? .keys : .records
        query.countsAll = true
        (query.sortTarget, query.isDescending) = (sortTarget, order == 2)
        (query.modRevisions, query.createRevisions) = (Self.revisions(mod), Self.revisions(create))
    }

    private static func sortTarget(_ number: Int64) -> RangeQuery.SortTarget? {
        switch number {
        case 0: .key
        case 1: .version
        case 2: .createRevision
        case 3: .modRevision
        case 4: .value
        default: nil
        }
    }

    /// A bound of 0 is none. Bounds that admit nothing become a revision that no key has.
    private static func revisions(_ bounds: (min: Int64, max: Int64)) -> ClosedRange<UInt64> {
        let least = max(bounds.min, 0)
        if bounds.max == 0 { return UInt64(least)...UInt64.max }
        return bounds.max < least ? UInt64.max...UInt64.max : UInt64(least)...UInt64(bounds.max)
    }
}

extension KeyPut {
    /// Reads a `PutRequest`.
    init(_ message: RequestFields) throws(RPCError) {
        var fields = message
        var (name, content): ([UInt8], [UInt8]) = ([], [])
        var leaseID: Int64 = 0
        var (wantsPrevious, keepsValue, keepsLease) = (false, false, false)
        while let field = try fields.nextField() {
            switch field {
            case 1: name = try fields.bytes()
            case 2: content = try fields.bytes()
            case 3: leaseID = try fields.integer()
            case 4: wantsPrevious = try fields.flag()
            case 5: keepsValue = try fields.flag()
            case 6: keepsLease = try fields.flag()
            default: break
            }
        }
        guard !name.isEmpty else { throw EtcdError.emptyKey }
        guard !keepsValue || content.isEmpty else { throw EtcdError.valueProvided }
        guard !keepsLease || leaseID == 0 else { throw EtcdError.leaseProvided }
        self.init(
            key: name, value: keepsValue ? nil : content, lease: keepsLease ? nil : leaseID,
            returnsPrevious: wantsPrevious
        )
    }
}

extension TransactionStep {
    /// Reads a `DeleteRangeRequest`.
    init(deleting message: RequestFields) throws(RPCError) {
        var fields = message
        var (key, end): ([UInt8], [UInt8]) = ([], [])
        var returnsPrevious = false
        while let field = try fields.nextField() {
            switch field {
            case 1: key = try fields.bytes()
            case 2: end = try fields.bytes()
            case 3: returnsPrevious = try fields.flag()
            default: break
            }
        }
        guard !key.isEmpty else { throw EtcdError.emptyKey }
        self = .delete(KeyRange(key: key, rangeEnd: end), returnsPrevious: returnsPrevious)
    }
}
