// Key-value throughput and latency: many clients on a few threads, first writing, then reading what was written.
import Base
package import LabKit
package import LoadCore

package struct KeyValuePlan: Sendable {
    /// Its `connections` are those of all threads.
    package var route: Route
    /// Describes the endpoints in the title: `the leader`, `the followers` or `all nodes`.
    var target: String
    package var clients: Int
    package var threads: Int
    package var warmupSeconds: Double
    var windowSeconds: Double
    package var seed: UInt64
    /// Operations due per second, at random; nil for a closed loop.
    package var rate: Double?
    /// How that rate changes; nil for a steady one.
    var profile: RateProfile?
    var giveUpSeconds: Double = LoopPlan.giveUpSecondsUsual
    var silenceSeconds: Double = .infinity
    var onInterruption: InterruptionRule = .fail
    var control: LoopControl?

    package init(
        route: Route, target: String, clients: Int, threads: Int, warmupSeconds: Double, windowSeconds: Double,
        seed: UInt64
    ) {
        self.route = route
        self.target = target
        self.clients = clients
        self.threads = threads
        self.warmupSeconds = warmupSeconds
        self.windowSeconds = windowSeconds
        self.seed = seed
    }

    /// The load's threads on a machine: half of its processors.
    static func threads(on machine: RunEnvironment) -> Int { max(1, machine.processors / 2) }

    /// Client numbers of each thread.
    package var shares: [Range<Int>] {
        let count = max(1, min(threads, clients, route.connections ?? .max))
        return (0..<count).map { clients * $0 / count..<clients * ($0 + 1) / count }
    }

    /// A copy of the plan that keeps the results of an interrupted window. Use it for a window that becomes a row.
    var keepingWhatIsInterrupted: KeyValuePlan {
        var plan = self
        plan.onInterruption = .endWindow
        return plan
    }

    /// Runs one workload for each of `shares`, each on a thread of its own.
    package func run<Workload: LoopWorkload & Sendable>(
        _ workloads: inout [Workload], live: LiveCounters
    ) throws(LoadGenError) -> LoopResult {
        let (shares, given) = (shares, workloads)
        try DescriptorLimit.require(connections: route.connections ?? clients)
        let parts = WorkerThread.runAll(shares.count, name: "load") {
            index -> (Workload, Result<LoopResult, any Error>) in
            var loop = LoopPlan(
                clients: shares[index].count, warmupSeconds: warmupSeconds, windowSeconds: windowSeconds)
            (loop.giveUpSeconds, loop.silenceSeconds) = (giveUpSeconds, silenceSeconds)
            (loop.control, loop.onInterruption) = (control, onInterruption)
            loop.pace = rate.map {
                Pace(
                    arrivals: .poisson(seed: seed ^ UInt64(index)), perSecond: $0 / Double(shares.count),
                    profile: profile)
            }
            var (workload, route) = (given[index], route)
            route.connections = route.connections.map { $0 * (index + 1) / shares.count - $0 * index / shares.count }
            let result = Result { try LoadLoop.run(loop, &workload, to: route, live: live) }
            return (workload, result)
        }
        workloads = parts.map(\.0)
        do {
            return .merged(try parts.map { try $0.1.get() })
        } catch {
            throw error as? LoadGenError ?? .failed("\(error)")
        }
    }

    func row(
        _ tally: LoopTally, scenario: String, operation: String, title: String, _ codec: KeyValueCodec
    ) -> ScenarioResult {
        var row = ScenarioResult(
            tally, scenario: scenario, operation: operation, title: title, clients: clients, offered: rate,
            operationBytes: codec.payloadBytes)
        row.frontEnd = route.language.name
        guard tally.reads != ReadCounts() else { return row }
        row.reads = tally.reads
        // A miss moves only its key.
        let missesPerSecond = row.operationsPerSecond * Double(tally.reads.misses) / Double(tally.counts.ok)
        row.payloadBytesPerSecond -= missesPerSecond * Double(codec.payloadBytes - codec.keyBytes)
        return row
    }
}

