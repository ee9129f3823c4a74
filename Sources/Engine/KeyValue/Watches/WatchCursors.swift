// Where each watcher is. A watcher has no queue: it is the next revision that it has not seen, and the last one that
// may concern it. Each change is matched once against all ranges. A watcher that waits gets its events straight away;
// any other only notes their revisions, and reads them from the ring or from history when it asks. So a watcher whose
// keys do not change moves with the ring, at no cost. It must get each change once and in order, or an end.
// Watchers that are behind share their reading through the ``ChangeIndex``.
import Cluster

/// The watchers of one node. It has no lock, no clock and no thread.
struct WatchCursors: Sendable {
    typealias Completion = @Sendable (Result<WatchBatch, WatchEnd>) -> Void

    private struct Cursor {
        let query: WatchQuery
        /// No earlier revision is reported any more. It is not kept up while the watcher is not behind.
        var next: UInt64
        /// The last matched revision that may concern the watcher.
        var lastMatch: UInt64
        var pull: Completion?
        /// The revision that a requested progress notice must reach.
        var progress: UInt64?
        /// The watcher is in `behind` or `toReplay`, or its replay is under way.
        var isCatchingUp: Bool = false
        var end: WatchEnd?

        var isBehind: Bool { next <= lastMatch }
        /// The query for the events that the watcher has not received yet.
        var remainder: WatchQuery {
            var rest = query
            rest.from = next
            return rest
        }
    }

    /// The events that a watcher which is behind reads from the ring. Watchers with the same gap share one batch.
    private struct Gap: Hashable {
        let query: WatchQuery
        let last: UInt64
    }

    /// The bytes of the ring that one pass of the hub matches, and that it reads for one watcher and for all that are
    /// behind.
    private static let sliceBytes: Int = 256 * 1024
    private static let catchUpBytesMax: Int = 8 * 1024 * 1024
    /// A search in one chunk of the index costs as much as reading this many bytes.
    private static let searchBytes: Int = 256
    /// A read of the ring that passes fewer changes of other keys is not worth an index.
    private static let passedChangesMin: Int = 256
    private static let unsortedRoundCount: Int = 16

    private let ring: ChangeRing
    private var cursors: [UInt64: Cursor] = [:]
    private var index: WatchIndex = WatchIndex()
    /// The changes through this revision are matched.
    private(set) var matched: UInt64 = 0
    /// Watchers that have asked and are behind: those of this round, those of the next, and those that need history.
    private var round: ArraySlice<UInt64> = []
    private var behind: [UInt64] = []
    private var toReplay: ReplayQueue = ReplayQueue()
    /// The newest revision of a read of the ring that has mostly passed changes of other keys.
    private var passedThrough: UInt64 = 0
    /// The bytes of the ring that were read for watchers that are behind.
    private(set) var catchUpBytes: Int = 0
    private var replayCount: Int = 0
    private var awaitingProgress: Set<UInt64> = []
    private var replies: [(Completion, Result<WatchBatch, WatchEnd>)] = []

    init(ring: ChangeRing) { self.ring = ring }

    var isEmpty: Bool { cursors.isEmpty }
    /// Whether ``catchUp()`` has work.
    var hasBacklog: Bool { !behind.isEmpty || !round.isEmpty }

    /// Removes the answers that are ready. The caller gives them to the watchers.
    mutating func drainReplies() -> [(Completion, Result<WatchBatch, WatchEnd>)] { exchange(&replies, with: []) }

    // MARK: What watchers ask

    mutating func add(_ watcher: UInt64, _ query: WatchQuery, from first: UInt64) {
        assert(cursors[watcher] == nil, "a watcher has one cursor")
        if cursors.isEmpty { advance(to: ring.bounds.newest) }
        cursors[watcher] = Cursor(query: query, next: first, lastMatch: matched)
        index.add(watcher, of: query.range)
    }

    mutating func remove(_ watcher: UInt64) {
        end(watcher, .closed)
        cursors[watcher] = nil
        guard cursors.isEmpty else { return }
        ring.hold(after: nil)
        // The tables give their capacity back.
        (cursors, index) = ([:], WatchIndex())
    }

    mutating func pull(_ watcher: UInt64, _ completion: @escaping Completion) {
        guard let cursor = cursors[watcher] else { return replies.append((completion, .failure(.closed))) }
        if let end = cursor.end { return replies.append((completion, .failure(end))) }
        guard cursor.pull == nil else {
            let why = "an earlier request for events of this watch is still waiting; wait for its answer"
            return replies.append((completion, .failure(.refused(.invalid(why)))))
        }
        cursors[watcher]?.pull = completion
        settle(watcher)
    }

