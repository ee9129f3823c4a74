// Checks that reads never go back in time during faults. One client counts a key up. Each node has a client that reads
// it in RESP pipelines, and one that reads it over HTTP with `consistency=stale`. A read that fails proves nothing.
import Base
import Foundation
import LabCluster
import LabKit
import LoadCore
import Synchronization

final class ReadOrderWorkload: Sendable {
    private struct Answer: Decodable {
        var value: String?
        var found: Bool
    }

    private let key: String
    private let checker: Mutex<ReadOrderChecker> = Mutex(ReadOrderChecker())
    private let isStopped: Atomic<Bool> = Atomic(false)
    private let threads: Mutex<[WorkerThread]> = Mutex([])

    /// The pauses between two requests of a client. The requests are for checking, not for load.
    private static let countPauseSeconds: Double = 0.01
    private static let readPauseSeconds: Double = 0.05
    private static let requestSeconds: Double = 1
    /// With these keys, an MGET is too large for a node's event loop and goes to another thread.
    private static let missingKeys: [String] = (0..<20).map { "\($0)" + String(repeating: "-", count: 500) }

    /// Starts the clients.
    /// - Parameter key: used by nothing else. It needs no escaping in a URL.
    init(key: String, on cluster: EmbeddedCluster) {
        self.key = key
        let addresses = cluster.respEndpoints
        start { self.count(on: addresses) }
        for (node, address) in zip(cluster.nodes, addresses) {
            let (name, probe) = (node.name, node.probe)
            start { self.readPipelines(at: name, address) }
            start { self.readStale(at: name, probe) }
        }
    }

    /// Lets the clients end after their current requests.
    func stop() { isStopped.store(true, ordering: .relaxed) }

    /// Waits for the clients, after ``stop()``. A node that was wiped or damaged may forget what it has shown.
    func verdict(faults: [FaultSpan]) -> ReadOrderVerdict {
        for thread in threads.withLock({ exchange(&$0, with: []) }) { thread.join() }
        var rebuilds: [(node: String, time: ClosedRange<UInt64>)] = []
        for span in faults where span.fault == .replace || span.fault == .bitFlip {
            for node in span.nodes { rebuilds.append((node, span.from...max(span.from, span.recovered))) }
        }
        return checker.withLock { $0 }.verdict(rebuilds: rebuilds)
    }

    private func start(_ body: @escaping @Sendable () -> Void) {
        let thread = WorkerThread(name: "read-order", body)
        threads.withLock { $0.append(thread) }
    }

    /// Pauses, and returns whether the client goes on.
    private func goesOn(after seconds: Double) -> Bool {
        MonotonicClock.sleep(seconds: seconds)
        return !isStopped.load(ordering: .relaxed) && !Interruption.isRequested
    }

    /// Moves to the next node after each failure.
    private func count(on addresses: [SocketAddress]) {
        var attempt = 0
        while goesOn(after: Self.readPauseSeconds) {
            let client = PipelineClient(addresses[attempt % addresses.count])
            while goesOn(after: Self.countPauseSeconds) {
                guard case _?? = client.ask([["INCR", key]], seconds: Self.requestSeconds).first else { break }
            }
            attempt += 1
        }
    }

    private func readPipelines(at node: String, _ address: SocketAddress) {
        let client = PipelineClient(address)
        let (long, get) = (["MGET", key] + Self.missingKeys, ["GET", key])
        while goesOn(after: Self.readPauseSeconds) {
            let values = client.ask([get, long, get, get, long, ["MGET", key], get], seconds: Self.requestSeconds)
            let counts = values.map { $0.flatMap { UInt64($0) } }
            checker.withLock { $0.note(pipeline: counts, at: node) }
        }
    }

    private func readStale(at node: String, _ probe: NodeProbe) {
        while goesOn(after: Self.readPauseSeconds) {
            let start = MonotonicClock.now()
            // A missing key has the status 404, so the body decides.
            let path = "/get?key=\(key)&consistency=stale"
            guard let body = probe.answer("GET", path, json: "", seconds: Self.requestSeconds)?.body,
                let answer = try? JSONDecoder().decode(Answer.self, from: Data(body)),
                let count = UInt64(answer.found ? answer.value ?? "" : "0")
            else { continue }
            checker.withLock { $0.note(stale: count, at: node, start: start, end: MonotonicClock.now()) }
        }
    }
}
