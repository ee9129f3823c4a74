// The rules of compaction for one partition. Only the newest record of each key matters: a value must be read, and a
// tombstone may be missing only together with the values before it. Memory grows with keys, not with records.

/// The newest record of each key of a compacted partition, and the last one that each reader got.
package struct CompactedKeys: Sendable {
    /// What a record does to its key.
    package struct Update: Hashable, Sendable {
        package var key: UInt32
        package var isTombstone: Bool

        package init(key: UInt32, isTombstone: Bool) {
            self.key = key
            self.isTombstone = isTombstone
        }
    }

    /// The newest record of a key, which a reader should have got and did not.
    package struct Finding: Hashable, Sendable {
        package var key: UInt32
        package var offset: UInt64
        /// The offset of the deleted value that the reader is left with; nil if the key's last value is missing.
        package var deletedValue: UInt64?

        /// The finding as a message, without its own offset.
        package var text: String {
            deletedValue.map { "key \(key) was deleted, and its value at offset \($0) was read without the tombstone" }
                ?? "the last value of key \(key) is missing"
        }
    }

    private struct Stored {
        var offset: UInt64
        var isTombstone: Bool
    }

    private struct Key {
        /// The record with the highest offset that was acknowledged or read.
        var newest: Stored?
        /// Records that may be stored at any offset, or not at all.
        var openCount: Int = 0
        /// The tombstones among them.
        var openTombstones: Int = 0
    }

    private struct Reader {
        /// When its read began, in nanoseconds.
        var began: UInt64 = 0
        /// By key: the record that it got last.
        var last: [UInt32: Stored] = [:]
    }

    private let retentionNanoseconds: UInt64
    private var keys: [UInt32: Key] = [:]
    private var readers: [Reader]

    /// - Parameter deleteRetentionMilliseconds: the topic's `delete.retention.ms`. A read that takes this long may miss
    ///   the tombstone of a value that it got.
    package init(readers: Int, deleteRetentionMilliseconds: UInt64) {
        self.readers = Array(repeating: Reader(), count: readers)
        retentionNanoseconds = min(deleteRetentionMilliseconds, .max / 1_000_000) * 1_000_000
    }

    /// The number of keys that were sent.
    package var count: Int { keys.count }

    // MARK: writes

    /// Notes a record that may be stored, at an offset that is not known.
    package mutating func open(_ update: Update) { countOpen(update, by: 1) }

    /// Takes back ``open(_:)``, because the record was refused or its offset is known now.
    package mutating func close(_ update: Update) { countOpen(update, by: -1) }

    /// Notes that a record was acknowledged or read at an offset. Records may come in any order, and more than once.
    package mutating func place(_ update: Update, at offset: UInt64) {
        if let newest = keys[update.key]?.newest, newest.offset >= offset { return }
        keys[update.key, default: Key()].newest = Stored(offset: offset, isTombstone: update.isTombstone)
    }

    /// Whether a tombstone of this key may be stored at an offset that is not known.
    package func hasOpenTombstone(_ key: UInt32) -> Bool { keys[key]?.openTombstones ?? 0 > 0 }

    private mutating func countOpen(_ update: Update, by change: Int) {
        keys[update.key, default: Key()].openCount += change
        if update.isTombstone { keys[update.key, default: Key()].openTombstones += change }
    }

    // MARK: reads

    /// Begins a new read, which has no record yet. All times are nanoseconds of one monotonic clock.
    package mutating func beginRead(by reader: Int, at time: UInt64) { readers[reader] = Reader(began: time) }

    /// Notes that a reader got a record.
    package mutating func read(_ update: Update, at offset: UInt64, by reader: Int) {
        readers[reader].last[update.key] = Stored(offset: offset, isTombstone: update.isTombstone)
    }

    /// Judges a hole that a reader met while producers may still write. Any open record of the key explains it.
    /// - Parameter key: of the record that was at `offset`.
    package mutating func skip(_ key: UInt32, at offset: UInt64, by reader: Int, time: UInt64) -> Finding? {
        guard let state = keys[key], let newest = state.newest, newest.offset == offset, state.openCount == 0 else {
            return nil
        }
        guard newest.isTombstone else { return Finding(key: key, offset: offset) }
        let finding = deletedValue(key, before: offset, reader, time)
        // The reader's findings at its end must not count it again.
        readers[reader].last[key] = nil
        return finding
    }

    /// Judges a reader that read the whole partition after the last write. An open value explains no hole here: the
    /// reader would have got that value.
    /// - Returns: the findings by offset.
    /// - Complexity: O(keys).
    package func findings(after reader: Int, time: UInt64) -> [Finding] {
        let found = keys.compactMap { key, state -> Finding? in
            guard let newest = state.newest, readers[reader].last[key]?.offset != newest.offset else { return nil }
            guard newest.isTombstone || state.openTombstones > 0 else {
                return Finding(key: key, offset: newest.offset)
            }
            return deletedValue(key, before: newest.offset, reader, time)
        }
        return found.sorted { $0.offset < $1.offset }
    }

    /// Returns a finding if the reader has a value of a deleted key, and was fast enough to get the tombstone.
    private func deletedValue(_ key: UInt32, before offset: UInt64, _ reader: Int, _ time: UInt64) -> Finding? {
        guard let last = readers[reader].last[key], !last.isTombstone, last.offset < offset,
            time - min(readers[reader].began, time) < retentionNanoseconds
        else { return nil }
        return Finding(key: key, offset: offset, deletedValue: last.offset)
    }
}
