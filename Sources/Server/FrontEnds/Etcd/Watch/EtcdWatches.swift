// The limits of etcd's Watch streams, and the state that the streams of an event loop share: a pump, and encoded
// events.
import FrontEndKit
import GRPCCore
import KeyValue
import NIOCore

/// The state of the node that watches need.
struct WatchedNode: Sendable {
    var clusterID: UInt64
    var memberID: UInt64
    var term: UInt64
    var hasLeader: Bool
    /// Why a call that needs history fails; nil while history is on.
    var historyFailure: RPCError?
}

/// Bounds and periods of Watch streams. The engine bounds the watches of a node and the size of a batch.
enum EtcdWatchLimits {
    /// The watches of one stream; one more is refused.
    static let watchesMax: Int = 32_768
    /// The requests of a stream that have no answer yet. Further ones wait in the stream's window.
    static let requestsMax: Int = 128
    /// The most bytes of events that an event loop keeps for full streams. Beyond it, or while half of the memory for
    /// answers is used, a watch drops its events and fetches them again later. It may then end as compacted.
    static let heldBytesMax: Int = 32 * 1024 * 1024
    /// The most bytes of encoded events that an event loop keeps during one pass, to share them among streams. Beyond
    /// it, the loop forgets them and encodes events again.
    static let sharedBytesMax: Int = 4 * 1024 * 1024
    /// The most bytes of events in one response, if the watch allows fragments. The rest follows in further responses.
    /// A single event is never split.
    static let fragmentBytesMax: Int = 1536 * 1024
    /// How long a client may leave its stream full. The stream then ends with UNAVAILABLE, "request timed out".
    static let stallSecondsMax: Int = 60
    /// How long a stream with `hasleader`, open or new, waits for a leader before it ends with UNAVAILABLE, "no
    /// leader". etcd waits for three election timeouts.
    static let leaderlessSecondsMax: Int = 3
    /// The period of `progress_notify`.
    static let noticeSeconds: Int = 5
}

/// The state that the Watch streams of one event loop share.
final class EtcdWatches {
    /// Names a run of events: a range has the same changes between two revisions for everybody.
    private struct Run: Hashable {
        let selection: WatchSelection
        let first: UInt64
        let last: UInt64
    }

    let loop: any EventLoop
    let keys: KeyDispatcher
    let pump: WatchPump
    private let findNode: () -> WatchedNode

    // These are forgotten after each pass of the pump.
    private var knownNode: WatchedNode?
    private var encoded: [Run: EncodedEvents] = [:]
    private var encodedBytes: Int = 0

    init(
        on loop: any EventLoop, keys: KeyDispatcher, output: OutputBudget = OutputBudget(),
        heldBytesMax: Int = EtcdWatchLimits.heldBytesMax, node: @escaping () -> WatchedNode
    ) {
        (self.loop, self.keys, findNode) = (loop, keys, node)
        pump = WatchPump(
            .multiplexed(heldBytesMax: heldBytesMax, output), progressSeconds: EtcdWatchLimits.noticeSeconds,
            stallSecondsMax: EtcdWatchLimits.stallSecondsMax, keys: keys, hasLeader: { node().hasLeader })
        pump.whenIdle { [weak self] in
            self?.knownNode = nil
            self?.forgetEncoded()
        }
    }

    /// The node as it was earlier in this pass.
    var node: WatchedNode {
        if let knownNode { return knownNode }
        let found = findNode()
        knownNode = found
        pump.schedulePass()
        return found
    }

    func header(revision: UInt64) -> EtcdResponseHeader {
        let node = self.node
        return EtcdResponseHeader(
            clusterID: node.clusterID, memberID: node.memberID, revision: revision, term: node.term)
    }

    /// Encodes events once for all the watches that get them in one pass.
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
        return new
    }

    private func forgetEncoded() { (encoded, encodedBytes) = ([:], 0) }
}
