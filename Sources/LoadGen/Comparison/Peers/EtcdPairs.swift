// The pairs that drive etcd and Strata over etcd's API. Only the start of the servers differs between the sides: both
// have three nodes, and get the same requests from the same load at their leader.
import Base
import Foundation
import Glibc
import LabCluster
import LabKit
import LabScenarios
import LoadCore

struct EtcdPair: Sendable {
    enum Work: String, CaseIterable, Sendable {
        case calls, watch, kubernetes
    }

    private typealias Row = (name: String, quantity: Quantity)

    let work: Work
    /// The length of each window.
    let seconds: Double
    let isQuick: Bool

    /// The prefix of each pair's name.
    static let title: String = "etcd API"
    /// The values that etcd's documents advise for a large store, and that kubeadm sets. With the default of etcd 3.5,
    /// a member keeps ten times as many entries in memory.
    static let etcdFlags: [String] = ["--quota-backend-bytes=8589934592", "--snapshot-count=10000"]
    static let note: String =
        "\(title): three nodes, Strata with --history on, etcd with \(etcdFlags.joined(separator: " ")). Both get the "
        + "same requests at their leader, from 64 clients on 4 connections, and every answer and event is checked. "
        + "Memory is the sum of the members, after the same number of writes."

    private static let calls: KeyValuePairs<String, EtcdPhase.Operation> = [
        "put": .put, "transaction": .compareAndSet, "range of one key": .get, "range of 100 keys": .page,
    ]
    private static let watchers: Int = 1000
    /// The pace at which both sides deliver all events with time to spare.
    private static let pacedWritesPerSecond: Double = 25
    private static let memoryRows: [Row] = [
        ("memory", .memory), ("resident memory", .memory), ("memory without file pages", .memory),
    ]

    private var rows: [Row] {
        switch work {
        case .calls: Self.memoryRows + Self.calls.flatMap { PeerRuns.rows($0.key) }
        case .watch:
            [("paced delay p50", .latency), ("paced delay p99", .latency), ("paced server CPU", .cost)]
                + PeerRuns.rows("events") + Self.memoryRows
        case .kubernetes:
            Self.memoryRows + PeerRuns.rows("update") + [("list, mean", .latency), ("event delay p99", .latency)]
        }
    }

    /// - Parameters:
    ///   - program: the path of etcd.
    ///   - server: the path of Strata's server.
    func measurement(program: String, server: String) -> Measurement {
        let name = "\(Self.title) \(work.rawValue)"
        let rows: [Row] = rows.map { ("\(name): \($0.name)", $0.quantity) }
        return Measurement(name: name, sides: ["etcd", "Strata"], rows: rows) {
            (side: Int, folder: String, seed: UInt64) throws(LoadGenError) -> [Double] in
            try OperationPair.withServers(
                side == 0 ? .peer(program) : .strata(server), .etcd, at: .leader, folder: folder, seed: seed
            ) { leader, processes throws(LoadGenError) in try measure(at: leader, processes: processes, seed: seed) }
        }
    }

    /// - Returns: a figure for each of `rows`.
    private func measure(at leader: SocketAddress, processes: [pid_t], seed: UInt64) throws(LoadGenError) -> [Double] {
        let load = try EtcdLoad(shape(seed: seed), endpoints: [leader])
        try load.createKeys()
        try load.watch()
        let warmup = min(0.5, seconds / 4)
        let share = shape(seed: seed).keys / 2
        switch work {
        case .calls:
            // In the timed windows the faster side does more work, so memory is read before them.
            for (_, operation) in Self.calls {
                let count = operation == .page ? share / 50 : share
                _ = try Trial(load, EtcdPhase(operation, .operations(count)), processes)
            }
            var figures = Self.memory(of: processes)
            for (_, operation) in Self.calls {
                let phase = EtcdPhase(operation, .time(warmupSeconds: warmup, windowSeconds: seconds))
                figures += try Trial(load, phase, processes).figures(of: \.calls).values
            }
            return figures
        case .watch:
            let pace = Pace(arrivals: .uniform, perSecond: Self.pacedWritesPerSecond)
            let paced = try Trial(
                load, EtcdPhase(.put, .time(warmupSeconds: warmup, windowSeconds: seconds), pace: pace), processes)
            let steady = paced.figures(of: \.events)
            let burst = try Trial(load, EtcdPhase(.put, .operations(isQuick ? 300 : 1000)), processes)
            let median = Trial.milliseconds(at: 0.5, of: paced.outcome.events)
            return [median, steady.p99Milliseconds, steady.serverMicroseconds]
                + burst.figures(of: \.events).values + Self.memory(of: processes)
        case .kubernetes:
            _ = try Trial(load, EtcdPhase(.compareAndSet, .operations(share)), processes)
            _ = try Trial(load, EtcdPhase(.list, .operations(shape(seed: seed).kinds)), processes)
            let memory = Self.memory(of: processes)
            let phase = KubernetesPlan(isQuick: isQuick)
                .phase(warmupSeconds: warmup, windowSeconds: seconds, seed: seed)
            let trial = try Trial(load, phase, processes)
            return memory + trial.figures(of: \.calls).values
                + [trial.outcome.lists.latencies.mean / 1e6, trial.figures(of: \.events).p99Milliseconds]
        }
    }

