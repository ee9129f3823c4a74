// Moves events from the engine to the clients of watches, for etcd's API and for HTTP. A batch of events goes this way:
//
//   WatchHub       The engine matches changes against a watch, and hands over one batch each time it is asked.
//   KeyWatch       The batch passes the caller's rates and permissions.
//   WatchFeed      The client's stream takes the batch if there is capacity, and otherwise gives it back.
//   WatchEncoder   The protocol writes it: `EtcdWatchStream` as protobuf, `HTTPWatchStream` as server-sent events.
//
// The pump holds the state that the feeds of an event loop share: the order of their writes, their unsent bytes, and
// one clock. Here a *pass* lets the due feeds write, flush and fetch. The *quota* limits how much HTTP's streams write
// between two pauses. A watch that gives a whole batch back waits in a *line*, until it is *recalled* to fetch it
// again.
import NIOCore

/// Drives the watch streams of one protocol on one event loop.
package final class WatchPump {
    /// How streams reach their clients, which decides what has to be rationed.
    package enum Transport {
        /// A stream carries many watches, and its connection has flow control. Batches that arrive for full streams
        /// are held, up to this size for the whole pump, and until half of the node's budget is spent.
        case multiplexed(heldBytesMax: Int, OutputBudget)
        /// Each watch has a socket, so each batch costs a system call, and the streams share a ``WatchQuota``. Large
        /// batches also wait while half of the node's budget is spent.
        case sockets(OutputBudget)
    }

    /// How often the line checks for capacity, which another event loop may free.
    private static let capacityPause: TimeAmount = .milliseconds(10)
    /// How long the line waits for the watches that it has recalled, before it recalls more.
    private static let recallTimeMax: TimeAmount = .milliseconds(20)

    package let leaderless: LeaderlessClock
    /// The size of the encoded events that wait for their clients.
    package private(set) var heldBytes: Int = 0

    let keys: KeyDispatcher
    /// The watches with sockets that wait to write a large batch.
    let line: WatchLine = WatchLine()

    private let transport: Transport
    private let loop: any EventLoop
    private let progressSeconds: Int
    private let stallSecondsMax: Int
    private var feeds: [ObjectIdentifier: WatchFeed] = [:]
    /// The feeds that wait for a pass, each at most once.
    private var due: CircularBuffer<WatchFeed> = CircularBuffer()
    private var quota: WatchQuota = WatchQuota()
    private var recallDeadline: NIODeadline = .distantPast
    private var onIdle: () -> Void = {}
    private var isPassScheduled: Bool = false
    private var isRenewalScheduled: Bool = false
    private var isTickScheduled: Bool = false

    /// - Parameters:
    ///   - progressSeconds: the period of progress notices.
    ///   - stallSecondsMax: how long a client may leave its stream full.
    package init(
        _ transport: Transport, progressSeconds: Int, stallSecondsMax: Int, keys: KeyDispatcher,
        hasLeader: @escaping () -> Bool
    ) {
        (self.transport, self.keys, loop) = (transport, keys, keys.loop)
        (self.progressSeconds, self.stallSecondsMax) = (progressSeconds, stallSecondsMax)
        leaderless = LeaderlessClock(on: loop, hasLeader: hasLeader)
    }

    var isMultiplexed: Bool { if case .multiplexed = transport { true } else { false } }

    // MARK: Unsent bytes

    /// Whether another batch may wait for its client. Each event loop may exceed the node's budget by one batch, so
    /// that none is shut out.
    var canHold: Bool {
        switch transport {
        case .multiplexed(let heldBytesMax, let budget):
            heldBytes < heldBytesMax && (heldBytes == 0 || !budget.isHalfSpent)
        case .sockets(let budget): heldBytes == 0 || !budget.isHalfSpent
        }
    }

    package func changeHeldBytes(by bytes: Int) {
        heldBytes += bytes
        assert(heldBytes >= 0, "only bytes that are held are released")
        switch transport {
        case .multiplexed(_, let budget), .sockets(let budget): budget.change(by: bytes)
        }
    }

    // MARK: Passes

    /// Runs `body` each time that no stream waits to write, so that the encoders can drop the bytes that they share.
    package func whenIdle(_ body: @escaping () -> Void) { onIdle = body }

    func enqueue(_ feed: WatchFeed) {
        due.append(feed)
        schedulePass()
    }

    /// Serves the feeds that are due, once the event loop has finished its present task.
    package func schedulePass() {
        guard !exchange(&isPassScheduled, with: true) else { return }
        loop.assumeIsolated().execute { [self] in
            runPass()
            isPassScheduled = false
            if !isRenewalScheduled { onIdle() }
        }
    }

    /// Batches that arrived together leave with one flush of each connection, and their watches ask for more together.
    /// So the watches of one range stay in step, and can share their encoded events.
    private func runPass() {
        while !due.isEmpty, quota.allowsSmallWrite {
            let count = isMultiplexed ? due.count : quota.grantSmallWrites(upTo: due.count)
            let served = (0..<count).map { _ in due.removeFirst() }
            for feed in served { feed.write() }
            for feed in served { feed.flush() }
            for feed in served { feed.pull() }
        }
        if !quota.allowsSmallWrite { scheduleRenewal() }
    }

    // MARK: The quota

    func noteBatch() { quota.noteBatch() }

    /// Only a watch that was recalled may overtake the line.
    func admitsLargeWrite(isRecalled: Bool) -> Bool {
        canHold && quota.allowsLargeWrite && (isRecalled || line.isEmpty)
    }

    func countLargeWrite(bytes: Int, encodedEvents: Int) {
        quota.countLargeWrite(bytes: bytes, encodedEvents: encodedEvents)
        scheduleRenewal()
    }

    func scheduleRenewal(in pause: TimeAmount = WatchQuota.pause) {
        assert(!isMultiplexed, "only streams with sockets have a quota")
        guard !exchange(&isRenewalScheduled, with: true) else { return }
        loop.assumeIsolated().scheduleTask(in: pause) { self.renewQuota() }
    }

    private func renewQuota() {
        isRenewalScheduled = false
        guard quota.beginAfterPause() else { return scheduleRenewal() }
        runPass()
        if line.recalledCount == 0 || loop.now >= recallDeadline {
            line.forgetRecalled()
            recallDeadline = loop.now + Self.recallTimeMax
            var planned = WatchQuota()
            while canHold, planned.allowsLargeWrite, let bytes = line.recallFirst() {
                planned.countLargeWrite(bytes: bytes, encodedEvents: 0)
            }
        }
        guard !line.isEmpty || line.recalledCount > 0 else { return onIdle() }
        scheduleRenewal(in: canHold ? WatchQuota.pause : Self.capacityPause)
    }

    // MARK: The clock

    func add(_ feed: WatchFeed) {
        feeds[ObjectIdentifier(feed)] = feed
        scheduleTick()
    }

    func remove(_ feed: WatchFeed) {
        feeds[ObjectIdentifier(feed)] = nil
        leaderless.remove(feed)
    }

    /// One timer serves all streams, because cancelling a timer searches all timers of the event loop.
    private func scheduleTick() {
        guard !feeds.isEmpty, !exchange(&isTickScheduled, with: true) else { return }
        loop.assumeIsolated().scheduleTask(in: .seconds(1)) { [self] in
            isTickScheduled = false
            let holdSecondsMax = canHold ? stallSecondsMax : OutputBudget.holdSecondsMax
            for feed in feeds.values {
                feed.tick(period: progressSeconds, stallMax: feed.hasLargeWrite ? holdSecondsMax : stallSecondsMax)
            }
            scheduleTick()
        }
    }
}
