// A wire of non-blocking connections on the load's own thread. Requests go to the endpoints in turn. Those that are due
// together on one connection leave in one write. Connections move to the leader if the route has a watch.

/// The protocol of one connection. It turns requests into bytes and bytes into replies, and touches no socket.
protocol Dialect: AnyObject {
    func send(_ request: Request, of client: Int, on connection: Connection) throws
    /// Writes the requests that it has collected.
    func drain(to connection: Connection) throws
    /// Calls `answer` with each whole reply and its client. If it throws, the connection is of no more use.
    /// - Returns: the number of bytes that it has consumed.
    func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, Reply) -> Void) throws -> Int
}

extension Dialect {
    func drain(to connection: Connection) {}

    func unsupported(by name: String) -> LoadGenError { .usage("\(name) has no request for this operation") }
}

final class SocketWire: Wire {
    private struct Link {
        var endpoint: Int
        /// Nil unless the connection is open.
        var dialect: (any Dialect)?
        /// When to connect again; 0 unless the link is waiting to connect.
        var connectAt: UInt64 = 0
        var wasOpen: Bool = false
        var hasOutput: Bool = false
        /// It takes no more requests, and moves to another endpoint when it has its replies.
        var isLeaving: Bool = false
    }

    /// The pause before a broken connection tries the next endpoint, or the same one again.
    private static let pauseNanoseconds: (next: UInt64, same: UInt64) = (5_000_000, 20_000_000)

    /// After this long without a reply, the watch looks for another leader.
    private static let silenceNanoseconds: UInt64 = 50_000_000

    private let route: Route
    private let watch: LeaderWatch?
    /// The watch's version that the links have followed; nil while some are still leaving.
    private var followed: Int?
    private let connections: ConnectionSet
    private let newDialect: () -> any Dialect
    /// Requests in flight on one connection.
    private let depth: Int
    private var links: [Link]
    /// For each endpoint, its open connections. A connection appears once for each further request that it can accept.
    private var free: [[Int]]
    private var freeCount: Int = 0
    private var nextEndpoint: Int = 0
    /// For each client, the connection of its last request, and whether that is still in flight.
    private var requests: [(slot: Int, isOpen: Bool)]
    private var withOutput: [Int] = []
    /// Clients whose connection broke, and that have not been told yet.
    private var lost: [Int] = []
    private var nextConnect: UInt64
    /// The next slot to check, and the time of the last wait that found a socket ready.
    private var ready: (slot: Int, time: UInt64)
    private(set) var unconnected: Int
    private(set) var problem: String?

    init(
        _ route: Route, clients: Int, connections count: Int, handshake: Connection.Handshake,
        dialect: @escaping () -> any Dialect
    ) throws(LoadGenError) {
        try DescriptorLimit.require(connections: count)
        (self.route, watch) = (route, route.watch)
        newDialect = dialect
        depth = (clients + count - 1) / count
        let incomingBytes = depth > 1 ? 64 << 10 : 4096
        connections = ConnectionSet(
            (0..<count).map { _ in Connection(handshake, incomingBytes: incomingBytes) }, host: route.host)
        let start = route.host.now()
        let first = route.firstEndpoints
        links = (0..<count).map { Link(endpoint: first[$0 % first.count], connectAt: start) }
        free = route.endpoints.map { _ in [] }
        requests = Array(repeating: (0, false), count: clients)
        (nextConnect, ready, unconnected) = (start, (count, start), count)
    }

    var hasCapacity: Bool { freeCount > 0 }

    func now() -> UInt64 { route.host.now() }

    func send(_ request: Request, of client: Int, isRetry: Bool) throws {
        precondition(freeCount > 0, "a loop sends only what the wire can take")
        var endpoint = isRetry ? (links[requests[client].slot].endpoint + 1) % free.count : nextEndpoint
        if !isRetry { nextEndpoint = (nextEndpoint + 1) % free.count }
        while free[endpoint].isEmpty { endpoint = (endpoint + 1) % free.count }
        let slot = free[endpoint].removeLast()
        freeCount -= 1
        requests[client] = (slot, true)
        try links[slot].dialect?.send(request, of: client, on: connections[slot])
        noteOutput(slot)
    }

    func cancel(_ client: Int) {
        if requests[client].isOpen { fail(requests[client].slot, "gave no answer in time") }
        lost.removeAll { $0 == client }
    }

    /// Returns after each connection's replies, so that its next requests leave before other replies are read.
    func exchange(until deadline: UInt64, _ answer: (Int, Reply, UInt64) throws -> Void) throws {
        try flush()
        if let watch, watch.version != followed { follow(watch) }
        guard lost.isEmpty else {
            let clients = lost
            lost = []
            for client in clients { try answer(client, .unknown(problem ?? "a connection failed"), now()) }
            return
        }
        if try handleNextReady(answer) { return }
        if nextConnect != .max { connectAgain() }
        guard connections.wait(until: min(deadline, nextConnect)) else { return noteSilence() }
        ready = (0, now())
        _ = try handleNextReady(answer)
    }

    func close() {
        for slot in links.indices { connections.close(slot) }
    }

