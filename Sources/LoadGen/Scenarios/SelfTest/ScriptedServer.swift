// A key-value server whose answers come at times that are known beforehand, so that what LoadGen reports of it can be
// compared with the truth. Real sockets, one thread, a dictionary.
import Base
import Glibc
import LabCluster
import LabKit
package import LoadCore
import Synchronization

/// When and how the server answers.
package struct ServerScript: Sendable {
    /// From a request to its answer.
    package var serviceSeconds: Double
    /// Each cycle begins with a pause of this length. Replies due during the pause are sent when it ends.
    package var pauseSeconds: Double
    package var cycleSeconds: Double
    /// The maximum reply rate.
    package var answersPerSecond: Double
    /// The number of the write that is acknowledged and forgotten, from 1.
    package var lostWrite: Int?

    package init(
        serviceSeconds: Double = 0, pauseSeconds: Double = 0, cycleSeconds: Double = 1,
        answersPerSecond: Double = .infinity, lostWrite: Int? = nil
    ) {
        (self.serviceSeconds, self.pauseSeconds, self.cycleSeconds) = (serviceSeconds, pauseSeconds, cycleSeconds)
        (self.answersPerSecond, self.lostWrite) = (answersPerSecond, lostWrite)
    }

    /// The exact response time at `quantile`, in seconds, for evenly spaced requests over whole cycles. Requests that
    /// fall into the pause wait between zero and the whole pause.
    package func truth(at quantile: Double) -> Double {
        let waiting = pauseSeconds / cycleSeconds
        return serviceSeconds + pauseSeconds * max(0, quantile - (1 - waiting)) / waiting
    }

    /// When a request that came at `arrival` is answered; never before the previous one.
    package func answerTime(_ arrival: UInt64, previous: UInt64, epoch: UInt64) -> UInt64 {
        var due = arrival + UInt64(serviceSeconds * 1e9)
        if answersPerSecond.isFinite { due = max(due, previous + UInt64(1e9 / answersPerSecond)) }
        let (pause, cycle) = (UInt64(pauseSeconds * 1e9), UInt64(cycleSeconds * 1e9))
        let phase = (due - epoch) % cycle
        return phase < pause ? due + pause - phase : due
    }
}

package final class ScriptedServer: Sendable {
    package let address: SocketAddress
    private let isStopping = Atomic<Bool>(false)

    package static let connectionsMax = 200

    package init(_ script: ServerScript) throws(LoadGenError) {
        address = try SocketAddress(host: "127.0.0.1", port: try FreePorts.find(1, seed: UInt64(getpid()))[0])
        let listener = address.listen()
        guard listener >= 0 else { throw .failed("can't listen on \(address): \(String(cString: strerror(errno)))") }
        WorkerThread(name: "scripted-server") { [self] in
            var loop = ScriptedServerLoop(script, listener: listener)
            while !isStopping.load(ordering: .relaxed) {
                loop.step()
            }
            loop.close()
        }
    }

    /// The thread ends soon after.
    package func stop() { isStopping.store(true, ordering: .relaxed) }
}

/// The state of the server's thread.
private struct ScriptedServerLoop: ~Copyable {
    private struct Client {
        var descriptor: Int32 = -1
        var received: [UInt8] = []
        /// Identifies the connection, so that it gets no reply meant for the slot's previous client.
        var number = 0
    }

    private struct Answer {
        var due: UInt64
        var slot: Int
        var client: Int
        var bytes: [UInt8]
    }

    private let script: ServerScript
    private let listener: Int32
    private let epoch = MonotonicClock.now()
    private let poller = Poller(slots: ScriptedServer.connectionsMax + 1)
    private var clients = [Client](repeating: Client(), count: ScriptedServer.connectionsMax)
    private var answers: [Answer] = []
    private var lastDue: UInt64 = 0
    private var accepted = 0
    private var writes = 0
    private var values: [[UInt8]: [UInt8]] = [:]
    private var chunk = [UInt8](repeating: 0, count: 64 * 1024)

    private static let stepNanoseconds: UInt64 = 20_000_000

    init(_ script: ServerScript, listener: Int32) {
        self.script = script
        self.listener = listener
        poller.watch(ScriptedServer.connectionsMax, listener, wantsWrite: false)
    }

    /// Waits for a moment, or until there is something to do.
    mutating func step() {
        let now = MonotonicClock.now()
        sendDue(now)
        let deadline = min(answers.first?.due ?? .max, now + Self.stepNanoseconds)
        guard poller.wait(until: deadline, on: SystemHost()) else { return }
        let arrival = MonotonicClock.now()
        if poller.isReady(ScriptedServer.connectionsMax) { accept() }
        for slot in clients.indices where poller.isReady(slot) { receive(slot, arrival) }
    }

    func close() {
        for client in clients where client.descriptor >= 0 { Glibc.close(client.descriptor) }
        Glibc.close(listener)
    }

    private mutating func sendDue(_ now: UInt64) {
        let count = answers.firstIndex { $0.due > now } ?? answers.count
        for answer in answers.prefix(count) where clients[answer.slot].number == answer.client {
            // An answer is small and the client waits for it, so it fits into the socket's buffer.
            _ = send(clients[answer.slot].descriptor, answer.bytes, answer.bytes.count, Int32(MSG_NOSIGNAL))
        }
        answers.removeFirst(count)
    }

    private mutating func accept() {
        while true {
            let socket = Glibc.accept(listener, nil, nil)
            guard socket >= 0 else { return }
            SocketAddress.prepare(socket)
            guard let slot = clients.firstIndex(where: { $0.descriptor < 0 }) else {
                Glibc.close(socket)
                return
            }
            accepted += 1
            clients[slot] = Client(descriptor: socket, number: accepted)
            poller.watch(slot, socket, wantsWrite: false)
        }
    }

    private mutating func receive(_ slot: Int, _ arrival: UInt64) {
        let count = recv(clients[slot].descriptor, &chunk, chunk.count, 0)
        guard count > 0 else {
            if count < 0, errno == EAGAIN || errno == EINTR { return }
            poller.forget(slot)
            Glibc.close(clients[slot].descriptor)
            clients[slot] = Client()
            return
        }
        clients[slot].received += chunk[..<count]
        while let (words, length) = RESPRequest.parse(clients[slot].received) {
            clients[slot].received.removeFirst(length)
            lastDue = script.answerTime(arrival, previous: lastDue, epoch: epoch)
            answers.append(Answer(due: lastDue, slot: slot, client: clients[slot].number, bytes: answer(words)))
        }
    }

    private mutating func answer(_ words: [[UInt8]]) -> [UInt8] {
        switch (words.first.map { String(decoding: $0, as: UTF8.self) }, words.count) {
        case ("SET", 3):
            writes += 1
            if writes != script.lostWrite { values[words[1]] = words[2] }
            return Array("+OK\r\n".utf8)
        case ("GET", 2):
            guard let value = values[words[1]] else { return Array("$-1\r\n".utf8) }
            return Array("$\(value.count)\r\n".utf8) + value + Array("\r\n".utf8)
        default:
            return Array("-ERR unknown command\r\n".utf8)
        }
    }
}
