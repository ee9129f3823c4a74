// Hummingbird's task for a connection lasts until its channel has closed, but a watch needs the socket to outlive the
// task. So Hummingbird gets a stand-in, which can report that it has closed while the socket stays open.
import NIOCore
import Synchronization

/// A socket as Hummingbird sees it. It closes with the socket, or when the socket is taken back.
final class LentChannel: Channel {
    let socket: any Channel
    private let closed: EventLoopPromise<Void>
    private let lent: Atomic<Bool> = Atomic(true)

    init(_ socket: any Channel) {
        self.socket = socket
        closed = socket.eventLoop.makePromise()
        socket.closeFuture.cascade(to: closed)
    }

    var isLent: Bool { lent.load(ordering: .acquiring) }
    var closeFuture: EventLoopFuture<Void> { closed.futureResult }

    func takeBack() {
        lent.store(false, ordering: .releasing)
        closed.succeed()
    }

    // Everything else is the socket's.
    var eventLoop: any EventLoop { socket.eventLoop }
    var pipeline: ChannelPipeline { socket.pipeline }
    var allocator: ByteBufferAllocator { socket.allocator }
    var localAddress: SocketAddress? { socket.localAddress }
    var remoteAddress: SocketAddress? { socket.remoteAddress }
    var parent: (any Channel)? { socket.parent }
    var isWritable: Bool { socket.isWritable }
    var isActive: Bool { socket.isActive }
    var _channelCore: any ChannelCore { socket._channelCore }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        socket.getOption(option)
    }

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        socket.setOption(option, value: value)
    }
}
