// Counts a front end's connections and their bytes, without changing the data. It sits next to the socket or to TLS,
// where reads and writes are largest, so that counting needs the fewest additions. Every event pays for each handler
// that it passes, so a ``ConnectionFlow`` may take the meter out of the pipeline, and show it the bytes itself.
import Cluster
package import NIOCore
import Telemetry

package final class ConnectionMeter: ChannelDuplexHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundIn = IOData

    private(set) var metrics: ConnectionMetrics
    /// The connection's part of the memory budget, and how much of that is the buffer into which the channel reads.
    private var state: MemoryGrant?
    private var bufferBytes: Int = 0

    private init(_ metrics: ConnectionMetrics) {
        self.metrics = metrics
    }

    /// Adds a meter at the head of a connection's pipeline. Call it on the connection's event loop.
    package static func install(on channel: any Channel, _ metrics: ConnectionMetrics) throws {
        let meter = ConnectionMeter(metrics)
        try channel.pipeline.syncOperations.addHandler(meter, position: .first)
        metrics.opened.increment()
        channel.closeFuture.assumeIsolated().whenComplete { _ in meter.metrics.closed.increment() }
    }

    /// Counts a connection for another front end from now on, because its first byte has shown its protocol.
    package static func move(on channel: any Channel, to metrics: ConnectionMetrics) throws {
        let meter = try channel.pipeline.syncOperations.handler(type: ConnectionMeter.self)
        meter.metrics.closed.increment()
        meter.metrics = metrics
        metrics.opened.increment()
    }

    /// Adds the channel's receive buffer to a grant. It grows with the reads, and stays until the connection closes.
    func countBuffer(in state: MemoryGrant) { self.state = state }

    func countReceived(_ bytes: ByteBuffer) {
        countReceived(bytes: bytes.readableBytes)
        noteBuffer(bytes: bytes.capacity)
    }

    @inline(__always)  // A call would retain the meter.
    func countReceived(bytes: Int) { metrics.receivedBytes.increment(by: UInt64(bytes)) }

    func noteBuffer(bytes: Int) {
        if bytes > bufferBytes, let state {
            state.resize(to: state.bytes + bytes - exchange(&bufferBytes, with: bytes))
        }
    }

    @inline(__always)
    func countSent(bytes: Int) { metrics.sentBytes.increment(by: UInt64(bytes)) }

    func countSent(_ data: NIOAny) { countSent(bytes: unwrapOutboundIn(data).readableBytes) }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        countReceived(unwrapInboundIn(data))
        context.fireChannelRead(data)
    }

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        countSent(data)
        context.write(data, promise: promise)
    }
}
