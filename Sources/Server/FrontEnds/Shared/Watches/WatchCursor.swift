// The position of one watch, and the line in which it waits for capacity. A watch never queues events. If it can't send
// a batch, it gives the batch back to the engine, and fetches it again when it is recalled from the line.
package import KeyValue
import NIOCore

/// Which events a watch is sent, and in which form. Watches with the same selection can share encoded events.
package struct WatchSelection: Hashable {
    package var range: KeyRange = .all
    package var returnsPrevious: Bool = false
    package var omitsPuts: Bool = false
    package var omitsDeletes: Bool = false
    package var allowsFragments: Bool = false

    package init() {}

    package func includes(_ event: KeyEvent) -> Bool { event.kind == .put ? !omitsPuts : !omitsDeletes }
}

/// One watch of a ``WatchFeed``.
package final class WatchCursor {
    /// When the client gets a progress notice: never, after a period without events, or after every period.
    package enum Notices { case never, whenIdle, always }

    enum State {
        /// It may ask for a batch when its stream has capacity.
        case ready
        case fetching
        /// It has given a batch back, and waits in a ``WatchLine``.
        case inLine
        /// It has left the line, and fetches that batch again.
        case recalled
        case closed
    }

    private enum Period { case idle, active, noticeDue }

    package let id: Int64
    package let selection: WatchSelection
    /// All events through this revision are on their way to the client.
    package private(set) var served: UInt64
    /// The revision before the first one that the watch reports. It may lie in the future.
    let beforeStart: UInt64
    let notices: Notices
    private(set) var state: State = .ready
    private var period: Period = .idle
    private let source: KeyWatch
    private let feed: WatchFeed

    init(_ source: KeyWatch, id: Int64, selection: WatchSelection, notices: Notices, in feed: WatchFeed) {
        (self.source, self.id, self.selection, self.notices, self.feed) = (source, id, selection, notices, feed)
        beforeStart = source.start.map { max($0, 1) - 1 } ?? source.revision
        served = beforeStart
    }

    /// Asks the engine for a batch. The feed receives it in a later task of the event loop.
    func fetch() {
        assert(state == .ready || state == .inLine, "a watch asks for one batch at a time")
        state = state == .inLine ? .recalled : .fetching
        source.next { [self] next in
            guard state != .closed else { return }
            let isRecalled = state == .recalled
            enter(.ready)
            feed.receive(next, for: self, isRecalled: isRecalled)
        }
    }

    /// Returns a batch's events through a revision, and gives the later ones back to the engine.
    func keep(_ batch: WatchBatch, through last: UInt64) -> WatchBatch {
        assert(batch.events[0].record.modRevision > served, "no event is sent twice")
        guard last < batch.revision else { return batch }
        let kept = batch.events.prefix { $0.record.modRevision <= last }
        if kept.count < batch.events.count { source.rewind(to: batch.events[kept.count].record.modRevision) }
        return WatchBatch(events: Array(kept), revision: last)
    }

    fileprivate func giveBack(_ batch: WatchBatch) {
        assert(state == .ready, "a batch is given back before the next one is fetched")
        source.rewind(to: batch.events[0].record.modRevision)
        state = .inLine
    }

    func serve(through revision: UInt64) { served = max(served, revision) }

    func close() {
        enter(.closed)
        source.close()
    }

    private func enter(_ next: State) {
        if exchange(&state, with: next) == .recalled { feed.line.endRecall() }
    }

    // MARK: Progress notices

    var isNoticeDue: Bool { period == .noticeDue }

    func requestProgress() { source.requestProgress() }

    func endPeriod() {
        period = notices == .whenIdle && period != .active ? .noticeDue : .idle
        if isNoticeDue || notices == .always { requestProgress() }
    }

    func noteEventsSent() { period = .active }

    func noteNoticeSent() { period = .idle }
}

/// The watches that have given a batch back, in the order in which they get capacity.
final class WatchLine {
    private var waiting: CircularBuffer<(watch: WatchCursor, bytes: Int)> = CircularBuffer(initialCapacity: 1)
    /// How many recalled watches are still fetching.
    private(set) var recalledCount: Int = 0

    var isEmpty: Bool { waiting.isEmpty }

    /// A watch that was recalled in vain keeps its place at the head.
    func add(_ watch: WatchCursor, givingBack batch: WatchBatch, wasRecalled: Bool) {
        watch.giveBack(batch)
        let bytes = batch.events.reduce(0) { $0 + $1.estimatedBytes }
        if wasRecalled { waiting.prepend((watch, bytes)) } else { waiting.append((watch, bytes)) }
    }

    /// Lets the first open watch fetch again. Returns the size of the batch that it gave back, or nil if none waits.
    func recallFirst() -> Int? {
        while let (watch, bytes) = waiting.popFirst() {
            guard watch.state != .closed else { continue }
            recalledCount += 1
            watch.fetch()
            return bytes
        }
        return nil
    }

    fileprivate func endRecall() { recalledCount = max(0, recalledCount - 1) }

    /// Stops counting the recalled watches, which their rates may delay for a long time.
    func forgetRecalled() { recalledCount = 0 }

    func removeAll() { waiting.removeAll() }
}
