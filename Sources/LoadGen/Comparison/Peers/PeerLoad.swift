// The load that every system of a pair gets: the same closed loop, clients, keys and values, the same clock and
// histogram. Every value that is read is checked; an error, an unknown outcome or a wrong value fails the measurement.
import Base
import Foundation
import Glibc
import LabKit
import LabScenarios
import LoadCore

struct PeerLoad: Sendable {
    var warmupSeconds: Double
    var windowSeconds: Double
    /// The number of keys that writes are spread over; at least `clients`.
    var keys: Int = Int(KeyValueScenario.keys)
    /// The clock and the sockets of the closed loops.
    var host: any LoopHost = SystemHost()

    static let clients = 64
    static let valueBytes = 256
    static let recordBytes = 100

    /// The threads of a load that has several connections: half of the processors.
    static var threads: Int { min(clients, max(1, ProcessInfo.processInfo.activeProcessorCount / 2)) }

    /// Where a load goes, and the processes that serve it.
    struct Servers: Sendable {
        var address: SocketAddress
        var processes: [pid_t]
    }

    /// Writes random keys, then reads them.
    /// - Returns: the figures of the writes and of the reads.
    func keyValue(_ servers: Servers, by language: Route.Language, seed: UInt64) throws(LoadGenError) -> [LoadFigures] {
        let plan = plan(servers, language, seed: seed)
        let codec = KeyValueCodec(seed: seed, valueBytes: Self.valueBytes)
        var writers = plan.shares.map { clients in
            let range =
                UInt32(keys * clients.lowerBound / Self.clients)..<UInt32(keys * clients.upperBound / Self.clients)
            return KeyValueWriter(codec: codec, keys: range, clients: clients, seed: seed)
        }
        let written = try run(plan, &writers, servers)
        guard writers.allSatisfy({ !$0.ledger.written.isEmpty }) else {
            throw .failed("too few writes were acknowledged to measure reads")
        }
        var readers = zip(plan.shares, writers).map { clients, writer in
            KeyValueReader(codec: codec, ledger: writer.ledger, clients: clients, seed: seed)
        }
        let read = try run(plan, &readers, servers)
        if let wrong = readers.lazy.flatMap(\.findings.examples).first { throw .failed("wrong data: \(wrong)") }
        return [written, read]
    }

    /// Each client appends a record to `stream` and waits until it is stored.
    /// - Returns: the figures with a connection for each client, and with one for all.
    func append(_ servers: Servers, by language: Route.Language, stream: String) throws(LoadGenError) -> [LoadFigures] {
        var figures: [LoadFigures] = []
        for connections in [Self.clients, 1] {
            var plan = plan(servers, language, seed: 0)
            (plan.route.connections, plan.route.stream) = (connections, stream)
            var appenders = plan.shares.map { _ in RecordAppender(recordBytes: Self.recordBytes) }
            figures.append(try run(plan, &appenders, servers))
        }
        return figures
    }

    private func plan(_ servers: Servers, _ language: Route.Language, seed: UInt64) -> KeyValuePlan {
        var route = Route(language, [servers.address])
        route.host = host
        return KeyValuePlan(
            route: route, target: "the leader", clients: Self.clients, threads: Self.threads,
            warmupSeconds: warmupSeconds, windowSeconds: windowSeconds, seed: seed)
    }

    private func run<Workload: LoopWorkload & Sendable>(
        _ plan: KeyValuePlan, _ workloads: inout [Workload], _ servers: Servers
    ) throws(LoadGenError) -> LoadFigures {
        let meter = LoopThread(LoopControl()) {
            BusyProcessors.measure(servers.processes, warmupSeconds: warmupSeconds, windowSeconds: windowSeconds)
        }
        let loaded = Result { () throws(LoadGenError) in try plan.run(&workloads, live: LiveCounters()) }
        let (busy, result) = (try meter.finish(), try loaded.get())
        if let error = result.firstError { throw .failed(error) }
        return LoadFigures(
            rate: Double(result.all.completed) / windowSeconds,
            p99Milliseconds: Double(result.all.latencies.value(at: 0.99)) / 1e6, busy: busy)
    }
}