package enum KeyValueScenario {
    /// Keys that the write scenario spreads its writes over.
    package static let keys: UInt32 = 200_000

    /// A read-back fails when the servers give no answer for this long.
    private static let verifySilenceSeconds: Double = 20

    package struct Written {
        package var result: ScenarioResult
        var writers: [KeyValueWriter]
        package var loop: LoopResult

        var ledgers: [KeyValueLedger] { writers.map(\.ledger) }
    }

    /// - Parameter earlier: the writers of an earlier window with the same clients. Their ledgers are continued.
    package static func write(
        _ plan: KeyValuePlan, codec: KeyValueCodec, continuing earlier: [KeyValueWriter] = [], live: LiveCounters
    ) throws(LoadGenError)
        -> Written
    {
        let count = UInt32(plan.shares.count)
        var writers = plan.shares.enumerated().map { index, clients in
            let range = keys * UInt32(index) / count..<keys * UInt32(index + 1) / count
            return KeyValueWriter(codec: codec, keys: range, clients: clients, seed: plan.seed)
        }
        if !earlier.isEmpty { writers = earlier }
        let loop = try plan.keepingWhatIsInterrupted.run(&writers, live: live)
        let title =
            "SET over \(plan.route.language.name) to \(plan.target), 16 B keys, \(codec.sizes.sizeText) values, "
            + "\(NumberText.grouped(UInt64(keys))) random keys"
        let row = plan.row(loop.all, scenario: "kv_write", operation: "put", title: title, codec)
        return Written(result: row, writers: writers, loop: loop)
    }

    package struct Read {
        package var result: ScenarioResult
        package var findings: [ReadFindings]
        package var loop: LoopResult
    }

    package static func read(
        _ plan: KeyValuePlan, scenario: String, codec: KeyValueCodec, ledgers: [KeyValueLedger], live: LiveCounters
    ) throws(LoadGenError) -> Read {
        let readable = ledgers.filter { !$0.written.isEmpty }
        guard !readable.isEmpty else {
            throw LoadGenError.cluster("no write was acknowledged, so there is nothing to read")
        }
        var readers = plan.shares.enumerated().map { index, clients in
            KeyValueReader(codec: codec, ledger: readable[index % readable.count], clients: clients, seed: plan.seed)
        }
        let loop = try plan.keepingWhatIsInterrupted.run(&readers, live: live)
        let title =
            "linearizable GET over \(plan.route.language.name) from \(plan.target), random written keys, values checked"
        return Read(
            result: plan.row(loop.all, scenario: scenario, operation: "get", title: title, codec),
            findings: readers.map(\.findings), loop: loop)
    }

    /// Reads back every key of `ledgers` that may have been written.
    /// - Parameter seconds: the time limit.
    static func verify(
        _ plan: KeyValuePlan, codec: KeyValueCodec, ledgers: [KeyValueLedger], seconds: Double, live: LiveCounters
    ) throws(LoadGenError) -> [ReadFindings] {
        var plan = plan
        (plan.warmupSeconds, plan.windowSeconds, plan.threads) = (0, seconds, 1)
        plan.silenceSeconds = verifySilenceSeconds
        var verifiers = [KeyValueVerifier(codec: codec, ledgers: ledgers, clients: plan.clients)]
        let loop: LoopResult
        do throws(LoadGenError) {
            loop = try plan.run(&verifiers, live: live)
        } catch .cluster(let reason) {
            throw .cluster("the keys could not be read back: \(reason)")
        }
        guard verifiers[0].isExhausted else {
            throw LoadGenError.cluster(
                "\(verifiers[0].pending.count) keys could not be read back within \(NumberText.fixed(seconds, 0)) s"
                    + (loop.firstError.map { ": \($0)" } ?? ""))
        }
        return [verifiers[0].findings]
    }
}

extension ClosedRange<Int> {
    /// `256 B`, or `100 to 4096 B`.
    var sizeText: String { count == 1 ? "\(lowerBound) B" : "\(lowerBound) to \(upperBound) B" }
}