    /// `lastMatch` stays: it covers every matched event that was given out, and the others will be announced.
    mutating func rewind(_ watcher: UInt64, to revision: UInt64) {
        guard let cursor = cursors[watcher], cursor.pull == nil else { return }
        cursors[watcher]?.next = min(cursor.next, revision)
    }

    mutating func requestProgress(_ watcher: UInt64) {
        let newest = ring.bounds.newest
        cursors[watcher]?.progress = newest
        settle(watcher)
    }

    mutating func endAll(_ reason: WatchEnd) {
        for watcher in cursors.keys.sorted() { end(watcher, reason) }
    }

    // MARK: New changes

    /// Matches the next slice of the ring.
    /// - Returns: whether there were changes, and none of them concerned a watcher.
    mutating func match() -> Bool {
        guard !cursors.isEmpty else { return false }
        var wasInVain = false
        if let slice = ring.slice(from: matched + 1, bytesMax: Self.sliceBytes) {
            let matches = index.matches(in: slice, after: matched)
            wasInVain = matches.isEmpty && slice.through > matched
            advance(to: slice.through)
            var decoded: [WatchIndex.Place: KeyEvent] = [:]
            let first = replies.count
            for match in matches { announce(match, in: slice, &decoded) }
            if let grant = ring.memory.grant(for: decoded.values) { attach(grant, toRepliesFrom: first) }
        } else {
            skip(to: max(matched, ring.bounds.start))
        }
        for watcher in exchange(&awaitingProgress, with: []).sorted() { settle(watcher) }
        return wasInVain
    }

    private mutating func attach(_ grant: MemoryGrant, toRepliesFrom first: Int) {
        for place in first..<replies.count {
            guard case .success(var batch) = replies[place].1 else { continue }
            batch.grant = grant
            replies[place].1 = .success(batch)
        }
    }

    private mutating func advance(to revision: UInt64) {
        assert(cursors.isEmpty || revision >= matched, "matching never goes back while anybody watches")
        matched = revision
        ring.hold(after: revision)
    }

    private mutating func announce(
        _ match: WatchIndex.Match, in slice: ChangeRing.Slice, _ decoded: inout [WatchIndex.Place: KeyEvent]
    ) {
        // All watchers of the group share the forms of its events.
        var split: [Bool: [KeyEvent]] = [:]
        var (whole, short): ([KeyEvent]?, [KeyEvent]?) = (nil, nil)
        for watcher in match.watchers {
            guard let cursor = cursors[watcher] else { continue }
            let first = match.revisions.lowerBound
            assert(first > cursor.lastMatch, "a change is matched once")
            cursors[watcher]?.lastMatch = match.revisions.upperBound
            if cursor.isBehind { continue }
            cursors[watcher]?.next = max(cursor.next, first)
            guard cursor.pull != nil, cursor.next <= first, let places = match.places else {
                settle(watcher)
                continue
            }
            let events =
                whole
                ?? places.map { place in
                    let event = decoded[place] ?? slice.lists[place.list].event(at: place.offset)
                    decoded[place] = event
                    return event
                }
            whole = events
            if !cursor.query.returnsPrevious, short == nil { short = events.withoutPrevious }
            var shown = cursor.query.returnsPrevious ? events : short ?? []
            if events.gainsDeletion(for: cursor.query) {
                shown = split[cursor.query.returnsPrevious] ?? events.shown(to: cursor.query)
                split[cursor.query.returnsPrevious] = shown
            }
            deliver(fromRing: WatchBatch(events: shown, revision: matched), to: watcher, cursor.query)
        }
    }

    /// Passes revisions that the ring does not have. Any of them may concern any watcher.
    private mutating func skip(to revision: UInt64) {
        let first = matched + 1
        advance(to: revision)
        for watcher in cursors.keys.sorted() {
            guard var cursor = cursors[watcher] else { continue }
            if !cursor.isBehind { cursor.next = max(cursor.next, first) }
            cursor.lastMatch = revision
            cursors[watcher] = cursor
            settle(watcher)
        }
    }

    // MARK: Watchers that are behind

