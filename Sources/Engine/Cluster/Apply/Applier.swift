// Tracks how far a group has applied its committed entries, and caches entries read back from disk. Each entry is
// applied once, in log order.
import Raft
import SegmentedLog

struct Applier {
    /// The newest entry that the state machine has.
    private(set) var applied: LogIndex
    /// The newest entry that is committed, as far as this node knows.
    private(set) var committed: LogIndex
    /// Everything that is known to be committed is applied.
    var isCurrent: Bool { applied == committed }
    /// Entries read back from disk, after a restart or on a follower that is far behind.
    private var fetched = FrameBatch()
    private(set) var isFetching = false
    /// A worker has the state machine; see ``ApplyTask``.
    private(set) var isWorking = false

    init(applied: LogIndex, committed: LogIndex) {
        self.applied = applied
        self.committed = committed
    }

    mutating func commit(through index: LogIndex) { committed = max(committed, index) }

    /// Records that an entry was applied, or skipped because the machine needs only the last one.
    mutating func advance(to index: LogIndex) { applied = index }

    mutating func beginWorking() { isWorking = true }
    mutating func endWorking() { isWorking = false }

    /// Drops the entries read from the old log when a snapshot replaces the state.
    mutating func discardFetched() { fetched = FrameBatch() }

    /// A committed entry that was read back.
    func fetchedEntry(at index: LogIndex) -> CommittedEntry? {
        guard !fetched.isEmpty, index >= fetched.firstIndex, index <= fetched.lastIndex else { return nil }
        let position = Int(index - fetched.firstIndex)
        return CommittedEntry(header: fetched.headers[position], payload: fetched.payload(position))
    }

    mutating func beginFetching() {
        isFetching = true
        fetched = FrameBatch()
    }

    mutating func endFetching(_ frames: FrameBatch) {
        isFetching = false
        fetched = frames
    }
}
