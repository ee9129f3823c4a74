// The fault proxy's poll(2) loop: accepts, reads, delays and writes. It stops reading a direction whose buffer is full,
// so a cut or slow link applies backpressure to its sender, as a real link does.
import Base
import Glibc
import LabKit
import LoadCore

/// Owned by the proxy's thread.
struct ProxyLoop: ~Copyable {
    private struct Chunk {
        var bytes: [UInt8]
        var sent = 0
        var due: UInt64
    }

    /// One direction of one connection.
    private struct Flow {
        var from: Int
        var to: Int
        var chunks: [Chunk] = []
        var waitingBytes = 0
        var sourceEnded = false
        var isShut = false
    }

    private enum Phase {
        /// Accepted, but not connected to the server yet. Lasts while a direction is cut.
        case held
        case connecting
        case open
        case closed
    }

    /// Side 0 is the client and side 1 the server; flow n reads from side n.
    private struct Connection {
        var link: Int
        var sockets: [Int32]
        var flows: [Flow]
        var phase = Phase.held
        /// Whether each socket drops incoming packets, because the link from its node is a black hole.
        var areDeaf = [false, false]
    }

    private static var waitingBytesMax: Int { 4 << 20 }
    private static var connectionsMax: Int { 1024 }
    private static var chunkBytes: Int { 64 << 10 }
    private static var pauseNanosecondsMax: UInt64 { 200_000_000 }
    /// poll(2) counts milliseconds. A shorter time is slept in steps of this length, with a look at the sockets in
    /// between.
    private static var stepNanoseconds: UInt64 { 50_000 }
    /// POLLRDHUP of Linux, which Glibc's module does not always show.
    private static var peerClosed: Int16 { 0x2000 }

    private let links: [ProxyLink]
    private let listeners: [Int32]
    private let waking: Int32
    /// Whether each listener drops incoming packets, because its link is a black hole.
    private var areDeaf: [Bool]
    private var connections: [Connection] = []
    private var random: SeededRandom
    private var buffer = [UInt8](repeating: 0, count: ProxyLoop.chunkBytes)
    private var now: UInt64 = 0
    private let bytes: LinkBytes

    init(_ links: [ProxyLink], listeners: [Int32], waking: Int32, seed: UInt64, bytes: LinkBytes) {
        self.bytes = bytes
        areDeaf = links.map { _ in false }
        self.links = links
        self.listeners = listeners
        self.waking = waking
        random = SeededRandom(seed: seed, stream: 4242)
    }

    /// Waits for events or a rule change, then handles the events under the newest rules. Returns false when `current`
    /// returns nil, which stops the proxy.
    mutating func step(_ current: () -> [[LinkRules]]?) -> Bool {
        guard var rules = current() else { return false }
        now = MonotonicClock.now()
        obey(rules)
        connections.removeAll { $0.phase == .closed }
        var polls = [pollfd(fd: waking, events: Int16(POLLIN), revents: 0)]
        polls += listeners.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        let first = polls.count
        var owners: [(connection: Int, side: Int)] = []
        for index in connections.indices {
            for side in 0..<2 {
                let events = interest(index, side, rules)
                guard events != 0 else { continue }
                polls.append(pollfd(fd: connections[index].sockets[side], events: events, revents: 0))
                owners.append((index, side))
            }
        }
        let pause = pause(rules)
        let ready = poll(&polls, nfds_t(polls.count), Int32(pause / 1_000_000))
        guard ready >= 0 else { return true }
        if ready == 0, pause < 1_000_000 { MonotonicClock.sleep(until: now + min(pause, Self.stepNanoseconds)) }
        guard let newest = current() else { return false }
        rules = newest
        now = MonotonicClock.now()
        if polls[0].revents != 0 { drainWakeUps() }
        for (number, owner) in owners.enumerated() where polls[first + number].revents != 0 {
            handle(owner.connection, owner.side, rules)
        }
        obey(rules)
        for index in connections.indices where connections[index].phase == .open { deliver(index, rules) }
        for link in links.indices where polls[1 + link].revents != 0 { accept(link) }
        connections.removeAll { $0.phase == .closed }
        return true
    }

    mutating func close() {
        for index in connections.indices { end(index) }
        for listener in listeners { Glibc.close(listener) }
        Glibc.close(waking)
    }

    private func isCut(_ flow: Flow, _ rules: [[LinkRules]]) -> Bool { rules[flow.from][flow.to].isCut }

    private func interest(_ index: Int, _ side: Int, _ rules: [[LinkRules]]) -> Int16 {
        let connection = connections[index]
        switch connection.phase {
        case .held, .closed: return 0
        case .connecting: return side == 1 ? Int16(POLLOUT) : 0
        case .open: break
        }
        var events: Int32 = 0
        if isReadable(connection.flows[side], rules) { events |= POLLIN }
        let incoming = connection.flows[1 - side]
        if let chunk = incoming.chunks.first, chunk.due <= now, !isCut(incoming, rules) {
            events |= POLLOUT
        }
        return Int16(events)
    }

    private func isReadable(_ flow: Flow, _ rules: [[LinkRules]]) -> Bool {
        !flow.sourceEnded && flow.waitingBytes < Self.waitingBytesMax && !isCut(flow, rules)
    }

    /// Nanoseconds until the next delayed chunk is due.
    private func pause(_ rules: [[LinkRules]]) -> UInt64 {
        var pause = Self.pauseNanosecondsMax
        for connection in connections {
            for flow in connection.flows where !isCut(flow, rules) {
                guard let due = flow.chunks.first?.due, due > now else { continue }
                pause = min(pause, due - now)
            }
        }
        return pause
    }

