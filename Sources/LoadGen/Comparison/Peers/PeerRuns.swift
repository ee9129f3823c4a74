// The runs of LoadGen that measure a pair of servers. They are those of `compare run`: the peer is behind
// `--endpoints`, and both sides get the same options for their load. Each run has new servers.
import Foundation
import Glibc
import LabKit
import LabScenarios
import LoadCore

struct PeerRuns: Sendable {
    /// The servers to measure, with the path of their program.
    enum Servers {
        case peer(String), strata(String)
    }

    let loadgen: String
    let warmupSeconds: Double
    let windowSeconds: Double
    /// The number of keys; nil means `writtenKeys` for writes and `readKeys` for reads.
    var keys: Int?

    static let clients: Int = 64
    static let valueBytes: Int = 256
    static let recordBytes: Int = 100
    static let writtenKeys: Int = 200_000
    /// The keys of a read load. Each run first writes all of them, which takes a cluster of etcd some seconds.
    static let readKeys: Int = 20_000

    /// The threads of a load that has several connections: half of the processors.
    static var threads: Int { min(clients, max(1, ProcessInfo.processInfo.activeProcessorCount / 2)) }

    private static let figures: [RunFigure] = [.rate, .p99, .processor, .generatorProcessor]

    /// The rows of an operation, in the order of `figures`.
    static func rows(_ name: String) -> [(name: String, quantity: Quantity)] {
        zip(["", " p99", " server CPU", " generator CPU"], figures).map { (name + $0, $1.quantity) }
    }

    /// Runs each of the pair's operations, and returns their `figures` in one list.
    func measure(
        _ pair: ServerPair, on servers: Servers, figures: [RunFigure] = Self.figures, folder: String, seed: UInt64
    ) throws(LoadGenError) -> SideOutcome {
        var outcome = SideOutcome(figures: [])
        for place in pair.operations.indices {
            let own = "\(folder)/\(place)"
            try ResultFolder.create(own)
            defer { try? FileManager.default.removeItem(atPath: own) }
            let report = try run(pair, place, on: servers, folder: own, seed: seed)
            guard report.state == .complete else { throw .failed(report.failure ?? "the run was stopped") }
            try Self.requireCorrect(report.checks)
            outcome.figures += figures.map { $0.value(in: report) }
            outcome.checks += report.checks
            outcome.unchecked = (outcome.unchecked ?? []) + (report.unchecked ?? [])
        }
        guard outcome.figures.allSatisfy(SideOutcome.isGiven) else { throw .failed("a run lacks one of its figures") }
        return outcome
    }

    private func run(
        _ pair: ServerPair, _ place: Int, on servers: Servers, folder: String, seed: UInt64
    ) throws(LoadGenError) -> RunReport {
        // The files of the run before must not be written back during this one.
        sync()
        switch servers {
        case .strata(let server):
            let command = command(pair, place, on: Self.options(ofStrata: pair, server: server))
            let report = try command.runWorkload(folder: folder, seed: seed)
            if report.state == .complete { try command.requireAskedValues(in: report) }
            return report
        case .peer(let program):
            let peer = try pair.startPeer(program, folder: folder, seed: seed)
            defer { peer.close() }
            return try command(
                pair, place, on: Self.options(ofPeer: pair, at: peer.address, processes: peer.processIDs)
            )
            .runWorkload(folder: folder, seed: seed)
        }
    }

    /// An error, an unknown outcome or a wrong value fails the measurement.
    static func requireCorrect(_ checks: [Check]) throws(LoadGenError) {
        guard let failed = checks.first(where: { !$0.passed && ($0.isAboutData || $0.check.hasSuffix("_outcomes")) })
        else { return }
        throw .failed("\(failed.check): \(failed.detail)")
    }

    /// - Parameters:
    ///   - place: the index of the operation in `pair.operations`.
    ///   - servers: the options that differ between the sides.
    func command(_ pair: ServerPair, _ place: Int, on servers: [RunOption]) -> SampleCommand {
        let (workload, load): (Workload, [RunOption]) =
            switch pair.work {
            case .log:
                (.append, ["--record-size=\(Self.recordBytes)", "--connections=\(place == 0 ? Self.clients : 1)"])
            case .keyValue where place == 0:
                (.keyWrite, ["--value-size=\(Self.valueBytes)", "--keys=\(keys ?? Self.writtenKeys)"])
            case .keyValue: (.keyRead, ["--value-size=\(Self.valueBytes)", "--keys=\(keys ?? Self.readKeys)"])
            }
        return SampleCommand(
            side: ComparisonSide(name: pair.title, executable: loadgen), subject: .run(workload),
            options: [
                "--clients=\(Self.clients)", "--warmup=\(warmupSeconds)", "--duration=\(windowSeconds)", "--debug-ok",
            ] + load
                + servers)
    }

    static func options(ofStrata pair: ServerPair, server: String) -> [RunOption] {
        let servers: [RunOption] = ["--nodes=\(pair.nodes)", "--server=\(server)"]
        guard case .keyValue(let wire) = pair.work else { return servers }
        // LoadGen always reads keys back from servers behind `--endpoints`, such as the peer. Do the same for Strata.
        return servers + ["--protocol=\(wire.rawValue.lowercased())", "--read-back"]
    }

    static func options(ofPeer pair: ServerPair, at leader: SocketAddress, processes: [pid_t]) -> [RunOption] {
        let scheme = pair.peer == .redis ? "redis" : pair.peer == .etcd ? "etcd" : "nats"
        let servers: [RunOption] = [
            "--endpoints=\(scheme)://\(leader)",
            .typed("server-processes", value: processes.map { String($0) }.joined(separator: ",")),
        ]
        guard case .keyValue(let wire) = pair.work else {
            // The peer is this comparison's own, so only the window bounds its writes.
            return servers + ["--stream=\(PeerServers.stream)", "--write-limit=1048576"]
        }
        return servers + ["--protocol=\(wire == .grpc ? "etcd" : wire.rawValue.lowercased())"]
    }
}
