// A bound TCP port. Its connections go to the loops of a group in turn, as a ``SocketChannel`` each.
import CLinux
package import Cluster
import Glibc
package import NIOCore

/// Unchecked: it adds only constants to its superclass.
package final class ListeningChannel: PolledChannel, @unchecked Sendable {
    /// Sets a connection's options and adds its handlers, on its loop. If that throws, the connection is closed.
    package typealias SetUp = @Sendable (any Channel) throws -> Void

    /// With the usual 128, a burst makes the kernel drop peers' connections.
    private static let backlog: CInt = 1024
    /// The loop serves its other sockets after this many accepted connections.
    private static let acceptsPerPass: Int = 4

    private let group: SocketLoopGroup
    private let setUp: SetUp

    private init(owning descriptor: CInt, group: SocketLoopGroup, setUp: @escaping SetUp) {
        (self.group, self.setUp) = (group, setUp)
        super.init(owning: descriptor, on: group.nextLoop())
    }

    /// Binds the address and accepts connections. A host name is resolved here, which blocks.
    /// - Parameters:
    ///   - name: such as `RESP`, for the report that connections can't be accepted.
    ///   - diagnostics: gets that report.
    package static func bind(
        host: String, port: Int, on group: SocketLoopGroup, name: String, diagnostics: Diagnostics,
        setUp: @escaping SetUp
    ) async throws -> any Channel {
        let descriptor = try listen(on: SocketAddress.makeAddressResolvingHost(host, port: port))
        let channel = ListeningChannel(owning: descriptor, group: group, setUp: setUp)
        try await AcceptPause.install(on: channel, listener: name, diagnostics: diagnostics).get()
        try await channel.loop.submit { try channel.activate {} }.get()
        return channel
    }

    private static func listen(on address: SocketAddress) throws(IOError) -> CInt {
        let descriptor = strata_make_listener(address.protocol.rawValue)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        var on: CInt = 1
        // Connections inherit the second option.
        for (level, name) in [(SOL_SOCKET, SO_REUSEADDR), (CInt(IPPROTO_TCP), TCP_NODELAY)] {
            setsockopt(descriptor, level, name, &on, socklen_t(MemoryLayout<CInt>.size))
        }
        guard address.withSockAddr({ Glibc.bind(descriptor, $0, socklen_t($1)) }) == 0,
            Glibc.listen(descriptor, backlog) == 0
        else {
            defer { Glibc.close(descriptor) }
            throw IOError(errnoCode: errno, reason: "bind")
        }
        return descriptor
    }

    override func handle(_ events: SocketEvents) {
        for _ in 0..<Self.acceptsPerPass where isOpen && readsAutomatically {
            let accepted = strata_accept(descriptor)
            guard accepted >= 0 else {
                // ``AcceptPause`` handles a shortage. Any other error belongs to one connection, which is gone.
                let code = errno
                if code != EAGAIN {
                    pipeline.syncOperations.fireErrorCaught(IOError(errnoCode: code, reason: "accept"))
                }
                return
            }
            pipeline.syncOperations.fireChannelRead(NIOAny(SocketChannel(owning: accepted, on: group.nextLoop())))
        }
    }

    override package func channelRead0(_ data: NIOAny) {
        let channel = unwrapData(data, as: SocketChannel.self)
        // The client learns of a failure by the close.
        channel.loop.execute { [setUp] in try? channel.activate { try setUp(channel) } }
    }
}
