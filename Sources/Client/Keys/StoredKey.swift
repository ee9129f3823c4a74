// The options and the results of a read of keys.
internal import Foundation
internal import StrataProtocol

/// A key with its value and revisions.
public struct StoredKey: Hashable, Sendable {
    /// The key.
    public var key: [UInt8]
    /// The value; empty if the read asked for keys only.
    public var value: [UInt8]
    /// The revision of the last change.
    public var modRevision: UInt64
    /// The revision that created the key; nil without history.
    public var createRevision: UInt64?
    /// The number of changes since the key was created, from 1; nil without history.
    public var version: UInt64?
    /// The id of the lease with which the key ends.
    public var lease: Int64?

    /// The key as text. Bytes that are not UTF-8 become replacement characters.
    public var keyText: String { String(decoding: key, as: UTF8.self) }
    /// The value as text. Bytes that are not UTF-8 become replacement characters.
    public var valueText: String { String(decoding: value, as: UTF8.self) }

    init(_ message: Mvccpb_KeyValue) {
        key = Array(message.key)
        value = Array(message.value)
        modRevision = UInt64(clamping: message.modRevision)
        createRevision = message.createRevision > 0 ? UInt64(message.createRevision) : nil
        version = message.version > 0 ? UInt64(message.version) : nil
        lease = message.lease == 0 ? nil : message.lease
    }
}

/// How keys are read.
public struct KeyReadOptions: Hashable, Sendable {
    /// The most records in a page; nil for no limit. With 0, the page has only the count.
    public var limit: Int?
    /// The revision to read; nil for the newest. An older one needs history.
    public var revision: UInt64?
    /// Whether the values are left out.
    public var keysOnly: Bool
    /// How fresh the read has to be. Inside a transaction that writes, it is always linearizable.
    public var freshness: ReadFreshness

    /// Creates options, which by default read all of the newest records.
    public init(
        limit: Int? = nil, revision: UInt64? = nil, keysOnly: Bool = false, freshness: ReadFreshness = .linearizable
    ) {
        self.limit = limit
        self.revision = revision
        self.keysOnly = keysOnly
        self.freshness = freshness
    }

    func request(for keys: KeySelection) -> Etcdserverpb_RangeRequest {
        var request = Etcdserverpb_RangeRequest()
        request.key = keys.start
        request.rangeEnd = keys.end
        request.limit = Int64(max(limit ?? 0, 0))
        request.countOnly = limit.map { $0 <= 0 } ?? false
        request.revision = Int64(clamping: revision ?? 0)
        request.keysOnly = keysOnly
        request.serializable = freshness == .stale
        return request
    }
}

/// Records of one moment, in the order of their keys.
public struct KeyPage: Hashable, Sendable {
    /// The records.
    public var records: [StoredKey]
    /// The number of keys that were selected, whatever the limit.
    public var count: Int
    /// The revision that the page shows. Watch from the next one to see every later change.
    public var revision: UInt64
    /// The keys that the limit left out; nil if this is the last page.
    public var rest: KeySelection?

    init(_ response: Etcdserverpb_RangeResponse, of keys: KeySelection, revision: UInt64) {
        records = response.kvs.map(StoredKey.init)
        count = Int(clamping: response.count)
        self.revision = revision
        rest = response.more ? records.last.map { keys.after($0.key) } : nil
    }
}
