// The open event streams of the console. All streams get the same event, and at most one event waits for each of them.
// A reader that stalls must never delay another reader or the node's shutdown.
import NIOCore
import Synchronization

/// A bounded table of subscribers. Safe from every thread.
final class ConsoleStreams: Sendable {
    /// The most open streams of a node. One more gets 503.
    static let streamsMax = 32
    /// Events in a row that a reader may miss before its connection is closed.
    static let missedEventsMax = 10

    private struct Subscriber: Sendable {
        let events: AsyncStream<ByteBuffer>.Continuation
        let close: @Sendable () -> Void
        var missed = 0
    }

    private struct State {
        var subscribers: [Int: Subscriber] = [:]
        var lastID = 0
        var isStopped = false
    }

    private let state = Mutex(State())
    private let wakeups = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// Yields after a stream was opened, so that nothing needs to run while nobody watches.
    var arrivals: AsyncStream<Void> { wakeups.stream }

    var isEmpty: Bool { state.withLock { $0.subscribers.isEmpty } }

    /// Adds a stream; nil when the table is full or the node stops.
    /// - Parameter close: closes the stream's connection.
    func open(close: @escaping @Sendable () -> Void) -> (id: Int, events: AsyncStream<ByteBuffer>)? {
        let (events, continuation) = AsyncStream<ByteBuffer>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let id = state.withLock { state -> Int? in
            guard !state.isStopped, state.subscribers.count < Self.streamsMax else { return nil }
            let id = state.lastID + 1
            state.lastID = id
            state.subscribers[id] = Subscriber(events: continuation, close: close)
            return id
        }
        wakeups.continuation.yield()
        return id.map { ($0, events) }
    }

    /// Ends a stream and closes its connection. A second call does nothing.
    func end(_ id: Int) {
        guard let subscriber = state.withLock({ $0.subscribers.removeValue(forKey: id) }) else { return }
        subscriber.events.finish()
        subscriber.close()
    }

    /// Offers an event to all streams. Only one task calls this.
    func send(_ event: ByteBuffer) {
        for (id, subscriber) in state.withLock({ $0.subscribers }) {
            let missed = if case .enqueued = subscriber.events.yield(event) { 0 } else { subscriber.missed + 1 }
            state.withLock { $0.subscribers[id]?.missed = missed }
            if missed > Self.missedEventsMax { end(id) }
        }
    }

    /// Ends all streams and refuses new ones.
    func stop() {
        let ids = state.withLock { state in
            state.isStopped = true
            return Array(state.subscribers.keys)
        }
        for id in ids { end(id) }
    }
}
