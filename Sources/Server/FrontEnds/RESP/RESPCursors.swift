// The cursors of SCAN. Clients read a cursor as a number, so it can't hold a key; this table maps numbers to keys. All
// connections of a listener share it, because a pool may send each call of a scan over another connection.
import Base
import Cluster
import Synchronization

/// A bounded table from cursors to the keys at which their scans go on.
final class RESPCursors: Sendable {
    /// Forgets its older half when the newer one is full.
    private struct Generations {
        private var newer: [UInt64: [UInt8]] = [:]
        private var older: [UInt64: [UInt8]] = [:]
        private var newerBytes: Int = 0
        private var olderBytes: Int = 0

        /// A place of a table takes 16 bytes and is at most 3/4 full. A key's array has 48 besides its bytes.
        var memoryBytes: Int {
            newerBytes + olderBytes + (newer.count + older.count) * 48 + (newer.capacity + older.capacity) * 22
        }

        /// Returns how many cursors it has forgotten.
        @discardableResult
        mutating func insert(_ key: [UInt8], for cursor: UInt64) -> Int {
            var forgotten = 0
            if newer.count >= RESPLimits.cursorsMax || newerBytes >= RESPLimits.cursorBytesMax {
                forgotten = older.count
                (older, olderBytes, newer, newerBytes) = (newer, newerBytes, [:], 0)
            }
            newer[cursor] = key
            newerBytes += key.count
            return forgotten
        }

        mutating func remove(_ cursor: UInt64) -> [UInt8]? {
            if let key = newer.removeValue(forKey: cursor) {
                newerBytes -= key.count
                return key
            }
            let key = older.removeValue(forKey: cursor)
            olderBytes -= key?.count ?? 0
            return key
        }
    }

    private struct State {
        var unused: Generations = Generations()
        /// Kept for retries. They are apart so that a fast scan does not push out the cursor of a slow one.
        var used: Generations = Generations()
    }

    private let state: Mutex<State> = Mutex(State())
    private let grant: MemoryGrant

    init(memory: MemoryBudget = .unlimited) { grant = MemoryGrant(for: .connections, in: memory) }

    private func update<Value: Sendable>(_ change: (inout State) -> Value) -> Value {
        state.withLock { state in
            defer { grant.resize(to: state.unused.memoryBytes + state.used.memoryBytes) }
            return change(&state)
        }
    }

    /// A new cursor. It is random, so that another node or a restarted one does not take it for one of its own, and
    /// below 2^53, so that JavaScript's numbers hold it.
    func cursor(at key: [UInt8]) -> UInt64 {
        let cursor = UInt64.random(in: (1 << 32)..<(1 << 53))
        Eviction.cursor.count(update { $0.unused.insert(key, for: cursor) })
        return cursor
    }

    /// Nil if the cursor is unknown or forgotten.
    func position(of cursor: UInt64) -> [UInt8]? {
        update { state in
            guard let key = state.unused.remove(cursor) ?? state.used.remove(cursor) else { return nil }
            state.used.insert(key, for: cursor)
            return key
        }
    }
}
