// Key-value servers in simulated time. They run inside the load loop's waits, behind socket pairs, which deliver at
// once. Time passes only when the loop has nothing to do, so a test can calculate every time that the loop reports.
import Glibc
import LabKit
import Synchronization

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

/// Nanoseconds.
func milliseconds(_ count: some BinaryInteger) -> UInt64 { UInt64(count) * 1_000_000 }

/// The servers share their values. Each thread has a time of its own, which begins at `start`.
final class SimulatedServers: LoopHost {
    struct Request {
        var server: Int
        var command: String
        var words: [[UInt8]]
        /// Counts the requests to all servers, from 1.
        var number: Int
        /// Since `start`, as all times of a script are.
        var time: UInt64
        /// When the thread's request before this one is answered.
        var previousAnswer: UInt64
    }

    enum Answer: Sendable {
        /// Do what was asked.
        case honest
        /// Send these bytes instead.
        case text(String)
        /// Say OK to a write and forget it.
        case lose
        /// Close the connection without an answer.
        case hangUp
        case silence
    }

    struct Script {
        var answer: @Sendable (Request) -> Answer = { _ in .honest }
        var answerTime: @Sendable (Request) -> UInt64 = { $0.time + milliseconds(10) }
        /// When servers end, by their number. Their connections close, and they refuse new ones.
        var deaths: [Int: UInt64] = [:]
        /// The loop's thread does not run in this time.
        var stall: Range<UInt64> = 0..<0
    }

    private struct Connection {
        var server: Int
        var socket: Int32
        var received: [UInt8] = []
        /// Nil bytes close the connection.
        var reply: (due: UInt64, bytes: [UInt8]?)?
    }

    private struct Timeline {
        var time: UInt64 = 0
        var previousAnswer: UInt64 = 0
        var connections: [Connection] = []
    }

    private struct Store {
        var values: [[UInt8]: [UInt8]] = [:]
        var requests: [Request] = []
    }

    static let start = milliseconds(1_000_000)

    /// Nothing connects to these addresses: the port only names a server.
    let endpoints: [SocketAddress]
    private let script: Script
    private let timelines = Mutex<[pthread_t: Timeline]>([:])
    private let store = Mutex(Store())

    init(count: Int = 1, _ script: Script = Script()) throws {
        endpoints = try (1...count).map { try SocketAddress(host: "127.0.0.1", port: UInt16($0)) }
        self.script = script
    }

    deinit {
        timelines.withLock { for connection in $0.values.flatMap(\.connections) { close(connection.socket) } }
    }

    var keyCount: Int { store.withLock { $0.values.count } }
    var requests: [Request] { store.withLock { $0.requests } }
    /// The time of the calling thread, since `start`.
    var elapsed: UInt64 { withTimeline { $0.time } }

    func now() -> UInt64 { Self.start + elapsed }

    func beginConnect(to address: SocketAddress) -> Int32 {
        withTimeline { timeline in
            let server = Int(address.port) - 1
            guard isAlive(server, at: timeline.time) else { return -1 }
            var ends: [Int32] = [-1, -1]
            let kind = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
            precondition(socketpair(AF_UNIX, kind, 0, &ends) == 0, "the test has no descriptors left")
            timeline.connections.append(Connection(server: server, socket: ends[1]))
            return ends[0]
        }
    }

    func wait(until deadline: UInt64, poll: (UInt64) -> Bool) -> Bool {
        withTimeline { receive(&$0) }
        if poll(0) { return true }
        withTimeline { timeline in
            let deaths = script.deaths.values.filter { $0 > timeline.time }
            let events = timeline.connections.compactMap { $0.reply?.due } + deaths
            timeline.time = max(timeline.time, min(deadline - Self.start, events.min() ?? .max))
            if script.stall.contains(timeline.time) { timeline.time = script.stall.upperBound }
            deliver(&timeline)
        }
        return poll(0)
    }

    private func withTimeline<Value: Sendable>(_ body: (inout Timeline) -> Value) -> Value {
        timelines.withLock { body(&$0[pthread_self(), default: Timeline()]) }
    }

    private func isAlive(_ server: Int, at time: UInt64) -> Bool { time < script.deaths[server] ?? .max }

