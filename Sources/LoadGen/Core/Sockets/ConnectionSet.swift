// The connections of one load thread, with the poller that watches them. It moves bytes and knows nothing of operations
// or retries. It must never block outside `wait(until:)`.

/// Owned by one thread. Slots are numbered from 0.
struct ConnectionSet: ~Copyable {
    /// What happened on a socket that was ready.
    enum Event {
        case nothing
        /// The connection is ready for its first request.
        case opened
        /// Replies may have arrived. They are valid even if the connection has ended after them.
        case received(isAlive: Bool)
        /// - Parameter refusal: why a certificate or the credentials were refused.
        case broken(refusal: String?)
    }

    private let connections: [Connection]
    private let poller: Poller
    private let host: any LoopHost

    init(_ connections: [Connection], host: any LoopHost) {
        self.connections = connections
        self.host = host
        poller = Poller(slots: connections.count)
    }

    subscript(slot: Int) -> Connection { connections[slot] }

    /// Begins to connect. False when that failed at once.
    func connect(_ slot: Int, to address: SocketAddress) -> Bool {
        let connection = connections[slot]
        guard connection.connect(to: address, on: host) else { return false }
        poller.watch(slot, connection.descriptor, wantsWrite: true)
        return true
    }

    func close(_ slot: Int) {
        poller.forget(slot)
        connections[slot].close()
    }

    /// Sends the request that was written, as far as the socket takes it. False when the connection is broken.
    func send(_ slot: Int) -> Bool {
        let connection = connections[slot]
        guard connection.flush() else { return false }
        if connection.hasUnsentBytes { poller.watch(slot, connection.descriptor, wantsWrite: true) }
        return true
    }

    /// Blocks until a socket is ready or `deadline` has come. Returns whether any is ready.
    func wait(until deadline: UInt64) -> Bool { poller.wait(until: deadline, on: host) }

    /// After `wait(until:)`: whether `handle(_:)` has something to do.
    func isReady(_ slot: Int) -> Bool { poller.isReady(slot) }

    /// Goes on connecting, or sends what is left and reads.
    func handle(_ slot: Int) -> Event {
        let connection = connections[slot]
        switch connection.state {
        case .closed:
            return .nothing
        case .connecting:
            guard connection.finishConnecting() else { return .broken(refusal: connection.refusal) }
            poller.watch(slot, connection.descriptor, wantsWrite: connection.hasUnsentBytes)
            return connection.state == .open ? .opened : .nothing
        case .open:
            if connection.hasUnsentBytes {
                guard connection.flush() else { return .broken(refusal: nil) }
                if !connection.hasUnsentBytes { poller.watch(slot, connection.descriptor, wantsWrite: false) }
            }
            return .received(isAlive: connection.receive())
        }
    }
}
