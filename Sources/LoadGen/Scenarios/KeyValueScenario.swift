// Key-value throughput and latency: closed loops of many clients, first writing, then reading what was written. They
// use RESP, or gRPC in a cluster that has no RESP listener.
import Base
package import LabKit
package import LoadCore

package struct KeyValuePlan: Sendable {
    package var endpoints: [SocketAddress]
    /// Describes the endpoints in the title: `the leader`, `the followers` or `all nodes`.
    var target: String
    package var clients: Int
    package var threads: Int
    package var warmupSeconds: Double
    var windowSeconds: Double
    package var seed: UInt64
    /// The clock and the sockets.
    package var host: any LoopHost = SystemHost()
    /// The members' gRPC addresses if keys go through the Swift client; empty if they go to `endpoints` over RESP.
    var grpc: [String] = []
    /// When an operation is given up; nil for the loop's default.
    var giveUpSeconds: Double?

    var frontEnd: String { grpc.isEmpty ? "RESP" : "gRPC" }

    package init(
        endpoints: [SocketAddress], target: String, clients: Int, threads: Int, warmupSeconds: Double,
        windowSeconds: Double, seed: UInt64
    ) {
        self.endpoints = endpoints
        self.target = target
        self.clients = clients
        self.threads = threads
        self.warmupSeconds = warmupSeconds
        self.windowSeconds = windowSeconds
        self.seed = seed
    }

    /// Client numbers of each thread.
    package var shares: [Range<Int>] {
        let count = max(1, min(threads, clients))
        return (0..<count).map { clients * $0 / count..<clients * ($0 + 1) / count }
    }

    package func loop(_ clients: Range<Int>) -> ClosedLoopPlan {
        var plan = ClosedLoopPlan(
            endpoints: endpoints, clients: clients, warmupSeconds: warmupSeconds, windowSeconds: windowSeconds)
        plan.host = host
        if let giveUpSeconds { plan.giveUpSeconds = giveUpSeconds }
        return plan
    }
}

package enum KeyValueScenario {
    /// Keys that the write scenario spreads its writes over.
    package static let keys: UInt32 = 200_000

    package struct Written {
        package var result: ScenarioResult
        var ledgers: [KeyValueLedger]
        package var firstError: String?
    }

    package static func write(_ plan: KeyValuePlan, codec: KeyValueCodec, live: LiveCounters) throws(LoadGenError)
        -> Written
    {
        let shares = plan.shares
        let outcomes = try run(
            shares.enumerated().map { index, clients in
                let count = UInt32(shares.count)
                let range = keys * UInt32(index) / count..<keys * UInt32(index + 1) / count
                return (
                    plan.loop(clients),
                    KeyValueWriter(codec: codec, keys: range, clients: clients, seed: plan.seed)
                )
            }, grpc: plan.grpc, live: live)
        let title =
            "SET over \(plan.frontEnd) to \(plan.target), 16 B keys, \(codec.valueBytes) B values, "
            + "\(NumberText.grouped(UInt64(keys))) random keys"
        var row: ScenarioResult = result("kv_write", "put", title, plan, codec, outcomes)
        row.frontEnd = plan.frontEnd
        return Written(
            result: row, ledgers: outcomes.map(\.workload.ledger),
            firstError: outcomes.lazy.compactMap(\.firstError).first)
    }

    package struct Read {
        package var result: ScenarioResult
        package var findings: [ReadFindings]
        package var firstError: String?
    }

    package static func read(
        _ plan: KeyValuePlan, scenario: String, codec: KeyValueCodec, ledgers: [KeyValueLedger], live: LiveCounters
    ) throws(LoadGenError) -> Read {
        let readable = ledgers.filter { !$0.written.isEmpty }
        guard !readable.isEmpty else {
            throw LoadGenError.cluster("no write was acknowledged, so there is nothing to read")
        }
        let outcomes = try run(
            plan.shares.enumerated().map { index, clients in
                (
                    plan.loop(clients),
                    KeyValueReader(
                        codec: codec, ledger: readable[index % readable.count], clients: clients, seed: plan.seed)
                )
            }, grpc: plan.grpc, live: live)
        let title = "linearizable GET over \(plan.frontEnd) from \(plan.target), random written keys, values checked"
        return Read(
            result: result(scenario, "get", title, plan, codec, outcomes), findings: outcomes.map(\.workload.findings),
            firstError: outcomes.lazy.compactMap(\.firstError).first)
    }

    /// Reads back every key of `ledgers` that may have been written.
    /// - Parameter seconds: the time limit.
    static func verify(
        _ plan: KeyValuePlan, codec: KeyValueCodec, ledgers: [KeyValueLedger], seconds: Double, live: LiveCounters
    ) throws(LoadGenError) -> [ReadFindings] {
        var plan = plan
        plan.warmupSeconds = 0
        plan.windowSeconds = seconds
        plan.threads = 1
        let clients = 0..<plan.clients
        let verifier = KeyValueVerifier(codec: codec, ledgers: ledgers, clients: clients)
        let outcome = try run(plan.loop(clients), verifier, grpc: plan.grpc, live: live)
        guard outcome.workload.isExhausted else {
            throw LoadGenError.cluster(
                "\(outcome.workload.pending.count) keys could not be read back within \(NumberText.fixed(seconds, 0)) s"
                    + (outcome.firstError.map { ": \($0)" } ?? ""))
        }
        return [outcome.workload.findings]
    }

    /// Runs the clients of each thread to their end.
    package static func run<Workload: ClosedLoopWorkload>(
        _ parts: [(plan: ClosedLoopPlan, workload: Workload)], grpc: [String] = [], live: LiveCounters
    ) throws(LoadGenError) -> [ClosedLoopOutcome<Workload>] {
        let results = WorkerThread.runAll(parts.count, name: "closed-loop") { index in
            do throws(LoadGenError) {
                return Result<_, LoadGenError>.success(
                    try run(parts[index].plan, parts[index].workload, grpc: grpc, live: live))
            } catch {
                return .failure(error)
            }
        }
        var outcomes: [ClosedLoopOutcome<Workload>] = []
        for result in results { outcomes.append(try result.get()) }
        return outcomes
    }

    private static func run<Workload: ClosedLoopWorkload>(
        _ plan: ClosedLoopPlan, _ workload: Workload, grpc: [String], live: LiveCounters
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        guard grpc.isEmpty else { return try ClientLoop.run(plan, workload, endpoints: grpc, live: live) }
        return try ClosedLoop.run(plan, workload, live: live)
    }

    /// The row of a closed loop.
    package static func result<Workload>(
        _ scenario: String, _ operation: String, _ title: String, _ plan: KeyValuePlan, _ codec: KeyValueCodec,
        _ outcomes: [ClosedLoopOutcome<Workload>]
    ) -> ScenarioResult {
        let counts = outcomes.reduce(OperationCounts()) { $0 + $1.counts }
        var service = LatencyHistogram()
        for outcome in outcomes { service.merge(outcome.service) }
        let rate = Double(counts.ok) / plan.windowSeconds
        var result = ScenarioResult(
            scenario: scenario, operation: operation, title: title, loop: .closed, clients: plan.clients,
            windowSeconds: plan.windowSeconds, counts: counts, operationsPerSecond: rate,
            payloadBytesPerSecond: rate * Double(KeyValueCodec.keyBytes + codec.valueBytes))
        result.service = LatencySummary(service)
        return result
    }
}
