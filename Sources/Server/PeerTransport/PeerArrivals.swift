// Tracks each peer's incoming connections and its last contact. A newer connection on a lane replaces the older one
// when its first message arrives. The older one has lost its remote end, so its closing is not reported. A connection
// that never carries a message replaces nothing.
import Base
package import Cluster
package import Raft
import Synchronization

package final class PeerArrivals: Sendable {
    /// Counts the batches received from one peer.
    package final class Counter: Sendable {
        private let number = Atomic<UInt64>(0)
        package var value: UInt64 { number.load(ordering: .relaxed) }
        fileprivate func count() { number.add(1, ordering: .relaxed) }
    }

    /// A peer process counts as alive for this long after its last message, while its connection is open. A second
    /// process with the same data folder is refused meanwhile. A killed process's sockets close at once, so its
    /// successor need not wait that long.
    static let aliveNanoseconds: UInt64 = 500_000_000

    private struct Key: Hashable {
        var peer: NodeID
        var lane: PeerLane
    }
    private struct State {
        var counters: [NodeID: Counter] = [:]
        var current: [Key: IncomingConnection] = [:]
        var lastNumber: UInt64 = 0
    }
    private let state = Mutex(State())

    package func counter(of peer: NodeID) -> Counter {
        state.withLock { state in
            if let counter = state.counters[peer] { return counter }
            let counter = Counter()
            state.counters[peer] = counter
            return counter
        }
    }

    /// Whether the member recently sent messages from a start of its data folder other than `run`.
    func isHeard(_ peer: NodeID, otherThan run: NodeRun?, now: UInt64 = MonotonicClock.now()) -> Bool {
        guard let run else { return false }
        return state.withLock { state in
            state.current.contains { key, connection in
                guard key.peer == peer, let other = connection.run, other.nonce != run.nonce else { return false }
                return now < connection.heardAt.load(ordering: .relaxed) + Self.aliveNanoseconds
            }
        }
    }

    /// Registers the connection of an admitted peer. `close` is called at most once, on any thread, when a newer
    /// connection replaces this one.
    package func begin(
        from peer: NodeID, run: NodeRun? = nil, lane: PeerLane, now: UInt64 = MonotonicClock.now(),
        close: @escaping @Sendable () -> Void
    ) -> IncomingConnection {
        let number = state.withLock { state in
            state.lastNumber += 1
            return state.lastNumber
        }
        return IncomingConnection(
            peer: peer, run: run, lane: lane, number: number, begunAt: now, counter: counter(of: peer), arrivals: self,
            close: close)
    }

    fileprivate func promote(_ connection: IncomingConnection) {
        let earlier = state.withLock { state -> IncomingConnection? in
            let key = Key(peer: connection.peer, lane: connection.lane)
            if let current = state.current[key], current.number > connection.number { return nil }
            return state.current.updateValue(connection, forKey: key)
        }
        earlier?.close()
    }

    fileprivate func end(_ connection: IncomingConnection) -> Bool {
        state.withLock { state in
            let key = Key(peer: connection.peer, lane: connection.lane)
            guard state.current[key] === connection else { return false }
            state.current[key] = nil
            // A newer link may not have used this lane yet. A report would make leaders resend what is in flight.
            guard let control = state.current[Key(peer: connection.peer, lane: .control)] else { return true }
            return control.begunAt < connection.heardAt.load(ordering: .relaxed) + Self.aliveNanoseconds
        }
    }
}

/// One connection on which a peer's messages come.
package final class IncomingConnection: Sendable {
    let peer: NodeID
    let lane: PeerLane
    fileprivate let run: NodeRun?
    fileprivate let heardAt = Atomic<UInt64>(0)
    fileprivate let number: UInt64
    fileprivate let begunAt: UInt64
    private let counter: PeerArrivals.Counter
    private let arrivals: PeerArrivals
    fileprivate let close: @Sendable () -> Void
    private let hasCarried = Atomic<Bool>(false)

    fileprivate init(
        peer: NodeID, run: NodeRun?, lane: PeerLane, number: UInt64, begunAt: UInt64, counter: PeerArrivals.Counter,
        arrivals: PeerArrivals,
        close: @escaping @Sendable () -> Void
    ) {
        self.peer = peer
        self.run = run
        self.lane = lane
        self.number = number
        self.begunAt = begunAt
        self.counter = counter
        self.arrivals = arrivals
        self.close = close
    }

    /// Records that a batch arrived. Call it from one thread at a time.
    func note() {
        counter.count()
        heardAt.store(MonotonicClock.now(), ordering: .relaxed)
        if hasCarried.load(ordering: .relaxed) { return }
        hasCarried.store(true, ordering: .relaxed)
        arrivals.promote(self)
    }

    /// Records that the connection has ended.
    /// - Returns: whether to report a disconnect: the connection had carried a message, and no newer link has.
    package func end() -> Bool { arrivals.end(self) }
}
