// The Watch streams of a node. Each lives on its connection's event loop, and shares that loop's ``WatchLoop``.
import FrontEndKit
import GRPCCore
import NIOCore
import Synchronization

/// What watches need to know of their node.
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
    /// The events that an event loop keeps for streams without room. Beyond it, watches give their events back.
    static let heldBytesMax: Int = 32 * 1024 * 1024
    /// The watches of a stream that fetch the events again which they gave back, at a time.
    static let recallsMax: Int = 4
    /// The encoded events that an event loop remembers during one pass, to share them.
    static let sharedBytesMax: Int = 4 * 1024 * 1024
    /// The events of one response, if the watch allows fragments and the response has more than one event.
    static let fragmentBytesMax: Int = 1536 * 1024
    /// How long a client may leave its stream full.
    static let stallSecondsMax: Int = 60
    /// How long a stream with `hasleader` outlasts the leader; etcd waits for three election time-outs.
    static let leaderlessSecondsMax: Int = 3
    /// The period of `progress_notify`.
    static let noticeSeconds: Int = 5
}

/// Opens Watch streams. Any thread may use it.
final class EtcdWatches: Sendable {
    private let layer: RequestLayer
    private let node: @Sendable () -> WatchedNode
    private let heldBytesMax: Int
    private let loops: Mutex<[ObjectIdentifier: NIOLoopBound<WatchLoop>]> = Mutex([:])

    init(
        layer: RequestLayer, heldBytesMax: Int = EtcdWatchLimits.heldBytesMax,
        node: @escaping @Sendable () -> WatchedNode
    ) {
        self.layer = layer
        self.heldBytesMax = heldBytesMax
        self.node = node
    }

    /// Begins a stream. Call it on `loop`.
    /// - Parameter onEnd: runs after the stream has finished its call.
    func open(
        _ call: EtcdCallID, headers: EtcdHeaders, caller: Caller, transport: any EtcdTransport, on loop: any EventLoop,
        onEnd: @escaping () -> Void
    ) -> EtcdWatchStream {
        EtcdWatchStream(call, headers: headers, caller: caller, transport: transport, in: part(on: loop), onEnd: onEnd)
    }

    /// Call it on `loop`.
    func part(on loop: any EventLoop) -> WatchLoop {
        let id = ObjectIdentifier(loop)
        if let known = loops.withLock({ $0[id] }) { return known.value }
        let part = WatchLoop(
            on: loop, keys: layer.requests(on: loop), heldBytesMax: heldBytesMax, node: node)
        let bound = NIOLoopBound(part, eventLoop: loop)
        loops.withLock { $0[id] = bound }
        return part
    }
}