    /// Reads the ring for watchers that have asked and are behind, in turns.
    mutating func catchUp() {
        var bytes = 0
        defer { catchUpBytes &+= bytes }
        var read: [Gap: WatchBatch] = [:]
        if round.isEmpty { beginRound() }
        while bytes < Self.catchUpBytesMax, let watcher = round.popFirst() {
            guard var cursor = cursors[watcher], cursor.end == nil else { continue }
            let first = cursor.next
            let chunk = passChunksWithoutChanges(&cursor, counting: &bytes)
            cursors[watcher]?.next = cursor.next
            // If this watcher read on, its new chunks would evict chunks from the index that the rest of the round
            // needs.
            if cursor.next > first, chunk == nil, cursor.isBehind, cursor.next > ring.bounds.start, !round.isEmpty {
                behind.append(watcher)
                continue
            }
            let gap = Gap(query: cursor.remainder, last: cursor.lastMatch)
            guard let batch = read[gap] ?? readRing(for: cursor, in: chunk, counting: &bytes) else {
                toReplay.add(watcher, gap.query, isIndexed: chunk != nil)
                continue
            }
            if !round.isEmpty { read[gap] = batch }
            cursors[watcher]?.isCatchingUp = false
            deliver(fromRing: batch, to: watcher, cursor.query)
        }
        ring.shrink { start in cursors.values.contains { $0.end == nil && $0.isBehind && $0.next > start } }
    }

    /// In a long round, watchers at near revisions follow each other, so that the index still has their chunk.
    private mutating func beginRound() {
        round = exchange(&behind, with: [])[...]
        guard round.count > Self.unsortedRoundCount else { return }
        round =
            round.map { (watcher: $0, next: cursors[$0]?.next ?? 0) }.sorted { $0.next < $1.next }.map(\.watcher)[...]
    }

    /// Returns the chunk with the watcher's next change, if the index has it.
    private func passChunksWithoutChanges(_ cursor: inout Cursor, counting bytes: inout Int) -> ChangeChunk? {
        while cursor.isBehind, let chunk = ring.index.chunk(with: cursor.next) {
            bytes += Self.searchBytes
            if chunk.hasChange(in: cursor.query.range, from: cursor.next) { return chunk }
            cursor.next = min(chunk.revisions.upperBound, cursor.lastMatch) + 1
        }
        return nil
    }

    /// Nil if the ring does not reach back to the watcher.
    private mutating func readRing(for cursor: Cursor, in chunk: ChangeChunk?, counting bytes: inout Int) -> WatchBatch?
    {
        guard cursor.isBehind else { return WatchBatch(events: [], revision: cursor.next - 1) }
        guard cursor.next > ring.bounds.start else { return nil }
        let (range, first) = (cursor.query.range, cursor.next)
        let chosen = chunk.flatMap { chunk in
            let revisions = chunk.places(in: range, from: first).map(chunk.revision)
            return ring.slice(from: first, through: chunk.revisions.upperBound, with: revisions)
        }
        let gapEnd = ring.index.endOfGap(at: first)
        guard
            let slice = chosen
                ?? ring.slice(from: first, through: min(cursor.lastMatch, gapEnd), bytesMax: Self.sliceBytes)
        else { return nil }
        bytes += slice.lists.reduce(0) { $0 + $1.byteCount }
        var (batch, passed) = slice.batch(of: range, from: first, bytesMax: ring.memory.watchBatchBytes)
        // Sorting costs more than reading, so only the second reader of a revision sorts.
        if chunk == nil, passed > 4 * batch.events.count, passed >= Self.passedChangesMin || gapEnd <= slice.through {
            if first <= passedThrough { slice.add(first...min(slice.through, gapEnd), to: ring.index) }
            passedThrough = max(passedThrough, batch.revision)
        }
        batch.events = batch.events.shown(to: cursor.query)
        batch.grant = ring.memory.grant(for: batch.events)
        return batch
    }

    /// The next read of history that may begin. It ends with ``finishReplay(of:_:)``.
    mutating func beginReplay() -> ReplayQueue.Replay? {
        guard replayCount < WatchLimits.replaysMax,
            let replay = toReplay.removeNext(isOpen: { [cursors] in cursors[$0].map { $0.end == nil } ?? false })
        else { return nil }
        replayCount += 1
        return replay
    }

    mutating func finishReplay(of watchers: [UInt64], _ result: Result<WatchBatch, WatchEnd>) {
        assert(replayCount > 0, "each replay ends once")
        replayCount -= 1
        behind += toReplay.removeWatchers(servedBy: ring.index)
        for watcher in watchers {
            cursors[watcher]?.isCatchingUp = false
            switch result {
            case .success(let batch): deliver(batch, to: watcher)
            case .failure(let reason): end(watcher, reason)
            }
        }
    }

