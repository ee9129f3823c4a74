// Caches the leader of each partition. Responses correct the cache: a stale entry costs a round trip, but never causes
// a wrong result.
internal import Synchronization

final class PartitionRouting: Sendable {
    private struct Key: Hashable {
        var topic: String
        var partition: UInt32
    }

    private let leaders = Mutex<[Key: String]>([:])
    /// Topics with a metadata lookup in flight.
    private let asked = Mutex<Set<String>>([])

    func leader(_ topic: String, _ partition: UInt32) -> String? {
        leaders.withLock { $0[Key(topic: topic, partition: partition)] }
    }

    /// Remembers a leader's address; nil forgets.
    func learn(_ topic: String, _ partition: UInt32, _ address: String?) {
        leaders.withLock { $0[Key(topic: topic, partition: partition)] = address }
    }

    /// Returns true if the caller must look the topic up and then call `endLookup(of:)`, or false if a lookup is in
    /// flight. One lookup finds the leaders of all partitions, which thousands of tasks may need at once.
    func beginLookup(of topic: String) -> Bool { asked.withLock { $0.insert(topic).inserted } }

    func endLookup(of topic: String) { asked.withLock { _ = $0.remove(topic) } }

    /// Waits until the topic's lookup ends, at most until the deadline.
    func waitForLookup(of topic: String, until deadline: ClientClock.Instant, on clock: ClientClock) async {
        while asked.withLock({ $0.contains(topic) }), clock.now < deadline, !Task.isCancelled {
            // A cancelled sleep ends the wait early.
            try? await clock.sleep(for: .milliseconds(2))
        }
    }
}
