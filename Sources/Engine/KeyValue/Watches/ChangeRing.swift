// The newest changes of the store, in memory. Every replica keeps them, also without watchers, so that a client can
// resume on another member. The ring must never have a hole: what it can't continue, it forgets.
import Base
package import Cluster
import Synchronization

/// Bounds of the watches of one node.
package enum WatchLimits {
    /// The open watches; one more is refused.
    package static let watchesMax: Int = 65_536
    /// The total bytes of the keys that name the ranges of all open watches. A further watch is refused as exhausted.
    package static let rangeBytesMax: Int = 16 * 1024 * 1024
    /// The memory that a watch holds in the hub and in its stream, beside three copies of its range.
    static let bytesPerWatch: Int = 1024
    /// The bytes of changes that stay in memory, or three quarters of the share for changes if that is less. The oldest
    /// are dropped. A watch that needs them reads the history, or ends as compacted.
    package static let ringBytes: Int = 32 * 1024 * 1024
    /// The size of the index of past changes, or a quarter of the share for changes if that is less. The oldest chunks
    /// are dropped, and are read again when a watch needs them.
    static let indexBytesMax: Int = 32 * 1024 * 1024
    /// The ring grows by this factor, within the budget, before it drops changes that were not yet matched.
    static let ringGrowthMax: Int = 4
    /// A batch of events ends with the revision that brings it to this size. The rest follows in later batches.
    package static let batchBytes: Int = 256 * 1024
    /// Replaces ``batchBytes`` while the memory for changes is full.
    static let smallBatchBytes: Int = 4 * 1024
    /// The watches that read history from the store at the same time. The others wait.
    static let replaysMax: Int = 1
}

