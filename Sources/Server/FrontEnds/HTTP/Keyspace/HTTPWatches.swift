// The state that the watches of an HTTP listener share: their count, and a pump on each event loop.
import Cluster
import FrontEndKit
import NIOCore
import Synchronization

/// The watches of one listener. Any thread may use it.
final class HTTPWatches: Sendable {
    /// The part that belongs to one event loop.
    struct Part {
        let pump: WatchPump
        let smallText: SharedText = SharedText()
        let largeText: SharedText = SharedText()
    }

    let node: any NodeStatusService
    let loops: LoopLocal<Part>
    private let streams: Atomic<Int> = Atomic(0)

    init(layer: RequestLayer, node: any NodeStatusService, budget: OutputBudget) {
        self.node = node
        loops = LoopLocal { loop in
            let pump = WatchPump(
                .sockets(budget), progressSeconds: HTTPWatchStream.progressSeconds,
                stallSecondsMax: Int(ConnectionFlow.unreadTimeMax.nanoseconds / 1_000_000_000),
                keys: layer.requests(on: loop), hasLeader: { node.status().leader != nil })
            let part = Part(pump: pump)
            pump.whenIdle(part.largeText.forget)
            return part
        }
    }

    var count: Int { streams.load(ordering: .relaxed) }

    func changeCount(by change: Int) { streams.add(change, ordering: .relaxed) }

    /// Gives the streams time for their last event. Hummingbird does not wait for them when it shuts down.
    func waitForEnds() async {
        let deadline = NIODeadline.now() + HTTPWatchStream.stopTimeMax * 2
        while count > 0, NIODeadline.now() < deadline, !Task.isCancelled {
            try? await Task.sleep(for: .milliseconds(5))
        }
    }
}
