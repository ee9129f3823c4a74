// What the Watch streams of one event loop share: the end of a pass, a clock, and encoded events. The batches that the
// engine hands over together are encoded once, leave with one flush, and their watches ask for more together. So
// watches of the same range stay in step, and go on sharing.
import FrontEndKit
import KeyValue
import NIOCore

/// The Watch streams of one event loop.
final class WatchLoop {
    /// Names a run of events: a range has the same changes between two revisions for everybody.
    private struct Run: Hashable {
        let selection: WatchSelection
        let first: UInt64
        let last: UInt64
    }

    let loop: any EventLoop
    let keys: KeyDispatcher
    /// The streams of lease renewals use it too.
    let leaderless: LeaderlessClock
    /// The encoded events that wait for room. Those that several watches share count once.
    private(set) var heldBytes: Int = 0

    private let heldBytesMax: Int
    private let findNode: @Sendable () -> WatchedNode
    private var streams: [ObjectIdentifier: EtcdWatchStream] = [:]
    private var isTickDue: Bool = false

    // Valid until the pass ends.
    private var due: [EtcdWatchStream] = []
    private var knownNode: WatchedNode?
    private var encoded: [Run: EncodedEvents] = [:]
    private var encodedBytes: Int = 0
    private var isEndDue: Bool = false

    init(on loop: any EventLoop, keys: KeyDispatcher, heldBytesMax: Int, node: @escaping @Sendable () -> WatchedNode) {
        self.loop = loop
        self.keys = keys
        self.heldBytesMax = heldBytesMax
        findNode = node
        leaderless = LeaderlessClock(on: loop) { node().hasLeader }
    }

    /// The node as it was earlier in this pass.
    var node: WatchedNode {
        if let knownNode { return knownNode }
        let found = findNode()
        knownNode = found
        scheduleEnd()
        return found
    }

    func header(revision: UInt64) -> EtcdResponseHeader {
        let node = self.node
        return EtcdResponseHeader(
            clusterID: node.clusterID, memberID: node.memberID, revision: revision, term: node.term)
    }

    // MARK: Events

    /// - Parameter events: all changes of the selection's range in some revisions, at least one.
    func encode(_ events: [KeyEvent], for selection: WatchSelection) -> EncodedEvents {
        let run = Run(
            selection: selection, first: events[0].record.modRevision,
            last: events[events.count - 1].record.modRevision)
        if let known = encoded[run] { return known }
        if encodedBytes >= EtcdWatchLimits.sharedBytesMax { forgetEncoded() }
        let new = EncodedEvents(events, for: selection)
        encoded[run] = new
        encodedBytes += new.byteCount
        scheduleEnd()
        return new
    }

    /// Whether another batch may wait for room.
    var canHold: Bool { heldBytes < heldBytesMax }

    func hold(_ events: EncodedEvents) { heldBytes += events.hold() }

    func release(_ events: EncodedEvents) { heldBytes -= events.release() }

    private func forgetEncoded() {
        encoded = [:]
        encodedBytes = 0
    }

    // MARK: The end of a pass

    /// Lets a stream send and pull when this pass ends. Call it once for a stream and a pass.
    func attend(to stream: EtcdWatchStream) {
        due.append(stream)
        scheduleEnd()
    }

    private func scheduleEnd() {
        guard !isEndDue else { return }
        isEndDue = true
        loop.assumeIsolated().execute { self.endPass() }
    }

    private func endPass() {
        while !due.isEmpty {
            let attended = exchange(&due, with: [])
            for stream in attended { stream.answer() }
            for stream in attended { stream.flush() }
            for stream in attended { stream.pull() }
        }
        knownNode = nil
        forgetEncoded()
        isEndDue = false
    }

    // MARK: The clock

    func add(_ stream: EtcdWatchStream) {
        streams[ObjectIdentifier(stream)] = stream
        scheduleTick()
    }

    func remove(_ stream: EtcdWatchStream) { streams[ObjectIdentifier(stream)] = nil }

    /// One timer serves all streams, because cancelling a timer searches all timers of the loop.
    private func scheduleTick() {
        guard !isTickDue, !streams.isEmpty else { return }
        isTickDue = true
        loop.assumeIsolated().scheduleTask(in: .seconds(1)) { () -> Void in
            self.isTickDue = false
            for stream in Array(self.streams.values) { stream.tick() }
            self.scheduleTick()
        }
    }
}
