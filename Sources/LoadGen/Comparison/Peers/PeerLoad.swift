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
    func keyValue(_ servers: Servers, by driver: any KeyValueDriver, seed: UInt64) throws(LoadGenError)
        -> [LoadFigures]
    {
        let plan = plan(servers.address, threads: Self.threads, seed: seed)
        let codec = KeyValueCodec(seed: seed, valueBytes: Self.valueBytes)
        let shares = plan.shares
        let writers = shares.map { clients in
            let range: Range<UInt32> =
                UInt32(keys * clients.lowerBound / Self.clients)..<UInt32(keys * clients.upperBound / Self.clients)
            return KeyValueWriter(codec: codec, keys: range, clients: clients, seed: seed)
        }
        let written = try run(plan, writers, by: driver, servers)
        guard written.workloads.allSatisfy({ !$0.ledger.written.isEmpty }) else {
            throw .failed("too few writes were acknowledged to measure reads")
        }
        let readers = zip(shares, written.workloads).map { clients, writer in
            KeyValueReader(codec: codec, ledger: writer.ledger, clients: clients, seed: seed)
        }
        let read = try run(plan, readers, by: driver, servers)
        if let wrong = read.workloads.lazy.flatMap(\.findings.examples).first { throw .failed("wrong data: \(wrong)") }
        return [written.figures, read.figures]
    }

    /// Each client appends a record and waits until it is stored.
    /// - Parameters:
    ///   - topic: Strata's topic; nil for a peer.
    ///   - request: of a connection.
    /// - Returns: the figures with a connection for each client, and with one for all.
    func append(
        _ servers: Servers, topic: String? = nil, _ request: (Int) -> PeerRequest
    ) throws(LoadGenError) -> [LoadFigures] {
        let apart: KeyValuePlan = plan(servers.address, threads: Self.threads, seed: 0)
        let each: [RepeatedRequest] = apart.shares.map { RepeatedRequest($0.map(request), firstClient: $0.lowerBound) }
        // Only the first client greets the server.
        let first: PeerRequest = request(Self.clients)
        let all: RepeatedRequest = RepeatedRequest(
            [first] + Array(repeating: PeerRequest(bytes: first.bytes), count: Self.clients - 1))
        let together: KeyValuePlan = plan(servers.address, threads: 1, seed: 0)
        return [
            try run(apart, each, by: AppendDriver(topic: topic, sharesConnection: false), servers).figures,
            try run(together, [all], by: AppendDriver(topic: topic, sharesConnection: true), servers).figures,
        ]
    }

    private func plan(_ endpoint: SocketAddress, threads: Int, seed: UInt64) -> KeyValuePlan {
        var plan = KeyValuePlan(
            endpoints: [endpoint], target: "the leader", clients: Self.clients, threads: threads,
            warmupSeconds: warmupSeconds, windowSeconds: windowSeconds, seed: seed)
        plan.host = host
        return plan
    }

    /// What one thread of a load brings back.
    private enum Part<Workload: ClosedLoopWorkload>: Sendable {
        case clients(Result<ClosedLoopOutcome<Workload>, LoadGenError>)
        case processors(BusyProcessors)
    }

    private func run<Workload: ClosedLoopWorkload>(
        _ plan: KeyValuePlan, _ workloads: [Workload], by driver: any KeyValueDriver, _ servers: Servers
    ) throws(LoadGenError) -> (figures: LoadFigures, workloads: [Workload]) {
        let shares = plan.shares
        let parts: [Part<Workload>] = WorkerThread.runAll(shares.count + 1, name: "closed-loop") { index in
            guard index < shares.count else {
                return .processors(
                    .measure(servers.processes, warmupSeconds: warmupSeconds, windowSeconds: windowSeconds))
            }
            do throws(LoadGenError) {
                return .clients(.success(try driver.run(plan.loop(shares[index]), workloads[index])))
            } catch {
                return .clients(.failure(error))
            }
        }
        var figures: LoadFigures = LoadFigures(rate: 0, p99Milliseconds: 0, busy: .init(servers: 0, generator: 0))
        var latencies = LatencyHistogram()
        var ended: [Workload] = []
        for part in parts {
            switch part {
            case .processors(let busy): figures.busy = busy
            case .clients(let result):
                let outcome = try result.get()
                if let error = outcome.firstError { throw .failed(error) }
                guard outcome.counts.unknown == 0 else {
                    throw .failed("an operation ended with an UNKNOWN reply or a broken connection")
                }
                figures.rate += Double(outcome.counts.ok) / windowSeconds
                latencies.merge(outcome.service)
                ended.append(outcome.workload)
            }
        }
        figures.p99Milliseconds = Double(latencies.value(at: 0.99)) / 1e6
        return (figures, ended)
    }
}