/// The changes of the newest entries. One thread appends, and any thread reads.
package final class ChangeRing: Sendable {
    /// Whole entries that follow each other.
    struct Slice {
        var lists: [ChangeList] = []
        /// The entries have all changes from the requested revision through this one.
        var through: UInt64
    }

    private struct Entry {
        var changes: ChangeList
        let through: UInt64

        /// The entry's memory, including its place in the ring and the allocator's header.
        var byteCount: Int { changes.byteCount + 128 }
    }

    private struct State {
        /// The entries before `head` are dropped and empty.
        var entries: [Entry] = []
        var head: Int = 0
        var byteCount: Int = 0
        /// The ring has every change after `start` through `newest`.
        var start: UInt64 = 0
        var newest: UInt64 = 0
        /// The revision through which changes are matched; nil without watchers.
        var matched: UInt64?
        var wake: (@Sendable () -> Void)?
        /// An entry that is larger than the ring's size.
        var outsized: (through: UInt64, byteCount: Int) = (0, 0)

        /// One such entry may exceed the budget until it is matched. Otherwise one large write among small ones would
        /// end all watches of a store without history.
        var sparedBytes: Int { outsized.through > max(start, matched ?? .max) ? outsized.byteCount : 0 }

        mutating func empty(at revision: UInt64) {
            (entries, head, byteCount, outsized) = ([], 0, 0, (0, 0))
            (start, newest) = (revision, revision)
        }

        /// Always keeps the newest entry.
        mutating func trim(to bytesMax: Int, wanting wantedBytes: Int, within memory: MemoryBudget) {
            while byteCount > bytesMax, head < entries.count - 1 {
                let isMatched = entries[head].through <= matched ?? .max
                guard
                    isMatched || byteCount / WatchLimits.ringGrowthMax > wantedBytes
                        || byteCount - sparedBytes > memory.limitBytes(of: .changes)
                else { break }
                byteCount -= entries[head].byteCount
                assert(entries[head].through > start, "the ring's entries are in the order of their revisions")
                start = entries[head].through
                entries[head].changes = ChangeList(after: start, reserving: 0)
                head += 1
            }
            guard head > entries.count / 2 else { return }
            entries.removeFirst(head)
            head = 0
            if entries.capacity > 8 * entries.count + 64 { entries = entries.map { $0 } }
        }
    }

    /// The budget counts whole steps, so that most entries touch no counter.
    private static let stepBytes: Int = 4096

    let memory: MemoryBudget
    /// The keys of past changes, both of the ring and of the stored history.
    let index: ChangeIndex
    private let bytesMax: Int
    /// The size that the ring would have without a budget.
    private let wantedBytes: Int
    private let grant: MemoryGrant
    private let state: Mutex<State> = Mutex(State())

    package init(bytesMax: Int = WatchLimits.ringBytes, memory: MemoryBudget = .unlimited) {
        let quarter = memory.shareBytes(of: .changes) / 4
        (self.bytesMax, wantedBytes, self.memory) = (min(bytesMax, 3 * quarter), bytesMax, memory)
        index = ChangeIndex(bytesMax: min(WatchLimits.indexBytesMax, quarter), memory: memory)
        grant = MemoryGrant(for: .changes, in: memory)
    }

    /// The memory that the changes hold.
    package var byteCount: Int { state.withLock { $0.byteCount } }

    /// The ring has every change after `start` through `newest`.
    var bounds: (start: UInt64, newest: UInt64) { state.withLock { ($0.start, $0.newest) } }

    /// Adds an entry that the store has applied.
    /// - Parameter revision: the store's revision after the entry.
    func append(_ changes: ChangeList, through revision: UInt64) {
        assert(changes.isOrdered(through: revision), "an entry's changes are in order, up to its revision")
        let wake: (@Sendable () -> Void)? = state.withLock { state in
            if changes.after != state.newest { state.empty(at: changes.after) }
            state.newest = revision
            if !changes.isEmpty {
                let entry = Entry(changes: changes, through: revision)
                state.byteCount += entry.byteCount
                state.entries.append(entry)
                if entry.byteCount > bytesMax, entry.byteCount > state.sparedBytes {
                    state.outsized = (revision, entry.byteCount)
                }
                state.trim(to: bytesMax, wanting: wantedBytes, within: memory)
            }
            count(state.byteCount)
            return state.wake.take()
        }
        wake?()
    }

    /// Forgets all changes, because the store was opened or replaced.
    func reset(to revision: UInt64) {
        let wake: (@Sendable () -> Void)? = state.withLock { state in
            state.empty(at: revision)
            count(0)
            return state.wake.take()
        }
        wake?()
    }

    /// Drops what the ring holds beyond its size, unless it is still needed. The next entry would do that too.
    func shrink(unless isNeeded: (_ start: UInt64) -> Bool) {
        let start = state.withLock { $0.byteCount > bytesMax && $0.head < $0.entries.count - 1 ? $0.start : nil }
        guard let start, !isNeeded(start) else { return }
        state.withLock { state in
            state.trim(to: bytesMax, wanting: wantedBytes, within: memory)
            count(state.byteCount)
        }
    }

    private func count(_ bytes: Int) {
        let steps = bytes - bytes % Self.stepBytes
        if steps != grant.bytes { grant.resize(to: steps) }
    }

    /// Only the entries with some ascending revisions, as a slice through `last` or the ring's end.
    /// - Returns: nil if the ring lacks the revision `first`.
    func slice(from first: UInt64, through last: UInt64, with revisions: some Sequence<UInt64>) -> Slice? {
        state.withLock { state in
            guard first > state.start, first <= state.newest else { return nil }
            var slice = Slice(through: min(last, state.newest))
            var covered: UInt64 = 0
            for revision in revisions where revision > covered {
                let place = state.entries[state.head...].partitioningIndex { $0.through >= revision }
                guard place < state.entries.count else { break }
                slice.lists.append(state.entries[place].changes)
                covered = state.entries[place].through
            }
            slice.through = max(slice.through, covered)
            return slice
        }
    }

    /// The entries from the one with a revision on: at least one if there is any, and then up to `bytesMax`.
    /// - Returns: nil if the ring does not reach back so far.
    func slice(from revision: UInt64, through last: UInt64 = .max, bytesMax: Int) -> Slice? {
        state.withLock { state in
            guard revision > state.start else { return nil }
            let low = state.entries[state.head...].partitioningIndex { $0.through >= revision }
            var slice = Slice(through: max(state.newest, revision - 1))
            var bytes = 0
            for entry in state.entries[low...] {
                slice.lists.append(entry.changes)
                bytes += entry.byteCount
                if bytes >= bytesMax || entry.through >= last {
                    slice.through = entry.through
                    break
                }
            }
            return slice
        }
    }

    /// Keeps the changes after a revision for longer, until they are matched. Nil ends that, and the wait for them.
    func hold(after revision: UInt64?) {
        state.withLock { state in
            state.matched = revision
            if revision == nil { state.wake = nil }
        }
    }

    /// Calls `wake` once, on the appending thread, when the ring next changes.
    /// - Returns: false if it is beyond `revision` already; `wake` is not called then.
    func wait(beyond revision: UInt64, wake: @escaping @Sendable () -> Void) -> Bool {
        state.withLock { state in
            guard state.newest <= revision else { return false }
            state.wake = wake
            return true
        }
    }
}