    private func shape(seed: UInt64) -> EtcdShape {
        let bytes = work == .kubernetes ? KubernetesPlan.valueBytes : PeerRuns.valueBytes
        let codec = KeyValueCodec(seed: seed, valueBytes: bytes)
        switch work {
        case .calls: return EtcdShape(keys: isQuick ? 10_000 : 50_000, clients: PeerRuns.clients, codec: codec)
        case .kubernetes: return KubernetesPlan(isQuick: isQuick).shape(clients: PeerRuns.clients, codec: codec)
        case .watch:
            var shape = EtcdShape(keys: 100, clients: PeerRuns.clients, codec: codec)
            (shape.kinds, shape.watchers) = (1, Self.watchers)
            return shape
        }
    }

    /// The figures of `memoryRows`, in MiB.
    private static func memory(of processes: [pid_t]) -> [Double] {
        [("Pss", "smaps_rollup"), ("VmRSS", "status"), ("RssAnon", "status")].map {
            (name: String, file: String) -> Double in
            processes.reduce(0) { $0 + Double(ProcessFacts.field(name, in: "/proc/\($1)/\(file)") ?? 0) / 1024 }
        }
    }

    /// One phase in which nothing failed and nothing was wrong, and the processor time of its window.
    private struct Trial {
        let outcome: EtcdOutcome
        /// Processor seconds per second; 1 is one fully busy processor.
        private let busy: (servers: Double, generator: Double)

        init(_ load: EtcdLoad, _ phase: EtcdPhase, _ servers: [pid_t]) throws(LoadGenError) {
            func seconds(_ processes: [pid_t]) -> Double {
                processes.compactMap { ServerProcess.processorSeconds(of: $0) }.reduce(0, +)
            }
            var edges: [(time: UInt64, servers: Double, generator: Double)] = []
            outcome = try load.run(phase) {
                edges.append((MonotonicClock.now(), seconds(servers), seconds([getpid()])))
            }
            if let wrong = load.wrongAnswers.first ?? load.wrongEvents.first {
                throw .failed("wrong data: \(wrong)")
            }
            if let error = outcome.firstError { throw .failed(error) }
            let passed = MonotonicClock.seconds(from: edges[0].time, to: edges[1].time)
            busy = ((edges[1].servers - edges[0].servers) / passed, (edges[1].generator - edges[0].generator) / passed)
        }

        static func milliseconds(at quantile: Double, of tally: LoopTally) -> Double {
            RunFigure.milliseconds(at: quantile, of: LatencySummary(tally.latencies)) ?? 0
        }

        /// `values` are in the order of ``PeerRuns/rows(_:)``.
        func figures(of part: KeyPath<EtcdOutcome, LoopTally>) -> (
            values: [Double], p99Milliseconds: Double, serverMicroseconds: Double
        ) {
            let tally = outcome[keyPath: part]
            let rate = Double(tally.completed) / outcome.windowSeconds
            let (p99, servers) = (Self.milliseconds(at: 0.99, of: tally), busy.servers / rate * 1e6)
            return ([rate, p99, servers, busy.generator / rate * 1e6], p99, servers)
        }
    }
}
