// Limits requests and bytes a second by client address, by user and for the whole node, and connections by user. All
// front ends share the buckets. A refused request must never count: a client that retries would stay refused for ever.
import Base
import ServerConfig
import Synchronization

/// How a request counts against the rates of bytes.
package enum ByteCharge: Sendable {
    /// It has this many bytes, and is refused while such a rate is used up.
    case limited(Int)
    /// No rate of bytes refuses it.
    case exempt
}

/// The rate and connection limits of one node.
package final class RequestLimits: Sendable {
    private struct Buckets {
        private var requests: RateTable
        private var bytes: RateTable

        init(_ rate: AccessSettings.Rate) {
            requests = RateTable(perSecond: rate.requests)
            bytes = RateTable(perSecond: rate.bytes)
        }

        /// The unit that is used up; nil if none is.
        func exhausted(_ name: String?, requests count: Int, withBytes: Bool, now: UInt64) -> String? {
            guard let name else { return nil }
            if count > 0, requests.isFull(name, now: now) { return "requests" }
            return withBytes && bytes.isFull(name, now: now) ? "bytes" : nil
        }

        func timeUntilWithinRates(_ name: String?, withBytes: Bool, now: UInt64) -> UInt64 {
            guard let name else { return 0 }
            return max(
                requests.timeUntilWithinRates(name, now: now),
                withBytes ? bytes.timeUntilWithinRates(name, now: now) : 0)
        }

        mutating func add(requests count: Int, bytes byteCount: Int, to name: String?, now: UInt64) {
            guard let name else { return }
            requests.add(count, to: name, now: now)
            bytes.add(byteCount, to: name, now: now)
        }
    }

    private struct State {
        var client, user, node: Buckets

        mutating func add(requests: Int, bytes: Int, host: String, user name: String?, now: UInt64) {
            client.add(requests: requests, bytes: bytes, to: host, now: now)
            user.add(requests: requests, bytes: bytes, to: name, now: now)
            node.add(requests: requests, bytes: bytes, to: "", now: now)
        }
    }

    /// Whether any rate is limited.
    let hasRates: Bool
    /// Whether the size of a message matters.
    package let countsBytes: Bool
    /// The lowest rate of bytes for a user, and for any other caller; `Int.max` without one.
    let bytesPerSecond: (user: Int, other: Int)
    private let userConnectionsMax: Int
    private let now: @Sendable () -> UInt64
    private let state: Mutex<State>
    /// The open connections on which each user has signed in; empty if their number is not limited.
    private let connections = Mutex<[String: Set<ObjectIdentifier>]>([:])

    init(_ settings: AccessSettings, now: @escaping @Sendable () -> UInt64) {
        let rates = [settings.clientRate, settings.userRate, settings.nodeRate]
        hasRates = rates.contains { $0 != AccessSettings.Rate() }
        countsBytes = rates.contains { $0.bytes > 0 }
        let bytes = rates.map { $0.bytes == 0 ? Int.max : Int(clamping: $0.bytes) }
        bytesPerSecond = (min(bytes[0], bytes[1], bytes[2]), min(bytes[0], bytes[2]))
        userConnectionsMax = settings.userConnectionsMax
        self.now = now
        state = Mutex(State(client: Buckets(rates[0]), user: Buckets(rates[1]), node: Buckets(rates[2])))
    }

    /// Counts requests and bytes if no bucket is full.
    /// - Parameter isUrgent: the node's own limit does not apply, so that operators can see and end an overload.
    /// - Returns: the refusal, or nil.
    package func admit(requests: Int, bytes charge: ByteCharge, host: String, user: String?, isUrgent: Bool = false)
        -> AccessRefusal?
    {
        guard hasRates else { return nil }
        let now = now()
        let (bytes, withBytes) = if case .limited(let bytes) = charge { (bytes, true) } else { (0, false) }
        let limit: String? = state.withLock { state in
            func exhausted(_ buckets: Buckets, _ name: String?) -> String? {
                buckets.exhausted(name, requests: requests, withBytes: withBytes, now: now)
            }
            if let unit = exhausted(state.client, host) { return "client-" + unit }
            if let unit = exhausted(state.user, user) { return "user-" + unit }
            if !isUrgent, let unit = exhausted(state.node, "") { return unit }
            state.add(requests: requests, bytes: bytes, host: host, user: user, now: now)
            return nil
        }
        return limit.map {
            AccessRefusal(.limited, "the rate of --limit-\($0) is reached; nothing was stored; slow down and try again")
        }
    }

    /// Nanoseconds until no bucket of this client is full.
    func timeUntilWithinRates(host: String, user: String?, withBytes: Bool = true) -> UInt64 {
        guard hasRates else { return 0 }
        let now = now()
        return state.withLock {
            max(
                $0.client.timeUntilWithinRates(host, withBytes: withBytes, now: now),
                $0.user.timeUntilWithinRates(user, withBytes: withBytes, now: now),
                $0.node.timeUntilWithinRates("", withBytes: withBytes, now: now))
        }
    }

    /// Counts bytes of a request that was admitted, or of its answer.
    package func count(bytes: Int, host: String, user: String?) {
        guard countsBytes, bytes > 0 else { return }
        let now = now()
        state.withLock { $0.add(requests: 0, bytes: bytes, host: host, user: user, now: now) }
    }

    /// Counts a connection for a user until it closes; false if the user has too many others.
    package func admit(_ connection: AcceptedConnection, of user: String) -> Bool {
        guard userConnectionsMax > 0 else { return true }
        let id = ObjectIdentifier(connection)
        let (isAdmitted, isNew) = connections.withLock { connections in
            if connections[user]?.contains(id) == true { return (true, false) }
            guard connections[user]?.count ?? 0 < userConnectionsMax else { return (false, false) }
            connections[user, default: []].insert(id)
            return (true, true)
        }
        guard isNew else { return isAdmitted }
        connection.whenClosed { [self] in
            connections.withLock { connections in
                connections[user]?.remove(ObjectIdentifier(connection))
                if connections[user]?.isEmpty == true { connections[user] = nil }
            }
        }
        return true
    }
}
