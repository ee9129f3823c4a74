// Counts connections against their limits, and chooses which unauthenticated connection is evicted: the oldest one of
// the address that has most of them. So a flood from one machine displaces only itself. It must never choose an
// authenticated connection. It touches no socket: the caller ends the connections that it returns.
import ServerConfig

/// The counts of a ``ConnectionGate``.
struct ConnectionTable {
    /// Unauthenticated connections by address, oldest first.
    private struct Unauthenticated {
        private(set) var byHost: [String: [AcceptedConnection]] = [:]
        private(set) var count = 0

        mutating func add(_ connection: AcceptedConnection) {
            byHost[connection.host, default: []].append(connection)
            count += 1
        }

        mutating func remove(_ connection: AcceptedConnection) {
            guard let place = byHost[connection.host]?.firstIndex(where: { $0 === connection }) else { return }
            byHost[connection.host]?.remove(at: place)
            if byHost[connection.host]?.isEmpty == true { byHost[connection.host] = nil }
            count -= 1
        }

        /// - Complexity: linear in the number of unauthenticated connections, which is bounded.
        func victim(where isEligible: (AcceptedConnection) -> Bool = { _ in true }) -> AcceptedConnection? {
            var worst: (count: Int, connection: AcceptedConnection)?
            for unauthenticated in byHost.values {
                guard let oldest = unauthenticated.first(where: isEligible) else { continue }
                if let worst, (unauthenticated.count, worst.connection.id) < (worst.count, oldest.id) { continue }
                worst = (unauthenticated.count, oldest)
            }
            return worst?.connection
        }
    }

    private let limits: ConnectionLimits
    private var silent = Unauthenticated()
    private var speaking = Unauthenticated()
    private var admitted: Set<UInt64> = []
    private var admittedByHost: [String: Int] = [:]
    private var longHeads: Set<UInt64> = []

    init(limits: ConnectionLimits) { self.limits = limits }

    var unauthenticatedCount: Int { silent.count + speaking.count }

    /// Adds an unauthenticated connection, or notes that a silent one has sent its first bytes. Returns the connection
    /// to evict for it, if any.
    mutating func addUnauthenticated(_ connection: AcceptedConnection, hasSpoken: Bool) -> AcceptedConnection? {
        var victim: AcceptedConnection?
        if hasSpoken {
            silent.remove(connection)
            if speaking.count >= limits.speakingUnauthenticatedMax { victim = speaking.victim() }
            speaking.add(connection)
        } else {
            if silent.count >= limits.silentUnauthenticatedMax { victim = silent.victim() }
            silent.add(connection)
        }
        if let victim { remove(victim) }
        return victim
    }

    /// Counts a client's connection, once. At a limit it gets the place of an unauthenticated connection, if one holds
    /// a place.
    mutating func admit(_ connection: AcceptedConnection) -> (isAdmitted: Bool, victim: AcceptedConnection?) {
        if admitted.contains(connection.id) { return (true, nil) }
        let host = connection.host
        let isHostFull = limits.clientConnectionsMax > 0 && admittedByHost[host] ?? 0 >= limits.clientConnectionsMax
        var victim: AcceptedConnection?
        if isHostFull || limits.connectionsMax > 0 && admitted.count >= limits.connectionsMax {
            victim = speaking.victim { admitted.contains($0.id) && (!isHostFull || $0.host == host) }
            guard let victim else { return (false, nil) }
            remove(victim)
        }
        admitted.insert(connection.id)
        admittedByHost[host, default: 0] += 1
        return (true, victim)
    }

    /// Whether an unauthenticated connection may send a long HTTP head.
    mutating func allowLongHead(_ connection: AcceptedConnection) -> Bool {
        longHeads.count < ConnectionLimits.longHeadsMax && longHeads.insert(connection.id).inserted
    }

    /// Notes that a connection has authenticated.
    mutating func trust(_ connection: AcceptedConnection) {
        silent.remove(connection)
        speaking.remove(connection)
        longHeads.remove(connection.id)
    }

    mutating func remove(_ connection: AcceptedConnection) {
        trust(connection)
        guard admitted.remove(connection.id) != nil, let count = admittedByHost[connection.host] else { return }
        admittedByHost[connection.host] = count > 1 ? count - 1 : nil
    }
}
