// A sorted set of keys in memory, for the few ranges that the hash log must walk in order. It is a list of short sorted
// pages, so an insert or a removal moves one page at most.
import Base

struct OrderedKeys: Sendable {
    /// Ascending, and none is empty.
    private var pages: [[[UInt8]]] = []
    private(set) var count: Int = 0
    private var keyBytes: Int = 0

    private static let pageKeysMax: Int = 256
    /// An array's header and its place in a page.
    private static let overheadBytes: Int = 56

    /// An estimate of the memory in use.
    var memoryBytes: Int { keyBytes + count * Self.overheadBytes }

    mutating func insert(_ key: UnsafeRawBufferPointer) {
        if pages.isEmpty {
            pages = [[[UInt8](key)]]
        } else {
            let (page, row, isFound) = locate(key)
            if isFound { return }
            pages[page].insert([UInt8](key), at: row)
            if pages[page].count > Self.pageKeysMax {
                let upper = Array(pages[page][(Self.pageKeysMax / 2)...])
                pages[page].removeLast(upper.count)
                pages.insert(upper, at: page + 1)
            }
        }
        count += 1
        keyBytes += key.count
    }

    mutating func remove(_ key: UnsafeRawBufferPointer) {
        guard !pages.isEmpty else { return }
        let (page, row, isFound) = locate(key)
        guard isFound else { return }
        pages[page].remove(at: row)
        if pages[page].isEmpty { pages.remove(at: page) }
        count -= 1
        keyBytes -= key.count
    }

    /// The first `limit` keys that are `start` or greater.
    func keys(from start: [UInt8], limit: Int) -> [[UInt8]] {
        guard !pages.isEmpty else { return [] }
        var (page, row, _): (Int, Int, Bool) = start.withUnsafeBytes { locate($0) }
        var found: [[UInt8]] = []
        while page < pages.count, found.count < limit {
            found += pages[page][row...].prefix(limit - found.count)
            page += 1
            row = 0
        }
        return found
    }

    /// Where a key is or belongs. There must be a page.
    private func locate(_ key: UnsafeRawBufferPointer) -> (page: Int, row: Int, isFound: Bool) {
        func order(_ other: [UInt8]) -> Int { other.withUnsafeBytes { compare($0, key) } }
        let page = max(pages.partitioningIndex { order($0[0]) > 0 } - 1, 0)
        let row = pages[page].partitioningIndex { order($0) >= 0 }
        return (page, row, row < pages[page].count && order(pages[page][row]) == 0)
    }
}
