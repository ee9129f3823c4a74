// Reaches the connections of all event loops. Each is touched only on its own loop, and a loop serves its sockets
// between two batches.
import FrontEndKit
import NIOCore

extension OpenConnections {
    /// The connections of one task. Describing them takes about a millisecond.
    private static let batchCount: Int = 128

    /// Calls `body` with each RESP connection that is open now, and collects its results on `loop`.
    @discardableResult
    func visit<Value: Sendable>(
        from loop: any EventLoop, _ body: @escaping @Sendable (RESPConnection) -> Value?
    ) -> EventLoopFuture<[Value]> {
        let parts = Dictionary(grouping: channels) { ObjectIdentifier($0.eventLoop) }.values.map {
            Self.visit($0[...], on: $0[0].eventLoop, after: .zero, body)
        }
        return EventLoopFuture.reduce(into: [], parts, on: loop) { $0 += $1 }
    }

    private static func visit<Value: Sendable>(
        _ channels: ArraySlice<any Channel>, on loop: any EventLoop, after delay: TimeAmount,
        _ body: @escaping @Sendable (RESPConnection) -> Value?
    ) -> EventLoopFuture<[Value]> {
        loop.scheduleTask(in: delay) {
            channels.prefix(batchCount).compactMap { channel in
                // A connection that has closed meanwhile has no handlers.
                (try? channel.pipeline.syncOperations.handler(type: RESPConnection.self)).flatMap(body)
            }
        }.futureResult.flatMap { found in
            let rest = channels.dropFirst(batchCount)
            guard !rest.isEmpty else { return loop.makeSucceededFuture(found) }
            return visit(rest, on: loop, after: .microseconds(200), body).map { found + $0 }
        }
    }
}
