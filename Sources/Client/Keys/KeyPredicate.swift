// The comparisons of a transaction.
internal import Foundation
internal import StrataProtocol

/// A condition on a key. On a range, it must hold for each of its keys.
///
/// A missing key has revisions, version and lease 0. Any comparison of its value is false.
public struct KeyPredicate: Hashable, Sendable {
    /// How the stored side compares with the given one.
    public enum Relation: Hashable, Sendable {
        /// Both are the same.
        case equal
        /// They differ.
        case notEqual
        /// The stored side is less.
        case less
        /// The stored side is greater.
        case greater
    }

    private(set) var message: Etcdserverpb_Compare = Etcdserverpb_Compare()

    private init(
        _ keys: KeySelection, _ target: Etcdserverpb_Compare.CompareTarget, _ relation: Relation,
        _ operand: Etcdserverpb_Compare.OneOf_TargetUnion
    ) {
        message.key = keys.start
        message.rangeEnd = keys.end
        message.target = target
        message.targetUnion = operand
        switch relation {
        case .equal: message.result = .equal
        case .notEqual: message.result = .notEqual
        case .less: message.result = .less
        case .greater: message.result = .greater
        }
    }

    /// The key exists, or the range has a key.
    public static func exists(_ keys: KeySelection) -> KeyPredicate { .modRevision(of: keys, .greater, 0) }

    /// The key does not exist, or the range is empty.
    public static func isAbsent(_ keys: KeySelection) -> KeyPredicate { .modRevision(of: keys, .equal, 0) }

    /// The key was neither written nor deleted since `record` was read.
    public static func isUnchanged(_ record: StoredKey) -> KeyPredicate {
        .modRevision(of: .key(record.key), .equal, record.modRevision)
    }

    /// Compares the value, as unsigned bytes.
    public static func value(of keys: KeySelection, _ relation: Relation, _ value: some KeyValueBytes) -> KeyPredicate {
        KeyPredicate(keys, .value, relation, .value(Data(value.storedBytes)))
    }

    /// Compares the revision of the last change.
    public static func modRevision(of keys: KeySelection, _ relation: Relation, _ revision: UInt64) -> KeyPredicate {
        KeyPredicate(keys, .mod, relation, .modRevision(Int64(clamping: revision)))
    }

    /// Compares the revision that created the key. It needs history.
    public static func createRevision(of keys: KeySelection, _ relation: Relation, _ revision: UInt64) -> KeyPredicate {
        KeyPredicate(keys, .create, relation, .createRevision(Int64(clamping: revision)))
    }

    /// Compares the number of changes since the key was created. It needs history.
    public static func version(of keys: KeySelection, _ relation: Relation, _ version: UInt64) -> KeyPredicate {
        KeyPredicate(keys, .version, relation, .version(Int64(clamping: version)))
    }

    /// Compares the id of the key's lease.
    public static func lease(of keys: KeySelection, _ relation: Relation, _ id: Int64) -> KeyPredicate {
        KeyPredicate(keys, .lease, relation, .lease(id))
    }
}
