// The base class of listeners and connections on a ``SocketLoop``: a descriptor, a pipeline, options, and the way to
// close. Handlers see the same events in the same order as on a channel of SwiftNIO.
import Glibc
package import NIOCore
import Synchronization

/// Unchecked: what is neither constant nor atomic belongs to the loop's thread.
package class PolledChannel: Channel, NIOTransportAccessibleChannelCore, @unchecked Sendable {
    /// Unsafe unless ``isOpen``: the number may belong to another file by then.
    let descriptor: CInt
    let loop: SocketLoop
    package let localAddress: SocketAddress?
    package let remoteAddress: SocketAddress?
    package let allocator: ByteBufferAllocator = ByteBufferAllocator()

    private(set) final var isOpen: Bool = true
    private(set) final var watched: SocketEvents = []
    /// False after ``stopPolling()``.
    private(set) final var isPolled: Bool = true
    /// Whether the channel asks its handlers for a read by itself.
    private(set) final var readsAutomatically: Bool = true
    private let isActivated: Atomic<Bool> = Atomic(false)
    private let closed: EventLoopPromise<Void>
    /// Set once, by `init`. It refers to the channel until its handlers are removed.
    private var handlers: ChannelPipeline?

    /// Takes over a socket that does not block.
    init(owning descriptor: CInt, on loop: SocketLoop) {
        (self.descriptor, self.loop, closed) = (descriptor, loop, loop.makePromise())
        localAddress = Self.address { getsockname(descriptor, $0, $1) }
        remoteAddress = Self.address { getpeername(descriptor, $0, $1) }
        handlers = ChannelPipeline(channel: self)
    }

    package final var pipeline: ChannelPipeline {
        guard let handlers else { preconditionFailure("a channel has a pipeline from the start") }
        return handlers
    }

    package final var eventLoop: any EventLoop { loop }
    package final var closeFuture: EventLoopFuture<Void> { closed.futureResult }
    package final var isActive: Bool { isActivated.load(ordering: .relaxed) }
    package final var parent: (any Channel)? { nil }
    package final var _channelCore: any ChannelCore { self }
    package var isWritable: Bool { false }

    /// Called by the loop, while the channel is open.
    func handle(_ events: SocketEvents) {}

    /// Lets `setUp` add handlers, and starts to read. A channel that can't start is closed. Call it on the loop.
    final func activate(after setUp: () throws -> Void) throws {
        do {
            try setUp()
            guard isOpen else { throw ChannelError.ioOnClosedChannel }
            try loop.add(self)
        } catch {
            close0(error: error, mode: .all, promise: nil)
            throw error
        }
        pipeline.syncOperations.fireChannelRegistered()
        guard isOpen else { return }
        isActivated.store(true, ordering: .relaxed)
        pipeline.syncOperations.fireChannelActive()
        if isOpen { didActivate() }
    }

    func didActivate() { if readsAutomatically { pipeline.syncOperations.read() } }

    /// Changes the events that the loop reports.
    @inline(__always)
    final func watch(_ events: SocketEvents, _ isWanted: Bool) {
        let wanted = isWanted ? watched.union(events) : watched.subtracting(events)
        if wanted != watched { setWatched(wanted) }
    }

    private func setWatched(_ events: SocketEvents) {
        guard isActive, isPolled else { return }
        watched = events
        do { try loop.poller.watch(self, for: events) } catch { fail(error) }
    }

    /// Ends all events of a channel that stays open. The loop would report a broken socket in each pass.
    final func stopPolling() {
        (isPolled, watched) = (false, [])
        loop.poller.remove(self)
    }

    final func fail(_ error: any Error) {
        pipeline.syncOperations.fireErrorCaught(error)
        close0(error: error, mode: .all, promise: nil)
    }

    /// Called when the descriptor is closed, before any handler learns of it.
    func didClose(because error: any Error) {}

    package func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard isOpen else { return promise?.fail(ChannelError.alreadyClosed) ?? () }
        guard mode == .all else { return promise?.fail(ChannelError.operationUnsupported) ?? () }
        isOpen = false
        let wasActive = isActivated.exchange(false, ordering: .relaxed)
        loop.remove(self)
        Glibc.close(descriptor)
        didClose(because: error)
        promise?.succeed()
        if wasActive {
            pipeline.syncOperations.fireChannelInactive()
            pipeline.syncOperations.fireChannelUnregistered()
        }
        // Events that are under way still find their handlers.
        loop.execute {
            self.removeHandlers(pipeline: self.pipeline)
            self.closed.succeed()
        }
    }

    package func read0() { watch(.readable, true) }
    package func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) { refuse(promise) }
    package func flush0() {}
    package func channelRead0(_ data: NIOAny) {}
    package final func errorCaught0(error: any Error) {}
    package final func register0(promise: EventLoopPromise<Void>?) { refuse(promise) }
    package final func bind0(to address: SocketAddress, promise: EventLoopPromise<Void>?) { refuse(promise) }
    package final func connect0(to address: SocketAddress, promise: EventLoopPromise<Void>?) { refuse(promise) }
    package final func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { refuse(promise) }
    package final func localAddress0() throws -> SocketAddress { try known(localAddress) }
    package final func remoteAddress0() throws -> SocketAddress { try known(remoteAddress) }

    package final func withUnsafeTransport<Result>(_ body: (NIOBSDSocket.Handle) throws -> Result) throws -> Result {
        guard isOpen else { throw ChannelError.ioOnClosedChannel }
        return try body(descriptor)
    }

    private func refuse(_ promise: EventLoopPromise<Void>?) { promise?.fail(ChannelError.operationUnsupported) }

    private func known(_ address: SocketAddress?) throws -> SocketAddress {
        guard let address else { throw ChannelError.unknownLocalAddress }
        return address
    }

    private static func address(
        _ get: (UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> CInt
    ) -> SocketAddress? {
        // Unsafe: the storage has the size and the alignment for an address of any family, which its first field names.
        var (storage, length) = (sockaddr_storage(), socklen_t(MemoryLayout<sockaddr_storage>.size))
        return withUnsafeMutableBytes(of: &storage) { bytes in
            guard let start = bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self), get(start, &length) == 0
            else { return nil }
            switch CInt(start.pointee.sa_family) {
            case AF_INET: return SocketAddress(bytes.load(as: sockaddr_in.self))
            case AF_INET6: return SocketAddress(bytes.load(as: sockaddr_in6.self))
            default: return nil
            }
        }
    }

    // MARK: Options

    /// Sets an option of an open channel. Only those that Strata uses are known.
    func set(_ option: any ChannelOption, to value: Any) throws {
        switch (option, value) {
        case (let option as ChannelOptions.Types.SocketOption, let value as ChannelOptions.Types.SocketOption.Value):
            var number = CInt(clamping: value)
            let (level, name) = (option.optionLevel.rawValue, option.optionName.rawValue)
            guard setsockopt(descriptor, level, name, &number, socklen_t(MemoryLayout<CInt>.size)) == 0 else {
                throw IOError(errnoCode: errno, reason: "setsockopt")
            }
        case (is ChannelOptions.Types.AutoReadOption, let isOn as Bool):
            guard exchange(&readsAutomatically, with: isOn) != isOn else { return }
            if isOn { read0() } else { watch(.readable, false) }
        default: throw ChannelError.operationUnsupported
        }
    }

    /// Nil if the option is not known.
    func value(of option: any ChannelOption) -> Any? {
        option is ChannelOptions.Types.AutoReadOption ? readsAutomatically : nil
    }

    package final var syncOptions: (any NIOSynchronousChannelOptions)? { Options(channel: self) }

    package final func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void>
    {
        onLoop { try Options(channel: self).setOption(option, value: value) }
    }

    package final func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        onLoop { try Options(channel: self).getOption(option) }
    }

    private func onLoop<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) -> EventLoopFuture<Value> {
        loop.inEventLoop ? loop.makeCompletedFuture(withResultOf: body) : loop.submit(body)
    }

    private struct Options: NIOSynchronousChannelOptions {
        let channel: PolledChannel

        func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) throws {
            guard channel.isOpen else { throw ChannelError.ioOnClosedChannel }
            try channel.set(option, to: value)
        }

        func getOption<Option: ChannelOption>(_ option: Option) throws -> Option.Value {
            guard channel.isOpen else { throw ChannelError.ioOnClosedChannel }
            guard let value = channel.value(of: option) as? Option.Value else {
                throw ChannelError.operationUnsupported
            }
            return value
        }
    }
}
