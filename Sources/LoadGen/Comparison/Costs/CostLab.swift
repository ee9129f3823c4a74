// Measures the requested costs, each in its own cluster or process, and stores the results. A failed measurement is
// reported and does not stop the others. Must be used on the main thread, which starts the processes.
import Base
import Foundation
import Glibc
import LabCluster
import LabKit
import LoadCore

struct CostLab {
    let command: CostsCommand
    let loadgen: String
    let seed: UInt64
    /// Holds all data of one cost at a time.
    let folder: String

    private static let fillSecondsMax = 3600.0

    init(_ command: CostsCommand) throws(LoadGenError) {
        self.command = command
        loadgen = if let named = command.loadgen { named } else { try ComparisonStage.executable() }
        seed = command.seed ?? UInt64.random(in: 0..<1_000_000_000)
        folder = URL(fileURLWithPath: command.folder).path + "/costs-\(getpid())"
    }

    func run() throws(LoadGenError) -> ExitStatus {
        SignalThread.start()
        var report = emptyReport()
        for (index, cost) in command.chosen.enumerated() {
            let left = command.chosen.dropFirst(index).map(expectedSeconds).reduce(0, +)
            StandardError.write("\(cost.rawValue), seed \(seed); about \(NumberText.roughly(seconds: left)) left\n")
            do throws(LoadGenError) {
                let rows = try measure(cost)
                report.rows += rows
                for row in rows {
                    StandardError.write("  \(row.measure): \(ComparisonText.figure(row.value)) \(row.unit)\n")
                }
            } catch {
                if error == .interrupted {
                    report.state = .aborted
                    break
                }
                report.failures.append("\(cost.rawValue): \(error)")
            }
        }
        StandardOutput.write(report.markdown)
        StandardError.write("written: \(try report.write(results: command.results))\n")
        if report.state == .aborted { return .interrupted }
        let wrong = report.failures + report.missed.map { "over its limit: \($0.measure)" }
        guard wrong.isEmpty else { throw .failed(wrong.joined(separator: "\n")) }
        return .success
    }

    /// A rough guess for a small machine.
    private func expectedSeconds(_ cost: CostsCommand.Cost) -> Double {
        switch cost {
        case .syncs: 5 + Double(command.writes) / 20_000
        case .idle: 30
        case .catchup: Double(command.rounds) * (10 + Double(command.mib) / 50)
        case .memory: (30 + command.minutes * 60) * (command.together ? 1 : 3)
        }
    }

    private func emptyReport() -> CostReport {
        let started = WallTime.now()
        let environment = RunEnvironment.ofProgram(loadgen)
        return CostReport(
            id: "\(started.compact)-costs-\(environment.shortCommit)", started: started.iso8601,
            environment: environment, backend: command.io, transport: command.transport, seed: seed)
    }

    private func measure(_ cost: CostsCommand.Cost) throws(LoadGenError) -> [CostRow] {
        let claim = try DataClaim(folder)
        defer {
            try? FileManager.default.removeItem(atPath: folder)
            claim.release()
        }
        try ResultFolder.create(folder)
        return switch cost {
        case .syncs: try syncs()
        case .idle: try idle()
        case .catchup: try catchUp()
        case .memory: try memory()
        }
    }

    /// Runs `body` with three new servers that have a leader, and ends them.
    func withCluster<Value>(
        _ arguments: [String] = [], _ body: (EmbeddedCluster) throws(LoadGenError) -> Value
    ) throws(LoadGenError) -> Value {
        let options = EmbeddedCluster.Options(
            folder: folder, seed: seed ^ UInt64(getpid()),
            serverArguments: ["--io", command.io, "--transport", command.transport] + arguments)
        let cluster = try EmbeddedCluster(
            options, serverExecutable: EmbeddedCluster.serverPath(beside: loadgen))
        defer { cluster.close(keepLogs: false) }
        try cluster.startAll()
        _ = try cluster.waitForLeader()
        return try body(cluster)
    }

    /// Writes `count` new keys to one node; each client waits for its answer.
    /// - Returns: writes per second.
    @discardableResult
    func fill(
        _ node: EmbeddedNode, clients: Int, count: Int, valueBytes: Int, seed: UInt64
    ) throws(LoadGenError) -> Double {
        let plan = LoopPlan(clients: clients, windowSeconds: Self.fillSecondsMax)
        var filler = KeyFiller(
            codec: KeyValueCodec(seed: seed, valueBytes: valueBytes), count: UInt32(clamping: count), clients: clients)
        let begun = MonotonicClock.now()
        let outcome = try LoadLoop.run(plan, &filler, to: Route(.resp, [node.resp]))
        guard outcome.all.counts.ok == UInt64(count) else {
            throw .cluster(
                "\(outcome.all.counts.ok) of \(count) writes were acknowledged: \(outcome.firstError ?? "no time left")"
            )
        }
        return Double(count) / MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
    }
}

/// Writes each of its keys once, in no order.
private struct KeyFiller: LoopWorkload {
    let codec: KeyValueCodec
    private let count: UInt32
    private var issued: UInt32 = 0
    private var current: [UInt32]

    init(codec: KeyValueCodec, count: UInt32, clients: Int) {
        self.codec = codec
        self.count = count
        current = Array(repeating: 0, count: clients)
    }

    var scratchBytes: Int { codec.scratchBytes }
    var isExhausted: Bool { issued == count }

    mutating func begin(_ client: Int, due: UInt64) -> Int {
        // Multiplying by an odd number permutes the 32-bit numbers.
        current[client] = issued &* 2_654_435_769
        issued += 1
        return 0
    }

    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        codec.put(current[client], version: 1, in: scratch)
    }

    func complete(_ client: Int, _ reply: Reply) -> Completion { if case .stored = reply { .done } else { .mismatch } }

    func abandon(_ client: Int, mayBeApplied: Bool) {}
}
