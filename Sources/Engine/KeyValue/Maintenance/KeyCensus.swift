// Counts the keys of each database for monitors, which ask often and must get an answer without a leader. A count walks
// this node's store, so a large store rests between two counts, and the last one stands meanwhile.
import Base
import Cluster
import Storage
import Synchronization

/// The newest count of one node's keys.
package final class KeyCensus: Sendable {
    /// The keys of one database. Those past their deadline count until they are deleted.
    package struct Count: Hashable, Sendable {
        package private(set) var keys: Int = 0
        /// The keys that have a deadline.
        package private(set) var expiring: Int = 0
        private var millisecondsLeft: Double = 0

        /// The mean time to live of the keys with a deadline.
        package var meanMilliseconds: Int64 { Int64(min(millisecondsLeft / Double(max(expiring, 1)), 0x1p62)) }

        fileprivate mutating func add(keys count: Int) { keys += count }

        fileprivate mutating func add(deadline: Int64?, now: Int64) {
            guard let deadline else { return }
            expiring += 1
            millisecondsLeft += max(0, Double(deadline) - Double(now))
        }
    }

    /// A store of up to this many rows is counted on every request. A larger one pauses between counts, and INFO shows
    /// the last count meanwhile. Each KiB counts as one more row.
    static let rowsWithoutRest: Int = 10_000
    /// The rest after a larger count. Reading a row takes about a hundredth of it.
    static let restNanosecondsPerRow: UInt64 = 20_000

    private struct State {
        var latest: [Count]?
        var isCounting: Bool = false
        /// 0 while the store is small.
        var restUntil: UInt64 = 0
        /// The callers that asked during a count, which may miss their writes. Each connection has at most one here.
        var waiting: [@Sendable () -> Void] = []
    }

    private let store: any StorageEngine
    private let executor: any BlockingExecutor
    private let wallClock: @Sendable () -> Int64
    private let state: Mutex<State> = Mutex(State())

    init(of store: any StorageEngine, on executor: any BlockingExecutor, wallClock: @escaping @Sendable () -> Int64) {
        (self.store, self.executor, self.wallClock) = (store, executor, wallClock)
    }

    /// The newest counts, indexed by database number; nil until a count has ended.
    package var latest: [Count]? { state.withLock { $0.latest } }

    /// Counts again unless the store rests. For a store that is known to be large, it completes at once.
    package func refresh(completion: @escaping @Sendable () -> Void) {
        let (waits, begins) = state.withLock { state -> (Bool, Bool) in
            let waits = state.restUntil == 0 && state.waiting.count < Self.rowsWithoutRest
            if waits { state.waiting.append(completion) }
            guard !state.isCounting, state.restUntil <= MonotonicClock.now() else { return (waits, false) }
            state.isCounting = true
            return (waits, true)
        }
        if !waits { completion() }
        if begins { begin() }
    }

    private func begin() {
        let served = state.withLock { exchange(&$0.waiting, with: []) }
        if !executor.offer({ [self] in end(try? count(), served) }) { end(nil, served) }
    }

    private func end(_ found: (counts: [Count], rows: Int)?, _ served: [@Sendable () -> Void]) {
        let (late, goesOn) = state.withLock { state -> ([@Sendable () -> Void], Bool) in
            if let (counts, rows) = found {
                state.latest = counts
                let rest = UInt64(rows) * Self.restNanosecondsPerRow
                state.restUntil = rows > Self.rowsWithoutRest ? MonotonicClock.now() + rest : 0
            }
            state.isCounting = found != nil && state.restUntil == 0 && !state.waiting.isEmpty
            return (state.isCounting ? [] : exchange(&state.waiting, with: []), state.isCounting)
        }
        for completion in served + late { completion() }
        if goesOn { begin() }
    }

    private func count() throws(KeyspaceError) -> (counts: [Count], rows: Int) {
        let (view, now) = (StoreRows(store), wallClock())
        // Without a marker no value has a header.
        let keys = try StoredKeyspace(rows: view) ?? StoredKeyspace(rows: view, state: .init(marker: 0, base: 0))
        var (counts, rows): ([Count], Int) = ([], 0)
        for database in KeyDatabase.all {
            var count = Count()
            let visit: StoredKeyspace<StoreRows>.Visitor = { (_, stored) throws(KeyspaceError) in
                count.add(keys: 1)
                count.add(deadline: keys.state.header(of: stored).header.deadline, now: now)
                rows += 1 + stored.count / 1024
                return true
            }
            let (from, to) = database.rows(from: [], to: nil)
            if database != .zero {
                try view.forEachRow(from: from, to: to, visit)
            } else if let known = view.userKeyCount {
                count.add(keys: known)
                rows += try Self.addDeadlines(of: keys, to: &count, now: now)
            } else {
                _ = try keys.walkNewest(from: from, to: to, visit)
            }
            counts.append(count)
        }
        return (counts, rows)
    }

    /// For the hash log, whose walks hold all keys in memory. Returns the rows that it has read.
    private static func addDeadlines(
        of keys: StoredKeyspace<StoreRows>, to count: inout Count, now: Int64
    ) throws(KeyspaceError) -> Int {
        var (seen, rows): (Set<UInt64>, Int) = ([], 0)
        try keys.rows.forEachRow(from: KeyspaceRows.dueRows.from, to: KeyspaceRows.dueRows.to) {
            (row, _) throws(KeyspaceError) in
            rows += 1
            guard let due = KeyspaceRows.parseDue(row), KeyDatabase(ofRow: due.key) == .zero,
                seen.insert(due.position.hash).inserted, let record = try keys.record(of: due.key)
            else { return true }
            count.add(deadline: record.deadline, now: now)
            rows += 1 + record.value.count / 1024
            return true
        }
        return rows
    }
}
