// The one way from every front end to the keys. Each event loop has its own ``KeyDispatcher``, so that a request takes
// no lock of the layer. Docs/Internals/Architecture.md shows the path.
import Base
package import Cluster
package import KeyValue
package import NIOCore

/// Hands each event loop its part of the layer.
package final class RequestLayer: Sendable {
    /// The node's store, or why it is not there yet. Once it is there, it stays.
    package typealias Store = @Sendable () -> Result<any KeyValueBatchService, RequestError>

    private let dispatchers: LoopLocal<KeyDispatcher>

    /// - Parameters:
    ///   - syncingLoops: they may write and sync the log themselves. A stalled disk holds them, so they must serve no
    ///     probes.
    ///   - now: the monotonic clock of the tickets and their deadlines. A simulation gives its own.
    package init(
        timer: WriteStageMetrics? = nil, output: OutputBudget = OutputBudget(),
        syncingLoops: (any EventLoopGroup)? = nil, now: @escaping @Sendable () -> UInt64 = MonotonicClock.now,
        store: @escaping Store
    ) {
        dispatchers = LoopLocal { loop in
            let maySync = syncingLoops?.makeIterator().contains { $0 === loop } ?? false
            return KeyDispatcher(on: loop, timer: timer, output: output, maySync: maySync, now: now, store: store)
        }
    }

    /// Call it on `loop`, once for each connection.
    package func requests(on loop: any EventLoop) -> KeyDispatcher { dispatchers.part(on: loop) }
}