    private func noteSilence() {
        let now = now()
        if !requests.contains(where: \.isOpen) { ready.time = now }
        if now > ready.time + Self.silenceNanoseconds { watch?.doubt() }
    }

    /// Moves the connections that are not at the leader. Their requests end first, unless their server hangs.
    private func follow(_ watch: LeaderWatch) {
        followed = watch.version
        let wanted = watch.wanted
        guard wanted != nil || links.contains(where: \.isLeaving) else { return }
        let busy = Set(requests.lazy.filter(\.isOpen).map(\.slot))
        for slot in links.indices where links[slot].isLeaving || wanted ?? links[slot].endpoint != links[slot].endpoint
        {
            withdraw(slot)
            links[slot].isLeaving = true
            guard !busy.contains(slot) || watch.isHung(links[slot].endpoint) else {
                followed = nil
                continue
            }
            if busy.contains(slot) { problem = "\(route.endpoints[links[slot].endpoint]) no longer answers" }
            reconnect(slot, to: wanted ?? links[slot].endpoint, after: 0)
        }
    }

    private func noteOutput(_ slot: Int) {
        guard !links[slot].hasOutput else { return }
        links[slot].hasOutput = true
        withOutput.append(slot)
    }

    private func flush() throws {
        while let slot = withOutput.popLast() {
            links[slot].hasOutput = false
            guard let dialect = links[slot].dialect else { continue }
            try dialect.drain(to: connections[slot])
            if !connections.send(slot) { fail(slot) }
        }
    }

    private func handleNextReady(_ answer: (Int, Reply, UInt64) throws -> Void) throws -> Bool {
        var slot = ready.slot
        let count = links.count
        while slot < count, !connections.isReady(slot) { slot += 1 }
        ready.slot = min(slot + 1, count)
        guard slot < count else { return false }
        switch connections.handle(slot) {
        case .nothing: break
        case .opened: open(slot)
        case .broken(let refusal): fail(slot, refusal.map { "was refused: \($0)" })
        case .received(let isAlive):
            try receive(slot, answer)
            if !isAlive, links[slot].dialect != nil { fail(slot) }
        }
        return true
    }

    private func open(_ slot: Int) {
        if !links[slot].wasOpen { unconnected -= 1 }
        (links[slot].wasOpen, links[slot].dialect) = (true, newDialect())
        free[links[slot].endpoint] += repeatElement(slot, count: depth)
        freeCount += depth
        noteOutput(slot)
    }

    private func receive(_ slot: Int, _ answer: (Int, Reply, UInt64) throws -> Void) throws {
        let (connection, endpoint, time) = (connections[slot], links[slot].endpoint, ready.time)
        let isKept = !links[slot].isLeaving
        var thrown: (any Error)?
        do {
            let count = try links[slot].dialect?.receive(connection.received) { client, reply in
                requests[client].isOpen = false
                if isKept {
                    free[endpoint].append(slot)
                    freeCount += 1
                }
                if case .tryAgain = reply { watch?.doubt() }
                do { try answer(client, reply, time) } catch { thrown = thrown ?? error }
            }
            connection.consume(bytes: count ?? 0)
            // HTTP/2 has frames of its own to answer.
            if depth > 1 || route.language != .resp { noteOutput(slot) }
        } catch {
            fail(slot, "failed: \(error)")
        }
        if let thrown { throw thrown }
    }

    /// Closes a connection. The requests on it have an unknown outcome.
    private func fail(_ slot: Int, _ reason: String? = nil) {
        let endpoint = links[slot].endpoint
        problem = connections[slot].tlsRefusal ?? "the connection to \(route.endpoints[endpoint]) \(reason ?? "failed")"
        watch?.doubt(endpoint)
        if route.keepsEndpoints { return reconnect(slot, to: endpoint, after: Self.pauseNanoseconds.same) }
        reconnect(slot, to: (endpoint + 1) % free.count, after: Self.pauseNanoseconds.next)
    }

    /// Lets a connection take no more requests.
    private func withdraw(_ slot: Int) {
        guard links[slot].dialect != nil, !links[slot].isLeaving else { return }
        freeCount -= free[links[slot].endpoint].count { $0 == slot }
        free[links[slot].endpoint].removeAll { $0 == slot }
    }

    private func reconnect(_ slot: Int, to endpoint: Int, after pause: UInt64) {
        withdraw(slot)
        connections.close(slot)
        if links[slot].dialect != nil {
            for client in requests.indices where requests[client] == (slot, true) {
                requests[client].isOpen = false
                lost.append(client)
            }
        }
        links[slot] = Link(endpoint: endpoint, connectAt: now() + pause, wasOpen: links[slot].wasOpen)
        nextConnect = min(nextConnect, links[slot].connectAt)
    }

    private func connectAgain() {
        let now = now()
        guard nextConnect <= now else { return }
        nextConnect = .max
        for slot in links.indices where links[slot].connectAt > 0 {
            guard links[slot].connectAt <= now else {
                nextConnect = min(nextConnect, links[slot].connectAt)
                continue
            }
            links[slot].connectAt = 0
            if !connections.connect(slot, to: route.endpoints[links[slot].endpoint]) { fail(slot) }
        }
    }
}
