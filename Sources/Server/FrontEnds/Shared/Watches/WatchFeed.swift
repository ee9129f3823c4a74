// Feeds one stream with the events of its watches. A watch asks for its next batch only when the stream has sent
// everything and has capacity, so a client that does not read costs cursors, not queues. Each watch must send each of
// its events once and in order, or else an end.
package import KeyValue

/// Writes a stream of watches in one protocol. Its ``WatchFeed`` calls it, on the connection's event loop.
package protocol WatchEncoder: AnyObject {
    /// Whether a message would leave at once.
    func hasCapacity() -> Bool
    /// Whether ``write()`` could answer a request of the client.
    var hasAnswerReady: Bool { get }

    /// Sends or queues a batch that has events. Returns false if the client is sent none of them.
    /// - Parameter isLarge: the batch must be written at once, after ``WatchFeed/beginLargeWrite``.
    func send(_ batch: WatchBatch, of watch: WatchCursor, isLarge: Bool) -> Bool
    /// Tells the client that it has all events through a revision.
    func sendProgress(_ revision: UInt64, of watch: WatchCursor)

    /// Writes what is queued, in a pass of the pump. All streams of the pass write before any of them is flushed.
    func write()
    func flush()

    /// A watch has ended with a `WatchEnd` or an ``AccessRefusal``, and has left the feed.
    func watchDidEnd(_ watch: WatchCursor, with error: any Error)
    /// The client has not read for too long.
    func streamDidStall()
}