    // MARK: Answers

    /// Answers or schedules the request of a watcher, if it has one and anything is due.
    private mutating func settle(_ watcher: UInt64) {
        guard let cursor = cursors[watcher], let pull = cursor.pull, !cursor.isCatchingUp else {
            return
        }
        if cursor.isBehind {
            cursors[watcher]?.isCatchingUp = true
            return behind.append(watcher)
        }
        guard let progress = cursor.progress else { return }
        // Never before the watch's start, because clients resume from a notice (etcd #20221).
        let seen = max(matched, cursor.next - 1)
        guard progress <= seen else {
            awaitingProgress.insert(watcher)
            return
        }
        cursors[watcher]?.pull = nil
        cursors[watcher]?.progress = nil
        replies.append((pull, .success(WatchBatch(events: [], revision: seen))))
    }

    private mutating func deliver(fromRing batch: WatchBatch, to watcher: UInt64, _ query: WatchQuery) {
        if query.returnsPrevious, batch.events.contains(where: \.isWithoutHistory) {
            return end(watcher, .refused(.historyIsOff))
        }
        assert(batch.events.last?.record.modRevision ?? 0 <= batch.revision, "a batch's revision covers its events")
        deliver(batch, to: watcher)
    }

    /// Moves a watcher past a batch that begins at its next revision.
    private mutating func deliver(_ batch: WatchBatch, to watcher: UInt64) {
        guard var cursor = cursors[watcher], let pull = cursor.pull else { return }
        var batch = batch
        if KeyspaceMutant.isOn(.droppedEvent) { batch.events.removeAll { $0.record.modRevision.isMultiple(of: 16) } }
        if batch.revision >= cursor.lastMatch { batch.revision = max(batch.revision, matched) }
        assert(batch.events.allSatisfy { $0.record.modRevision >= cursor.next }, "a watcher gets each event once")
        assert(batch.revision + 1 >= cursor.next, "a watcher goes back only when it asks to")
        cursor.next = batch.revision + 1
        if !batch.events.isEmpty {
            cursor.pull = nil
            replies.append((pull, .success(batch)))
        }
        cursors[watcher] = cursor
        if batch.events.isEmpty { settle(watcher) }
    }

    private mutating func end(_ watcher: UInt64, _ reason: WatchEnd) {
        guard var cursor = cursors[watcher], cursor.end == nil else { return }
        index.remove(watcher, of: cursor.query.range)
        cursor.end = reason
        if let pull = cursor.pull.take() { replies.append((pull, .failure(reason))) }
        cursors[watcher] = cursor
    }
}

extension ChangeRing.Slice {
    /// Adds the first of some revisions to the index, unless they are too large for it.
    fileprivate func add(_ revisions: ClosedRange<UInt64>, to index: ChangeIndex) {
        var builder = ChangeChunk.Builder()
        var last = revisions.upperBound
        for list in lists {
            list.forEach { change in
                guard change.revision >= revisions.lowerBound else { return true }
                if builder.isFull(before: change.revision) { last = min(last, change.revision - 1) }
                guard change.revision <= last, builder.byteCount <= index.bytesMax else { return false }
                builder.add(change.kind, key: change.key, revision: change.revision)
                return true
            }
        }
        if builder.byteCount <= index.bytesMax { index.insert(builder.finish(revisions.lowerBound...last)) }
    }

    /// The events of a range from a revision on, in whole revisions, and the number of other changes among them.
    fileprivate func batch(of range: KeyRange, from first: UInt64, bytesMax: Int) -> (WatchBatch, passed: Int) {
        var batch = WatchBatch(events: [], revision: through)
        var (bytes, passed, last): (Int, Int, UInt64) = (0, 0, 0)
        for list in lists {
            let isWhole: Bool = list.forEach { change in
                guard change.revision >= first else { return true }
                guard range.contains(bytes: change.key) else {
                    passed += 1
                    return true
                }
                guard bytes < bytesMax || change.revision == last else {
                    batch.revision = change.revision - 1
                    return false
                }
                batch.events.append(list.event(at: change.offset))
                bytes += change.byteCount + MemoryLayout<KeyEvent>.stride
                last = change.revision
                return true
            }
            guard isWhole else { break }
        }
        return (batch, passed)
    }
}

extension KeyEvent {
    /// Whether history was off when the change was made, so that its previous record is unknown.
    fileprivate var isWithoutHistory: Bool { kind == .put ? record.createRevision == 0 : previous == nil }
}
