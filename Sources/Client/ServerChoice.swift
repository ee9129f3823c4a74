// Chooses the server for a request that any server can take. The endpoints take turns, except those that have just
// failed. If all have, the other members of the cluster stand in. A choice is never refused.
internal import Synchronization

final class ServerChoice: Sendable {
    private struct State {
        /// The members that are no endpoints, from the newest metadata.
        var members: [String] = []
        /// When each failed server may be chosen again.
        var avoided: [String: ClientClock.Instant] = [:]
        var cursor = 0
    }

    /// The shortest time for which a failed server is passed over. Three times its failed attempt's duration is added.
    private static let avoidanceMin = Duration.seconds(1)
    /// The longest time for which a failed server is passed over.
    private static let avoidanceMax = Duration.seconds(10)

    private let endpoints: [String]
    private let clock: ClientClock
    private let state = Mutex(State())

    init(endpoints: [String], clock: ClientClock) {
        self.endpoints = endpoints
        self.clock = clock
    }

    func next() -> String {
        state.withLock { state in
            let cursor = state.cursor
            state.cursor = cursor == .max ? 0 : cursor + 1
            if state.avoided.isEmpty { return endpoints[cursor % endpoints.count] }
            let now = clock.now
            state.avoided = state.avoided.filter { $0.value > now }
            for servers in [endpoints, state.members] {
                let usable = servers.filter { state.avoided[$0] == nil }
                if !usable.isEmpty { return usable[cursor % usable.count] }
            }
            return (endpoints + state.members).min { state.avoided[$0] ?? now < state.avoided[$1] ?? now }
                ?? endpoints[0]
        }
    }

    func isAvoided(_ address: String) -> Bool { state.withLock { $0.avoided[address] }.map { $0 > clock.now } ?? false }

    /// Passes over a server for a while. The longer its failed attempt took, the longer the while.
    func avoid(_ address: String, afterAttemptSince begun: ClientClock.Instant) {
        let now = clock.now
        let end = now + min(Self.avoidanceMin + (now - begun) * 3, Self.avoidanceMax)
        state.withLock { state in
            guard endpoints.contains(address) || state.members.contains(address) else { return }
            state.avoided[address] = max(state.avoided[address] ?? end, end)
        }
    }

    /// Remembers the addresses of all members.
    func learn(members: [String]) {
        // In a cluster of one node, that member is the endpoint, perhaps under another name.
        let others = members.count > 1 ? members.filter { !endpoints.contains($0) } : []
        state.withLock { $0.members = others }
    }
}
