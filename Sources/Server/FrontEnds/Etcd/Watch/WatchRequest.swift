// The requests that a client sends on a Watch stream, read from the wire format.
import FrontEndKit
import GRPCCore
import KeyValue

/// A `WatchCreateRequest`.
struct WatchCreation {
    private(set) var selection: WatchSelection = WatchSelection()
    /// 0 lets the stream choose.
    private(set) var id: Int64 = 0
    private(set) var wantsNotices: Bool = false
    private var start: Int64 = 0
    private var isRangeEmpty: Bool = false
    private var unknownFilter: Int64?

    fileprivate init(_ message: RequestFields) throws(RPCError) {
        var reader = message
        var (key, end): ([UInt8], [UInt8]) = ([], [])
        while let field = try reader.nextField() {
            switch field {
            case 1: key = try reader.bytes()
            case 2: end = try reader.bytes()
            case 3: start = try reader.integer()
            case 4: wantsNotices = try reader.flag()
            case 5:
                try reader.integers { filter in
                    if filter == 0 { selection.omitsPuts = true }
                    if filter == 1 { selection.omitsDeletes = true }
                    if filter != 0, filter != 1 { unknownFilter = filter }
                }
            case 6: selection.returnsPrevious = try reader.flag()
            case 7: id = try reader.integer()
            case 8: selection.allowsFragments = try reader.flag()
            default: break
            }
        }
        // In etcd, an empty key means the first key.
        if key.isEmpty { key = [0] }
        isRangeEmpty = !end.isEmpty && end != [0] && !key.lexicographicallyPrecedes(end)
        selection.range = KeyRange(key: key, rangeEnd: end)
    }

    /// The `cancel_reason` of a request that is refused whatever the store holds.
    var problem: String? {
        if isRangeEmpty { return "mvcc: watcher range is empty" }
        if let unknownFilter { return "the filter \(unknownFilter) is not known; use NOPUT or NODELETE" }
        if id == WatchResponse.noWatch { return "the watch ID -1 stands for the whole stream; choose another, or 0" }
        return selection.range.problem?.description
    }

    /// etcd treats a negative revision as compacted.
    var startsBeforeHistory: Bool { start < 0 }

    var query: WatchQuery {
        let first = start == 0 ? nil : UInt64(max(start, 1))
        var query = WatchQuery(selection.range, from: first, returnsPrevious: selection.returnsPrevious)
        query.splitsRecreations = true
        return query
    }
}

/// A `WatchRequest`.
enum WatchRequest {
    case create(WatchCreation)
    case cancel(id: Int64)
    case progress

    /// Nil if the message asks for nothing that is known. As in etcd, that is no error.
    static func read(_ message: [UInt8]) throws(RPCError) -> WatchRequest? {
        var reader = RequestFields(message)
        var request: WatchRequest?
        while let field = try reader.nextField() {
            switch field {
            case 1: request = .create(try WatchCreation(reader.message()))
            case 2: request = .cancel(id: try watchID(in: reader.message()))
            case 3:
                _ = try reader.message()
                request = .progress
            default: break
            }
        }
        return request
    }

    private static func watchID(in message: RequestFields) throws(RPCError) -> Int64 {
        var (reader, id): (RequestFields, Int64) = (message, 0)
        while let field: UInt64 = try reader.nextField() {
            if field == 1 { id = try reader.integer() }
        }
        return id
    }
}