    /// Applies cuts: a black hole drops incoming packets, a closing cut ends connections, and waiting connections
    /// without a cut connect to their servers.
    private mutating func obey(_ rules: [[LinkRules]]) {
        for link in links.indices {
            let isDeaf = [rules[links[link].from][links[link].to], rules[links[link].to][links[link].from]]
                .contains { $0.cut == .blackHole }
            if isDeaf != areDeaf[link], Deafness.set(isDeaf, on: listeners[link]) { areDeaf[link] = isDeaf }
        }
        for index in connections.indices { obey(index, rules) }
    }

    private mutating func obey(_ index: Int, _ rules: [[LinkRules]]) {
        guard connections[index].phase != .closed else { return }
        let cuts = connections[index].flows.map { rules[$0.from][$0.to].cut }
        if cuts.contains(.closed) { return end(index) }
        for side in 0..<2 where connections[index].sockets[side] >= 0 {
            let isDeaf = cuts[side] == .blackHole
            if isDeaf != connections[index].areDeaf[side], Deafness.set(isDeaf, on: connections[index].sockets[side]) {
                connections[index].areDeaf[side] = isDeaf
            }
        }
        if connections[index].phase == .held { call(index, cuts) }
    }

    private func drainWakeUps() {
        var bytes = [UInt8](repeating: 0, count: 64)
        while recv(waking, &bytes, bytes.count, Int32(MSG_DONTWAIT)) > 0 {}
    }

    private mutating func accept(_ link: Int) {
        let socket = Glibc.accept(listeners[link], nil, nil)
        guard socket >= 0 else { return }
        guard connections.count < Self.connectionsMax else {
            Glibc.close(socket)
            return
        }
        SocketAddress.prepare(socket)
        let (from, to) = (links[link].from, links[link].to)
        connections.append(
            Connection(
                link: link, sockets: [socket, -1], flows: [Flow(from: from, to: to), Flow(from: to, to: from)]))
    }

    /// Connects to the server once no direction is cut, unless the client has closed its connection meanwhile.
    private mutating func call(_ index: Int, _ cuts: [LinkCut?]) {
        if hasLeft(connections[index].sockets[0]) { return end(index) }
        guard cuts.allSatisfy({ $0 == nil }) else { return }
        let socket = links[connections[index].link].target.beginConnect()
        connections[index].sockets[1] = socket
        connections[index].phase = .connecting
        if socket < 0 { end(index) }
    }

    /// Whether the other end has closed its connection.
    private func hasLeft(_ socket: Int32) -> Bool {
        var waiting = pollfd(fd: socket, events: Self.peerClosed, revents: 0)
        return poll(&waiting, 1, 0) == 1
    }

    private mutating func handle(_ index: Int, _ side: Int, _ rules: [[LinkRules]]) {
        if connections[index].phase == .connecting {
            var code: Int32 = 0
            var size = socklen_t(MemoryLayout<Int32>.size)
            getsockopt(connections[index].sockets[1], SOL_SOCKET, SO_ERROR, &code, &size)
            if code == 0 { connections[index].phase = .open } else { end(index) }
            return
        }
        guard connections[index].phase == .open else { return }
        let flow = connections[index].flows[side]
        guard isReadable(flow, rules) else { return }
        let count = recv(connections[index].sockets[side], &buffer, buffer.count, Int32(MSG_DONTWAIT))
        if count > 0 {
            let rule = rules[flow.from][flow.to]
            if rule.resetsPerMillion > 0, random.below(1_000_000) < rule.resetsPerMillion { return end(index) }
            connections[index].flows[side].chunks.append(
                Chunk(bytes: Array(buffer[..<count]), due: now + rule.delay(&random)))
            connections[index].flows[side].waitingBytes += count
            bytes.add(count, from: flow.from, to: flow.to)
        } else if count == 0 {
            connections[index].flows[side].sourceEnded = true
        } else if errno != EAGAIN, errno != EINTR {
            end(index)
        }
    }

    /// Writes what is due, and passes on the end of a stream.
    private mutating func deliver(_ index: Int, _ rules: [[LinkRules]]) {
        for side in 0..<2 {
            guard !isCut(connections[index].flows[side], rules) else { continue }
            guard deliver(index, side) else { return end(index) }
            let flow = connections[index].flows[side]
            if flow.sourceEnded, flow.chunks.isEmpty, !flow.isShut {
                shutdown(connections[index].sockets[1 - side], Int32(SHUT_WR))
                connections[index].flows[side].isShut = true
            }
        }
        if connections[index].flows.allSatisfy(\.isShut) { end(index) }
    }

    /// - Returns: false when the receiver is gone.
    private mutating func deliver(_ index: Int, _ side: Int) -> Bool {
        let socket = connections[index].sockets[1 - side]
        while let chunk = connections[index].flows[side].chunks.first, chunk.due <= now {
            let count = chunk.bytes[chunk.sent...].withUnsafeBytes {
                send(socket, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT))
            }
            if count < 0 { return errno == EAGAIN || errno == EINTR }
            connections[index].flows[side].waitingBytes -= count
            if chunk.sent + count < chunk.bytes.count {
                connections[index].flows[side].chunks[0].sent += count
            } else {
                connections[index].flows[side].chunks.removeFirst()
            }
        }
        return true
    }

    /// Ends both sides at once. Shut down first: a child process may have inherited the descriptor.
    private mutating func end(_ index: Int) {
        for socket in connections[index].sockets where socket >= 0 {
            shutdown(socket, Int32(SHUT_RDWR))
            Glibc.close(socket)
        }
        connections[index].sockets = [-1, -1]
        connections[index].phase = .closed
    }
}
