// The newest changes of the store, in memory. Every replica keeps them, also without watchers, so that a client can
// resume on another member. The ring must never have a hole: what it can't continue, it forgets.
import Base
import Synchronization

/// Bounds of the watches of one node.
package enum WatchLimits {
    /// The open watches; one more is refused.
    package static let watchesMax: Int = 65_536
    /// The bytes of the keys that name the ranges of all open watches.
    package static let rangeBytesMax: Int = 16 * 1024 * 1024
    /// The changes that stay in memory.
    package static let ringBytes: Int = 32 * 1024 * 1024
    /// The ring grows by this factor before it drops changes that were not yet matched with the watches.
    static let ringGrowthMax: Int = 4
    /// The size after which a batch ends with the revision that it is in.
    package static let batchBytes: Int = 256 * 1024
    /// The watches that read history from the store at the same time.
    static let replaysMax: Int = 1
}

/// The changes of the newest entries. One thread appends, and any thread reads.
package final class ChangeRing: Sendable {
    /// Whole entries that follow each other.
    struct Slice {
        var lists: [ChangeList] = []
        /// They have all changes from the requested revision through this one.
        var through: UInt64
    }

    private struct Entry {
        var changes: ChangeList
        let through: UInt64

        /// With the entry's place in the ring, and the allocator's header.
        var byteCount: Int { changes.byteCount + 128 }
    }

    private struct State {
        /// Those before `head` are dropped and empty.
        var entries: [Entry] = []
        var head: Int = 0
        var byteCount: Int = 0
        /// The ring has every change after `start` through `newest`.
        var start: UInt64 = 0
        var newest: UInt64 = 0
        /// The revision through which changes are matched; nil without watchers.
        var matched: UInt64?
        var wake: (@Sendable () -> Void)?

        mutating func empty(at revision: UInt64) {
            (entries, head, byteCount) = ([], 0, 0)
            (start, newest) = (revision, revision)
        }

        /// Always keeps the newest entry.
        mutating func trim(to bytesMax: Int) {
            while byteCount > bytesMax, head < entries.count - 1 {
                let isMatched = entries[head].through <= matched ?? .max
                guard isMatched || byteCount / WatchLimits.ringGrowthMax > bytesMax else { break }
                byteCount -= entries[head].byteCount
                assert(entries[head].through > start, "the ring's entries are in the order of their revisions")
                start = entries[head].through
                entries[head].changes = ChangeList(after: start, reserving: 0)
                head += 1
            }
            guard head > entries.count / 2 else { return }
            entries.removeFirst(head)
            head = 0
        }
    }

    private let bytesMax: Int
    private let state: Mutex<State> = Mutex(State())

    package init(bytesMax: Int = WatchLimits.ringBytes) { self.bytesMax = bytesMax }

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
                state.trim(to: bytesMax)
            }
            return state.wake.take()
        }
        wake?()
    }

    /// Forgets all changes, because the store was opened or replaced.
    func reset(to revision: UInt64) {
        let wake: (@Sendable () -> Void)? = state.withLock { state in
            state.empty(at: revision)
            return state.wake.take()
        }
        wake?()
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
