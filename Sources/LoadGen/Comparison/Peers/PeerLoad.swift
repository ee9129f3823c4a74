// The load that every system of a pair gets: the same closed loop, clients, keys and values, the same clock and
// histogram. Every value that is read is checked; an error, an unknown outcome or a wrong value fails the measurement.
import Base
import Foundation
import LabKit
import LabScenarios
import LoadCore

struct PeerLoad: Sendable {
    var warmupSeconds: Double
    var windowSeconds: Double
    /// The clock and the sockets of the closed loops.
    var host: any LoopHost = SystemHost()

    static let clients = 64
    static let valueBytes = 256
    static let recordBytes = 100

    /// Writes random keys, then reads them.
    /// - Returns: writes a second, their p99 in milliseconds, and the same of reads.
    func keyValue(_ endpoint: SocketAddress, by driver: any KeyValueDriver, seed: UInt64) throws(LoadGenError)
        -> [Double]
    {
        let plan = plan(endpoint, seed: seed)
        let codec = KeyValueCodec(seed: seed, valueBytes: Self.valueBytes)
        let shares = plan.shares
        let writers = shares.enumerated().map { index, clients in
            let count = UInt32(shares.count)
            let range =
                KeyValueScenario.keys * UInt32(index) / count..<KeyValueScenario.keys * UInt32(index + 1) / count
            return KeyValueWriter(codec: codec, keys: range, clients: clients, seed: seed)
        }
        let written = try run(plan, writers, by: driver)
        guard written.workloads.allSatisfy({ !$0.ledger.written.isEmpty }) else {
            throw .failed("too few writes were acknowledged to measure reads")
        }
        let readers = zip(shares, written.workloads).map { clients, writer in
            KeyValueReader(codec: codec, ledger: writer.ledger, clients: clients, seed: seed)
        }
        let read = try run(plan, readers, by: driver)
        if let wrong = read.workloads.lazy.flatMap(\.findings.examples).first { throw .failed("wrong data: \(wrong)") }
        return written.figures + read.figures
    }

    /// Each client appends a record and waits until it is stored.
    /// - Parameter request: of a client.
    /// - Returns: records a second, and their p99 in milliseconds.
    func append(_ endpoint: SocketAddress, _ request: (Int) -> PeerRequest) throws(LoadGenError) -> [Double] {
        let plan = plan(endpoint, seed: 0)
        let workloads = plan.shares.map { RepeatedRequest($0.map(request), firstClient: $0.lowerBound) }
        return try run(plan, workloads, by: RESPDriver()).figures
    }

    /// As ``append(_:_:)``, by Strata's own client: as many senders, each with one record under way.
    func produce(_ endpoints: [SocketAddress]) throws(LoadGenError) -> [Double] {
        let plan = RecordPlan(
            endpoints: endpoints.map(\.description), topic: PeerServers.stream, partitions: 1,
            recordBytes: Self.recordBytes, inFlight: Self.clients, warmupSeconds: warmupSeconds,
            windowSeconds: windowSeconds)
        let (result, error) = try Blocking.run { try await RecordScenario.run(plan, live: LiveCounters()) }
        if let error { throw .failed(error) }
        return [result.operationsPerSecond, (result.service?.value(at: 0.99) ?? 0) * 1000]
    }

    private func plan(_ endpoint: SocketAddress, seed: UInt64) -> KeyValuePlan {
        var plan = KeyValuePlan(
            endpoints: [endpoint], target: "the leader", clients: Self.clients,
            threads: max(1, ProcessInfo.processInfo.activeProcessorCount / 2), warmupSeconds: warmupSeconds,
            windowSeconds: windowSeconds, seed: seed)
        plan.host = host
        return plan
    }

    private func run<Workload: ClosedLoopWorkload>(
        _ plan: KeyValuePlan, _ workloads: [Workload], by driver: any KeyValueDriver
    ) throws(LoadGenError) -> (figures: [Double], workloads: [Workload]) {
        let shares = plan.shares
        let results = WorkerThread.runAll(shares.count, name: "closed-loop") { index in
            do throws(LoadGenError) {
                return Result<_, LoadGenError>.success(try driver.run(plan.loop(shares[index]), workloads[index]))
            } catch {
                return .failure(error)
            }
        }
        var latencies = LatencyHistogram()
        var ended: [Workload] = []
        for result in results {
            let outcome = try result.get()
            if let error = outcome.firstError { throw .failed(error) }
            guard outcome.counts.unknown == 0 else {
                throw .failed("an operation ended with an UNKNOWN reply or a broken connection")
            }
            latencies.merge(outcome.service)
            ended.append(outcome.workload)
        }
        let rate = Double(latencies.count) / windowSeconds
        return ([rate, Double(latencies.value(at: 0.99)) / 1e6], ended)
    }
}
