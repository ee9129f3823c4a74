// One attempt to connect to a peer, and the resulting connection. A link runs on its own task, reports events, and can
// be cancelled. A newer link may replace it while its peer is silent.
import Cluster
import Raft
import Synchronization

final class PeerLink: Sendable {
    enum Event: Sendable {
        /// The peer was admitted, and this link carries its batches.
        case established
        /// Nothing has come from the peer for some heartbeats.
        case silent
        /// Messages from the peer arrive again.
        case heard
        /// The link has ended, with the error if it failed.
        case ended((any Error)?)
    }

    private struct State {
        var task: Task<Void, Never>?
        var isCancelled = false
        var isSilent = false
    }

    let events: AsyncStream<Event>
    private let telling: AsyncStream<Event>.Continuation
    private let state = Mutex(State())

    init() {
        (events, telling) = AsyncStream.makeStream(of: Event.self)
    }

    /// Runs `body` in an unstructured task, so that nobody has to wait for a connection to a dead peer.
    func start(_ body: @escaping @Sendable (PeerLink) async throws -> Void) {
        let task = Task { [self] in
            do {
                try await body(self)
                tell(.ended(nil))
            } catch {
                tell(.ended(error))
            }
            telling.finish()
        }
        let isLate = state.withLock { state in
            state.task = task
            return state.isCancelled
        }
        if isLate { task.cancel() }
    }

    func tell(_ event: Event) {
        switch event {
        case .silent: state.withLock { $0.isSilent = true }
        case .heard: state.withLock { $0.isSilent = false }
        case .established, .ended: break
        }
        telling.yield(event)
    }

    /// Nothing comes from the peer: another connection may take this one's place.
    var isSilent: Bool { state.withLock { $0.isSilent } }

    func cancel() {
        let task = state.withLock { state in
            state.isCancelled = true
            return state.task
        }
        task?.cancel()
    }
}
