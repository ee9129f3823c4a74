// The one way from every front end to the keys. Each event loop has its own ``KeyDispatcher``, so that a request takes
// no lock of the layer. Docs/Architecture.md shows the path.
package import Cluster
package import KeyValue
package import NIOCore
import Synchronization

/// Hands each event loop its part of the layer.
package final class RequestLayer: Sendable {
    /// The node's store, or why it is not there yet. Once it is there, it stays.
    package typealias Store = @Sendable () -> Result<any KeyValueBatchService, RequestError>

    private let store: Store
    private let timer: WriteStageMetrics?
    private let output: OutputBudget
    private let loops = Mutex<[ObjectIdentifier: NIOLoopBound<KeyDispatcher>]>([:])

    package init(timer: WriteStageMetrics? = nil, output: OutputBudget = OutputBudget(), store: @escaping Store) {
        (self.timer, self.output, self.store) = (timer, output, store)
    }

    /// Call it on `loop`, once for each connection.
    package func requests(on loop: any EventLoop) -> KeyDispatcher {
        let bound = loops.withLock { loops in
            if let known = loops[ObjectIdentifier(loop)] { return known }
            let new = NIOLoopBound(KeyDispatcher(on: loop, timer: timer, output: output, store: store), eventLoop: loop)
            loops[ObjectIdentifier(loop)] = new
            return new
        }
        return bound.value
    }
}
