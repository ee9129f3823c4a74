// Reads of ranges, with etcd's meaning: filters and order apply before the limit, and the count of the whole range
// ignores all three.
import Base

extension LiveKeys {
    /// Answers a query with at most `capacity` bytes of records, unless the first record alone is larger.
    /// - Parameter isWhole: whether only `capacity` and the query's limit may end the page.
    mutating func page(_ query: RangeQuery, capacity: Int, isWhole: Bool) throws(KeyspaceError) -> RangePage {
        let revision = try revision(of: query)
        switch query.range {
        case .key(let key):
            guard let record = try record(of: key, at: revision, withValue: query.content == .records) else {
                return RangePage()
            }
            let records = query.content != .count && query.admits(record) ? [query.shown(record)] : []
            return RangePage(records: records, count: query.content == .count || query.countsAll ? 1 : records.count)
        case .span(let from, let to):
            guard query.content != .count else { return RangePage(count: try count(from: from, to: to, at: revision)) }
            // The key in `next` needs space too.
            var builder = PageBuilder(query, capacity: capacity - KeyValueLimits.keyBytesMax - 64, isWhole: isWhole)
            let next: [UInt8]?
            let isAscending = query.sortTarget == .key && !query.isDescending
            if isAscending {
                let withValues = query.content == .records
                let (pageLimit, hasFilters) = (isWhole ? nil : query.limit, query.hasFilters)
                next = try walk(from: from, to: to, at: revision, withValues: withValues, forPageOf: pageLimit) {
                    hasFilters && !query.admits($0) || builder.add($0)
                }
            } else {
                next = try fillSorted(&builder, query, from: from, to: to, at: revision, isWhole: isWhole)
            }
            var total = builder.records.count
            if query.countsAll, !isAscending || query.hasFilters {
                total = try count(from: from, to: to, at: revision)
            } else if query.countsAll, let next {
                total += try count(from: next, to: to, at: revision)
            }
            return RangePage(records: builder.records, count: total, next: next)
        }
    }

    /// Answers a query for the length of one key's newest value; nil for any other query.
    mutating func length(for query: RangeQuery) throws(KeyspaceError) -> Int? {
        guard query.part == .length, case .key(let key) = query.range, query.content == .records, !query.needsHistory,
            !query.hasFilters
        else { return nil }
        return try key.lend { (key) throws(KeyspaceError) in try record(of: key, withValue: false) }?.valueBytes ?? 0
    }

    /// Some key. It descends into random branches of the keys' common prefixes until few keys are left, so that the
    /// cost does not grow with the store. Every key can be chosen, unless many keys share a very long prefix.
    mutating func anyKey(seed: UInt64) throws(KeyspaceError) -> [UInt8]? {
        let fewKeys = 256
        let prefixBytesMax = 128
        var random = SeededRandom(seed: seed)
        var prefix: [UInt8] = []
        while prefix.count < prefixBytesMax,
            try count(from: prefix, to: Self.end(of: prefix), limit: fewKeys) == fewKeys
        {
            let branches = try branches(of: prefix)
            guard !branches.isEmpty else { break }
            let branch = branches[random.below(branches.count)]
            if branch == prefix { return branch }
            prefix = branch
        }
        var keys: [[UInt8]] = []
        try walk(from: prefix, to: Self.end(of: prefix), withValues: false) { record in
            keys.append(record.key)
            return keys.count < fewKeys
        }
        return keys.isEmpty ? nil : keys[random.below(keys.count)]
    }

    /// The prefixes of keys that are one byte longer than `prefix`, and `prefix` itself if it is a key.
    private mutating func branches(of prefix: [UInt8]) throws(KeyspaceError) -> [[UInt8]] {
        let end = Self.end(of: prefix)
        var branches: [[UInt8]] = []
        var start: [UInt8]? = prefix
        while let from = start, let key = try walk(from: from, to: end, withValues: false, { _ in false }) {
            let branch = Array(key.prefix(prefix.count + 1))
            branches.append(branch)
            start = branch == prefix ? prefix + [0] : Self.end(of: branch)
        }
        return branches
    }

    private static func end(of prefix: [UInt8]) -> [UInt8]? {
        if case .span(_, let to) = KeyRange.prefix(prefix) { to } else { nil }
    }

    /// The revision to read; nil for the newest state.
    private func revision(of query: RangeQuery) throws(KeyspaceError) -> UInt64? {
        guard stored.hasHistory || !query.needsHistory else { throw .refused(.historyIsOff) }
        guard query.revision != 0 else { return nil }
        guard query.revision <= stored.revision else { throw .refused(.futureRevision) }
        guard query.revision >= stored.oldestRevision else {
            throw .refused(.compacted(oldestRevision: stored.oldestRevision))
        }
        return query.revision
    }

