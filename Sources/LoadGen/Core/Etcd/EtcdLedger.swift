// What the servers have acknowledged about each key of a load on etcd's API, and the checks of their answers against
// it. A key has at most one write in flight, so no compare-and-set may fail. Reads no clock and no socket.
import Base

/// Wrong answers.
package struct EtcdFindings: Hashable, Sendable {
    package private(set) var count: Int = 0
    package private(set) var first: String?

    mutating func note(_ finding: @autoclosure () -> String) {
        count += 1
        if first == nil { first = finding() }
    }
}

/// A checksum of a set of revisions. It is small enough to keep one for each watcher.
struct RevisionDigest: Hashable {
    private(set) var count: Int = 0
    private var sum: UInt64 = 0

    mutating func add(_ revision: UInt64) {
        count += 1
        sum &+= SeededRandom.mix(revision)
    }
}

struct EtcdLedger {
    private struct Entry {
        var revision: UInt64 = 0
        var write: UInt32 = 0
        var isBusy: Bool = false
    }

    private let shape: EtcdShape
    private var entries: [Entry]
    /// The highest revision that an answer has shown. A call that begins later must not see an older store.
    private(set) var revision: UInt64 = 0
    private(set) var findings: EtcdFindings = EtcdFindings()

    init(_ shape: EtcdShape) {
        self.shape = shape
        entries = Array(repeating: Entry(), count: shape.keys)
    }

    func modRevision(of key: Int) -> UInt64 { entries[key].revision }

    /// Reserves the first key from `key` on that has no write in flight.
    mutating func reserve(from key: Int) -> Int {
        var key = key
        while entries[key].isBusy { key = (key + 1) % entries.count }
        entries[key].isBusy = true
        return key
    }

    /// Ends the write of a reserved key.
    /// - Parameters:
    ///   - revisionMin: the ledger's revision when the write began.
    ///   - isRepeated: an earlier attempt has an unknown outcome, so the compare may find this very write.
    /// - Returns: the write's revision; nil if it did not happen.
    mutating func complete(
        _ key: Int, write: UInt32, revisionMin: UInt64, isRepeated: Bool, _ result: EtcdWriteResult
    ) -> UInt64? {
        entries[key].isBusy = false
        var written = result.revision
        if !result.succeeded {
            guard isRepeated, let current = result.current, let found = shape.identify(current),
                found == (key, write)
            else {
                note(key, "failed a compare with its acknowledged revision \(entries[key].revision)")
                return nil
            }
            written = current.modRevision
        }
        if written <= revisionMin {
            note(key, "was written at revision \(written), after \(revisionMin) had been answered")
        }
        entries[key] = Entry(revision: written, write: write)
        revision = max(revision, written)
        return written
    }

    /// Checks the answer to a read that begins at `key`.
    /// - Parameters:
    ///   - isSingle: the read was of this key alone, not of a page to the end of its kind.
    ///   - asked: the revision that the read named, or 0.
    /// - Returns: the first key of the next page, if there is one.
    mutating func check(_ page: EtcdPage, from key: Int, isSingle: Bool, asked: UInt64, revisionMin: UInt64) -> Int? {
        let left = isSingle ? 1 : shape.keys(of: shape.kind(of: key)) - key / shape.kinds
        let due = min(left, EtcdShape.pageKeys)
        if page.revision < revisionMin {
            note(key, "was read at revision \(page.revision), after \(revisionMin) was answered")
        }
        revision = max(revision, page.revision)
        guard page.records.count == due, page.count == left, page.hasMore == (left > due) else {
            note(
                key,
                "begins a range of \(left) keys, but the answer has \(page.records.count), count \(page.count) and "
                    + "more \(page.hasMore)")
            return nil
        }
        for (index, record) in page.records.enumerated() {
            check(record, is: key + index * shape.kinds, at: asked > 0 ? asked : page.revision)
        }
        return left > due ? key + due * shape.kinds : nil
    }

    private mutating func check(_ record: EtcdRecord, is key: Int, at revision: UInt64) {
        guard let found = shape.identify(record), found.key == key else {
            return note(key, "is missing from an answer, or has a value that was never written")
        }
        let known = entries[key]
        let isStale = known.revision <= revision && record.modRevision < known.revision
        let isConfused: Bool = (record.modRevision == known.revision) != (found.write == known.write)
        if isStale || isConfused || record.modRevision > revision {
            note(
                key,
                "has write \(found.write) of revision \(record.modRevision) in a read at \(revision); write "
                    + "\(known.write) was acknowledged at \(known.revision)")
        }
    }

    private mutating func note(_ key: Int, _ finding: String) {
        findings.note("\(String(decoding: shape.text(key), as: UTF8.self)) \(finding)")
    }
}
