// Tracks a listener's open connections, so that a stopping node can end them.
import NIOCore
import Synchronization

final class OpenConnections: Sendable {
    private struct State {
        var channels: [ObjectIdentifier: any Channel] = [:]
        var isClosing = false
    }
    private let state = Mutex(State())

    /// Tracks a connection until it is closed.
    func add(_ channel: any Channel) {
        let id = ObjectIdentifier(channel)
        let isClosing = state.withLock { state in
            if !state.isClosing { state.channels[id] = channel }
            return state.isClosing
        }
        if isClosing { return channel.close(promise: nil) }
        channel.closeFuture.whenComplete { [self] _ in state.withLock { $0.channels[id] = nil } }
    }

    /// Returns the open connections. Every later one is closed on arrival.
    func startClosing() -> [any Channel] {
        state.withLock { state in
            state.isClosing = true
            return Array(state.channels.values)
        }
    }
}