    /// Takes the requests that the loop has sent. A connection has one at a time.
    private func receive(_ timeline: inout Timeline) {
        var chunk = [UInt8](repeating: 0, count: 4096)
        for place in timeline.connections.indices where timeline.connections[place].reply == nil {
            let count = recv(timeline.connections[place].socket, &chunk, chunk.count, 0)
            if count == 0 { timeline.connections[place].reply = (timeline.time, nil) }
            guard count > 0 else { continue }
            timeline.connections[place].received += chunk[..<count]
            guard let (words, _) = RESPRequest.parse(timeline.connections[place].received) else { continue }
            timeline.connections[place].received = []
            let request = store.withLock { [server = timeline.connections[place].server, timeline] store in
                let request = Request(
                    server: server, command: String(decoding: words[0], as: UTF8.self), words: words,
                    number: store.requests.count + 1, time: timeline.time, previousAnswer: timeline.previousAnswer)
                store.requests.append(request)
                return request
            }
            timeline.previousAnswer = script.answerTime(request)
            timeline.connections[place].reply = (timeline.previousAnswer, reply(to: request, words))
        }
    }

    private func reply(to request: Request, _ words: [[UInt8]]) -> [UInt8]? {
        switch script.answer(request) {
        case .text(let text): return Array(text.utf8)
        case .lose: return Array("+OK\r\n".utf8)
        case .hangUp: return nil
        case .silence: return []
        case .honest where request.command == "SET":
            store.withLock { $0.values[words[1]] = words[2] }
            return Array("+OK\r\n".utf8)
        case .honest where request.command == "DEL":
            let count = store.withLock { store in
                words.dropFirst().count { store.values.removeValue(forKey: $0) != nil }
            }
            return Array(":\(count)\r\n".utf8)
        case .honest:
            guard let value = store.withLock({ $0.values[words[1]] }) else { return Array("$-1\r\n".utf8) }
            return Array("$\(value.count)\r\n".utf8) + value + Array("\r\n".utf8)
        }
    }

    /// Sends the replies that are due, and closes the connections that end.
    private func deliver(_ timeline: inout Timeline) {
        let time = timeline.time
        timeline.connections = timeline.connections.compactMap { connection in
            var connection = connection
            if !isAlive(connection.server, at: time) { connection.reply = (time, nil) }
            guard let reply = connection.reply, reply.due <= time else { return connection }
            guard let bytes = reply.bytes else {
                // Shut down first: a child process that another test starts may hold the descriptor for a moment.
                shutdown(connection.socket, Int32(SHUT_RDWR))
                close(connection.socket)
                return nil
            }
            _ = send(connection.socket, bytes, bytes.count, Int32(MSG_NOSIGNAL))
            connection.reply = nil
            return connection
        }
    }
}

extension SimulatedServers {
    /// One server that answers each request after 10 ms.
    convenience init(answer: @escaping @Sendable (Request) -> Answer) throws {
        try self.init(Script(answer: answer))
    }

    /// One server that follows a script of the self-test.
    convenience init(following script: ServerScript) throws {
        try self.init(Script(answerTime: { script.answerTime($0.time, previous: $0.previousAnswer, epoch: 0) }))
    }

    var route: Route {
        var route = Route(.resp, endpoints)
        route.host = self
        return route
    }

    func openLoop(writes: UInt32, perSecond: Double, connections: Int = 32) -> OfferedWrites {
        var load = OfferedWrites(
            endpoints, connections: connections, perSecond: perSecond, keys: 0..<writes,
            codec: KeyValueCodec(seed: 12, valueBytes: 32))
        load.route.host = self
        return load
    }

    /// Four clients on two threads, for 200 ms.
    var scenario: KeyValuePlan {
        KeyValuePlan(
            route: route, target: "a test", clients: 4, threads: 2, warmupSeconds: 0, windowSeconds: 0.2, seed: 5)
    }
}

extension OfferedWrites {
    /// In the order in which they were due.
    var acknowledged: [Acknowledgement] { control.acknowledgements(since: 0).sorted { $0.due < $1.due } }
}

extension Acknowledgement {
    var waited: UInt64 { completed - due }

    /// From milliseconds since the start of the simulation.
    static func at(_ due: Int, _ completed: Int) -> Self {
        Self(
            due: SimulatedServers.start + milliseconds(due),
            completed: SimulatedServers.start + milliseconds(completed))
    }
}