    /// Fills a page in any order but that of ascending keys, and returns the key of the first record left out.
    ///
    /// A read in descending order of keys sorts only the end of its span, and doubles that until the page is full. A
    /// command of the log reads the whole span, because its cost decides what the replicas apply.
    private mutating func fillSorted(
        _ builder: inout PageBuilder, _ query: RangeQuery, from: [UInt8], to: [UInt8]?, at revision: UInt64?,
        isWhole: Bool
    ) throws(KeyspaceError) -> [UInt8]? {
        let isNarrowed = query.sortTarget == .key && writer == nil && database == .zero
        var keys = min(query.limit == 0 ? .max : query.limit, Self.firstKeysMax) + 1
        while true {
            let start = isNarrowed ? try stored.start(ofLast: keys, from: from, to: to) : from
            var page = builder
            let untouched = self
            let records = try sorted(query, from: start, to: to, at: revision, isWhole: isWhole)
            let next = records.first { !page.add($0) }?.key
            if next != nil || start == from {
                builder = page
                return next
            }
            // Only the last attempt counts against the limits.
            self = untouched
            keys *= 2
        }
    }

    /// The most keys with which a descending page is first tried. The size of a page may end it sooner than its limit.
    private static var firstKeysMax: Int { 1024 }

    /// The first records of a span in the query's order: those of one page, and at least one more if there are more.
    private mutating func sorted(
        _ query: RangeQuery, from: [UInt8], to: [UInt8]?, at revision: UInt64?, isWhole: Bool
    ) throws(KeyspaceError) -> [KeyRecord] {
        var records: [KeyRecord] = []
        var bytes = 0
        var trimBytes = 2 * KeyspaceLimits.pageBytesMax
        let withValues = query.content == .records || query.sortTarget == .value
        let end = try walk(from: from, to: to, at: revision, withValues: withValues) { record in
            guard query.admits(record) else { return true }
            records.append(record)
            bytes += record.answerBytes
            guard bytes > trimBytes else { return true }
            records.sort(by: query.precedes)
            var builder = PageBuilder(query, capacity: KeyspaceLimits.answerBytesMax, isWhole: isWhole)
            if let last = records.firstIndex(where: { !builder.add($0) }) { records.removeSubrange((last + 1)...) }
            bytes = records.reduce(0) { $0 + $1.answerBytes }
            trimBytes = max(trimBytes, 2 * bytes)
            return bytes <= 2 * KeyspaceLimits.answerBytesMax
        }
        guard end == nil else { throw .refused(.tooLarge("the values are too large to sort; give a smaller limit")) }
        return records.sorted(by: query.precedes)
    }
}

/// Collects records until a page is full.
private struct PageBuilder {
    /// The most records for which memory is reserved, because a limit says little about the span.
    private static let reservedMax: Int = 128

    private let limit: Int
    private let showsValues: Bool
    private var bytesLeft: Int
    private(set) var records: [KeyRecord] = []

    init(_ query: RangeQuery, capacity: Int, isWhole: Bool) {
        (limit, showsValues) = (query.limit, query.content != .keys)
        let capacity = min(capacity, query.pageBytesMax)
        let mayFillAnswer = isWhole || query.content == .keys && query.limit == 0
        bytesLeft = mayFillAnswer ? capacity : min(capacity, KeyspaceLimits.pageBytesMax)
    }

    /// Returns false if the record belongs to the next page.
    mutating func add(_ record: KeyRecord) -> Bool {
        let bytes = record.answerBytes - (showsValues ? 0 : record.value.count)
        guard records.isEmpty || (records.count != limit && bytes <= bytesLeft) else { return false }
        bytesLeft -= bytes
        if records.isEmpty { records.reserveCapacity(min(limit, Self.reservedMax)) }
        records.append(record)
        if !showsValues, !record.value.isEmpty { records[records.count - 1].value = [] }
        return true
    }
}

extension RangeQuery {
    fileprivate var hasFilters: Bool { modRevisions != 0...UInt64.max || createRevisions != 0...UInt64.max }

    fileprivate func admits(_ record: KeyRecord) -> Bool {
        modRevisions.contains(record.modRevision) && createRevisions.contains(record.createRevision)
    }

    fileprivate func shown(_ record: KeyRecord) -> KeyRecord {
        var shown = record
        if content == .keys { shown.value = [] }
        return shown
    }

    /// Records that are equal in the sort target are in ascending order of keys, so that all replicas agree.
    fileprivate func precedes(_ left: KeyRecord, _ right: KeyRecord) -> Bool {
        let order: KeyComparison.Relation =
            switch sortTarget {
            case .key: .between(left.key, right.key)
            case .version: .between(left.version, right.version)
            case .createRevision: .between(left.createRevision, right.createRevision)
            case .modRevision: .between(left.modRevision, right.modRevision)
            case .value: .between(left.value, right.value)
            }
        return order == .equal ? left.key.lexicographicallyPrecedes(right.key) : (order == .greater) == isDescending
    }
}
