// etcd refuses a transaction in which one branch could put a key twice, or put a key and delete it. Deletions may
// overlap, and the two branches of a nested transaction exclude each other.
import Base
import GRPCCore
import KeyValue

/// The keys that a list of steps may put and delete, at any depth.
struct BranchWrites {
    private typealias Span = (from: [UInt8], to: [UInt8])

    private var puts: Set<[UInt8]> = []
    /// Ascending, and without overlaps.
    private var deleted: [Span] = []

    /// - Throws: ``EtcdError/duplicateKey``.
    static func check(_ steps: [TransactionStep]) throws(RPCError) {
        switch steps.first {
        case nil: return
        case .transaction?: break
        default: if steps.count == 1 { return }
        }
        _ = try BranchWrites(steps)
    }

    /// As in etcd, a nested put is held against the deletions of this list and of the nested transactions before it.
    private init(_ steps: [TransactionStep]) throws(RPCError) {
        for case .delete(let range, _, _) in steps {
            switch range {
            case .key(let key): delete((key, key + [0]))
            // etcd's check does not see a deletion without an end.
            case .span(let from, let to): if let to, from.lexicographicallyPrecedes(to) { delete((from, to)) }
            }
        }
        for case .transaction(let nested) in steps {
            let success = try BranchWrites(nested.success)
            let failure = try BranchWrites(nested.failure)
            for key in success.puts.union(failure.puts) { try put(key) }
            for span in success.deleted + failure.deleted { delete(span) }
        }
        for case .put(let write) in steps { try put(write.key) }
    }

    private mutating func put(_ key: [UInt8]) throws(RPCError) {
        let place = firstSpan(endingAfter: key)
        let isDeleted = place < deleted.count && !key.lexicographicallyPrecedes(deleted[place].from)
        guard !isDeleted, puts.insert(key).inserted else { throw EtcdError.duplicateKey }
    }

    private mutating func delete(_ span: Span) {
        var merged = span
        let first = firstSpan(endingAfter: span.from)
        var end = first
        while end < deleted.count, deleted[end].from.lexicographicallyPrecedes(span.to) {
            if deleted[end].from.lexicographicallyPrecedes(merged.from) { merged.from = deleted[end].from }
            if merged.to.lexicographicallyPrecedes(deleted[end].to) { merged.to = deleted[end].to }
            end += 1
        }
        deleted.replaceSubrange(first..<end, with: CollectionOfOne(merged))
    }

    private func firstSpan(endingAfter key: [UInt8]) -> Int {
        deleted.partitioningIndex { key.lexicographicallyPrecedes($0.to) }
    }
}
