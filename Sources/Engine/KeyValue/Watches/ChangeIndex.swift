// Watches that are behind share their reading of the past. The first reader of some revisions sorts their keys. Each
// later watch then finds its own changes with a binary search, or learns that it has none. The changes of a revision
// never change, so the index is never out of date, and it serves both the ring and the stored history.
import Base
import Cluster
import Synchronization

/// All changes of some consecutive revisions, without their records.
struct ChangeChunk: Sendable {
    private struct Entry {
        let revision: UInt64
        let keyEnd: UInt32
        let kind: KeyEvent.Kind
    }

    /// Collects changes in the order of their revisions.
    struct Builder {
        fileprivate var chunk: ChangeChunk = ChangeChunk()

        var count: Int { chunk.entries.count }
        /// About the ``ChangeChunk/byteCount`` of the result.
        var byteCount: Int { chunk.keys.count + count * (MemoryLayout<Entry>.stride + 4) }

        /// Whether the chunk should end before a change. It never ends inside a revision.
        func isFull(before revision: UInt64, countMax: Int = ChangeChunk.changesMax) -> Bool {
            guard let last = chunk.entries.last, last.revision != revision else { return false }
            return count >= countMax || chunk.keys.count >= WatchLimits.batchBytes
        }

        mutating func add(_ kind: KeyEvent.Kind, key: some Sequence<UInt8>, revision: UInt64) {
            chunk.keys.append(contentsOf: key)
            chunk.entries.append(Entry(revision: revision, keyEnd: UInt32(chunk.keys.count), kind: kind))
        }

        func finish(_ revisions: ClosedRange<UInt64>) -> ChangeChunk {
            var sorted = ChangeChunk()
            // The copies have no spare capacity.
            sorted.keys = chunk.keys.withUnsafeBufferPointer(Array.init)
            sorted.entries = chunk.entries.withUnsafeBufferPointer(Array.init)
            sorted.revisions = revisions
            // The keys are only compared.
            sorted.byKey = chunk.keys.withUnsafeBytes { keys in
                (0..<UInt32(count)).sorted {
                    keys[chunk.keyRange(at: $0)].lexicographicallyPrecedes(keys[chunk.keyRange(at: $1)])
                }
            }
            return sorted
        }
    }

    /// A chunk ends with the revision that brings it to this many changes.
    static let changesMax: Int = 4096

    private(set) var revisions: ClosedRange<UInt64> = 0...0
    private var keys: [UInt8] = []
    private var entries: [Entry] = []
    /// The places in `entries`, in the order of their keys.
    private var byKey: [UInt32] = []

    /// The memory that the chunk holds.
    var byteCount: Int { keys.capacity + entries.capacity * MemoryLayout<Entry>.stride + byKey.capacity * 4 + 192 }

    /// Whether a key of the range changes in the revision `first` or later.
    func hasChange(in range: KeyRange, from first: UInt64) -> Bool {
        places(in: range).contains { revision(at: $0) >= first }
    }

    /// The places of the range's changes from the revision `first` on, in the order in which they were made.
    func places(in range: KeyRange, from first: UInt64) -> [UInt32] {
        places(in: range).filter { revision(at: $0) >= first }.sorted()
    }

    func revision(at place: UInt32) -> UInt64 { entries[Int(place)].revision }

    func change(at place: UInt32) -> ChangesRow.Change {
        let key = Array(keys[keyRange(at: place)])
        return ChangesRow.Change(revision: revision(at: place), kind: entries[Int(place)].kind, key: key)
    }

    private func places(in range: KeyRange) -> ArraySlice<UInt32> {
        let from =
            switch range {
            case .key(let key), .span(let key, _): key
            }
        // The keys are only compared.
        return keys.withUnsafeBytes { keys in
            let rest = byKey[byKey.partitioningIndex { !keys[keyRange(at: $0)].lexicographicallyPrecedes(from) }...]
            return rest[..<rest.partitioningIndex { !range.contains(bytes: .init(rebasing: keys[keyRange(at: $0)])) }]
        }
    }

    private func keyRange(at place: UInt32) -> Range<Int> {
        (place == 0 ? 0 : Int(entries[Int(place) - 1].keyEnd))..<Int(entries[Int(place)].keyEnd)
    }
}

/// A cache of the chunks that watches have read. Any thread may use it.
final class ChangeIndex: Sendable {
    private struct State {
        /// Ascending, and without overlaps.
        var chunks: [ChangeChunk] = []
        var byteCount: Int = 0

        /// The place of the chunk with a revision, or else of the next one.
        func place(of revision: UInt64) -> Int { chunks.partitioningIndex { $0.revisions.upperBound >= revision } }
    }

    let bytesMax: Int
    private let grant: MemoryGrant
    private let state: Mutex<State> = Mutex(State())

    init(bytesMax: Int, memory: MemoryBudget) {
        self.bytesMax = bytesMax
        grant = MemoryGrant(for: .changes, in: memory)
    }

    func chunk(with revision: UInt64) -> ChangeChunk? {
        state.withLock { state in
            let place = state.place(of: revision)
            return place < state.chunks.count && state.chunks[place].revisions.contains(revision)
                ? state.chunks[place] : nil
        }
    }

    /// The last revision of a new chunk that begins at `revision`, so that it overlaps no other.
    func endOfGap(at revision: UInt64) -> UInt64 {
        state.withLock { state in
            let place = state.place(of: revision)
            return place < state.chunks.count ? max(revision + 1, state.chunks[place].revisions.lowerBound) - 1 : .max
        }
    }

    /// Keeps a chunk, unless it overlaps another or is too large. Watches move forward, so the oldest chunks make way.
    func insert(_ chunk: ChangeChunk) {
        guard chunk.byteCount <= bytesMax else { return }
        state.withLock { state in
            let place = state.place(of: chunk.revisions.lowerBound)
            guard place == state.chunks.count || !state.chunks[place].revisions.overlaps(chunk.revisions) else {
                return
            }
            state.byteCount += chunk.byteCount
            var dropped = 0
            while state.byteCount > bytesMax {
                state.byteCount -= state.chunks[dropped].byteCount
                dropped += 1
            }
            state.chunks.removeFirst(dropped)
            state.chunks.insert(chunk, at: max(0, place - dropped))
            grant.resize(to: state.byteCount)
        }
    }
}
