// Tracks a listener's open connections, so that a stopping node can end them, and an operator can list them.
package import NIOCore
import Synchronization

/// Any thread may use it.
package final class OpenConnections: Sendable {
    private struct State {
        var channels: [ObjectIdentifier: any Channel] = [:]
        var isClosing: Bool = false
    }
    private let state: Mutex<State> = Mutex(State())
    private let newestID: Atomic<UInt64> = Atomic(0)
    private let countMax: Int

    package init(countMax: Int = .max) { self.countMax = countMax }

    /// Tracks a connection until it is closed. Returns false if there are too many, or if the listener is closing.
    package func admit(_ channel: any Channel) -> Bool {
        let id = ObjectIdentifier(channel)
        let isAdmitted = state.withLock { state in
            guard !state.isClosing, state.channels.count < countMax else { return false }
            state.channels[id] = channel
            return true
        }
        if isAdmitted { channel.closeFuture.whenComplete { [self] _ in state.withLock { $0.channels[id] = nil } } }
        return isAdmitted
    }

    package var channels: [any Channel] { state.withLock { Array($0.channels.values) } }

    /// Returns a number that no other connection of this listener has.
    package func nextID() -> UInt64 { newestID.wrappingAdd(1, ordering: .relaxed).newValue }

    /// Returns the open connections. No later one is admitted.
    package func startClosing() -> [any Channel] {
        state.withLock { state in
            state.isClosing = true
            return Array(state.channels.values)
        }
    }
}
