// Requests that arrived while their coordinator was opening or electing a leader. The service's poll retries them for a
// short time. A request never waits here if another node is known to lead.

struct EarlyRequests: Sendable {
    /// Tries the request again, or gives it up.
    typealias Request = @Sendable (_ isOver: Bool) -> Void

    /// Nanoseconds for which one request is tried again, before it gets `COORDINATOR_NOT_AVAILABLE`. An election with
    /// default timeouts usually takes less, and a client that was cut off together with this node should soon ask
    /// another.
    static let timeout: UInt64 = 500_000_000
    /// Requests that may wait; the next one is refused at once.
    private static let countMax = 10_000

    private var requests: [Request] = []

    /// - Returns: false when too many wait already.
    mutating func insert(_ request: @escaping Request) -> Bool {
        guard requests.count < Self.countMax else { return false }
        requests.append(request)
        return true
    }

    mutating func take() -> [Request] {
        defer { requests = [] }
        return requests
    }
}