/// The watches of one stream. It keeps its encoder alive until it is closed.
package final class WatchFeed {
    /// The most watches of a multiplexed stream that fetch their dropped events again at the same time.
    static let recallsMax: Int = 4

    package private(set) var watches: [Int64: WatchCursor] = [:]
    /// The watches of a multiplexed stream wait for that stream. Watches with sockets wait for the pump, in one line.
    let line: WatchLine

    private let pump: WatchPump
    /// It is nil unless the feed is open.
    private var encoder: (any WatchEncoder)?
    private var ready: [WatchCursor] = []
    /// These watches are ready too, but have reached the limit that a progress request has set.
    private var stopped: [WatchCursor] = []
    private var progress: StreamProgress = StreamProgress()
    private var isDue: Bool = false
    private var ageSeconds: Int = 0
    /// How long the stream has been full; nil if it has capacity.
    private var stalledSeconds: Int?
    private var largeWriteBytes: Int = 0

    package init(in pump: WatchPump) {
        self.pump = pump
        line = pump.isMultiplexed ? WatchLine() : pump.line
    }

    package func open(for encoder: any WatchEncoder) {
        assert(self.encoder == nil, "a feed has one encoder")
        self.encoder = encoder
        pump.add(self)
    }

    package func close() {
        encoder = nil
        pump.remove(self)
        for watch in watches.values { watch.close() }
        (watches, ready, stopped) = ([:], [], [])
        if pump.isMultiplexed { line.removeAll() }
    }

    /// Adds a watch, which fetches its first batch at the next ``pull()``.
    package func add(
        _ source: KeyWatch, id: Int64 = 0, selection: WatchSelection = WatchSelection(), notices: WatchCursor.Notices
    ) {
        assert(encoder != nil && watches[id] == nil, "a watch joins an open feed under a new ID")
        let watch = WatchCursor(source, id: id, selection: selection, notices: notices, in: self)
        watches[id] = watch
        ready.append(watch)
        progress.add(watch)
        if source.start == nil { progress.tell(source.revision) }
    }

    package func remove(id: Int64 = 0) {
        guard let watch = watches.removeValue(forKey: id) else { return }
        progress.remove(watch)
        watch.close()
    }

    // MARK: A pass of the pump

    /// Makes the pump call ``write()``, ``flush()`` and ``pull()`` soon.
    package func requestPass() {
        if encoder != nil, !exchange(&isDue, with: true) { pump.enqueue(self) }
    }

    func write() {
        assert(isDue, "a feed is in the pump's queue once")
        isDue = false
        encoder?.write()
    }

    func flush() { encoder?.flush() }

    /// Asks the engine for more events, if the client reads.
    package func pull() {
        guard let encoder, encoder.hasCapacity() else { return }
        // Capacity that the flush has freed goes to the requests first, or a busy stream would never answer them.
        if progress.isDue || encoder.hasAnswerReady { return requestPass() }
        while pump.isMultiplexed, line.recalledCount < Self.recallsMax, line.recallFirst() != nil {}
        for watch in ready where watch.state != .closed {
            if watch.served < progress.limit { watch.fetch() } else { stopped.append(watch) }
        }
        ready.removeAll(keepingCapacity: true)
    }

    // MARK: Events

    func receive(_ next: KeyWatch.Next, for watch: WatchCursor, isRecalled: Bool) {
        guard let encoder else { return assertionFailure("a closed feed has no open watch") }
        if pump.isMultiplexed { requestPass() } else { pump.noteBatch() }
        do {
            guard let batch = try next.get() else { throw WatchEnd.closed }
            if batch.events.isEmpty { return receiveProgress(batch.revision, for: watch) }
            offer(batch, of: watch, to: encoder, isRecalled: isRecalled)
        } catch {
            remove(id: watch.id)
            encoder.watchDidEnd(watch, with: error)
        }
    }

    /// Sends as much of a batch as there is capacity for, and gives the rest back.
    private func offer(_ batch: WatchBatch, of watch: WatchCursor, to encoder: any WatchEncoder, isRecalled: Bool) {
        var (last, isLarge) = (progress.limit, false)
        if pump.isMultiplexed {
            guard isRecalled || pump.canHold || encoder.hasCapacity() else {
                return line.add(watch, givingBack: batch, wasRecalled: false)
            }
        } else if let large = WatchQuota.firstLargeRevision(of: batch) {
            if pump.admitsLargeWrite(isRecalled: isRecalled) {
                isLarge = true
            } else if large > batch.events[0].record.modRevision {
                last = large - 1
            } else {
                line.add(watch, givingBack: batch, wasRecalled: isRecalled)
                return pump.scheduleRenewal()
            }
        }
        let kept = watch.keep(batch, through: last)
        ready.append(watch)
        progress.serve(watch, through: kept.revision)
        guard !kept.events.isEmpty else { return }
        guard encoder.send(kept, of: watch, isLarge: isLarge) else { return sendNoticeIfDue(of: watch) }
        watch.noteEventsSent()
        progress.tell(kept.revision)
    }

    // MARK: Progress

    /// Notes that the client asks how far the whole stream is. Beyond `pendingMax` requests, several share an answer.
    package func requestProgress(pendingMax: Int) { progress.ask(pendingMax: pendingMax) }

    /// Works on those requests while the stream has capacity, and calls `answer` for each one that is finished.
    package func answerProgressRequests(_ answer: (_ revision: UInt64) -> Void) {
        while progress.isDue, encoder?.hasCapacity() == true {
            ready += exchange(&stopped, with: [])
            guard let (revision, count) = progress.advance(watches, applied: pump.keys.appliedRevision) else {
                continue
            }
            for _ in 0..<count { answer(revision) }
        }
    }

    private func receiveProgress(_ revision: UInt64, for watch: WatchCursor) {
        ready.append(watch)
        progress.serve(watch, through: revision)
        // This notice may have been requested before the present goal was set.
        if progress.awaits(watch) { watch.requestProgress() }
        if watch.notices == .always { encoder?.sendProgress(revision, of: watch) } else { sendNoticeIfDue(of: watch) }
    }

    private func sendNoticeIfDue(of watch: WatchCursor) {
        // A watch that starts in the future is served beyond the store's revision.
        guard watch.isNoticeDue, watch.served > 0, watch.served <= min(progress.limit, pump.keys.appliedRevision)
        else { return }
        watch.noteNoticeSent()
        progress.tell(watch.served)
        encoder?.sendProgress(watch.served, of: watch)
    }

    // MARK: Clients that do not read

    /// Whether the stream waits for its client to read. The encoder sets it.
    package var isStalled: Bool {
        get { stalledSeconds != nil }
        set { stalledSeconds = newValue ? stalledSeconds ?? 0 : nil }
    }

    var hasLargeWrite: Bool { largeWriteBytes > 0 }

    /// Counts a large write against the pump's quota, and its memory against the node's budget until ``endWrite()``.
    /// - Parameter encodedEvents: 0 if the bytes were encoded for another stream.
    package func beginLargeWrite(bytes: Int, memoryBytes: Int, encodedEvents: Int) {
        assert(!hasLargeWrite, "a socket has one batch under way")
        largeWriteBytes = memoryBytes
        pump.changeHeldBytes(by: memoryBytes)
        pump.countLargeWrite(bytes: bytes, encodedEvents: encodedEvents)
    }

    package func endWrite() {
        if hasLargeWrite { pump.changeHeldBytes(by: -exchange(&largeWriteBytes, with: 0)) }
    }

    /// Runs once a second. Both limits are in seconds.
    func tick(period: Int, stallMax: Int) {
        stalledSeconds? += 1
        if stalledSeconds ?? 0 > stallMax { encoder?.streamDidStall() }
        ageSeconds += 1
        guard ageSeconds.isMultiple(of: period) else { return }
        for watch in watches.values { watch.endPeriod() }
    }
}
