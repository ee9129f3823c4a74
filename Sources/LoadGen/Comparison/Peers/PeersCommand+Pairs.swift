// Runs `LoadGen peers`: finds the programs, measures every pair in blocks, and prints and stores the result with notes
// on how the sides differ.
import Foundation
import Glibc
import LabCluster
import LabKit
package import LoadCore

extension PeersCommand {
    /// A peer's program and what is measured with it.
    private struct Pair {
        var program: PeerProgram
        var measurement: Measurement
        /// Another load generator that the measurement runs.
        var tool: PeerProgram?
        /// The note that the result shows for this kind of pair.
        var note: String?
    }

    /// Must be called on the main thread, which starts the measurements.
    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try check()
        var paths: [PeerProgram: String] = [:]
        for program in PeerProgram.allCases { paths[program] = program.path }
        if let dbBench { paths[.rocksdb] = dbBench }
        let all = self.pairs(of: suite, paths, own: try ComparisonStage.executable())
        let pairs = try options.choose(among: all) { $0.measurement.name }
        let programs = PeerProgram.allCases.filter { program in
            pairs.contains { [$0.program, $0.tool].contains(program) }
        }
        try PeerProgram.check(programs, paths)
        if options.loadgen == nil { try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: options.debugOk) }

        var remarks = programs.flatMap { Self.notes($0, paths[$0] ?? "") }
        for note in pairs.compactMap(\.note) where !remarks.contains(note) { remarks.append(note) }
        var result = try ComparisonStage.measure(
            pairs.map(\.measurement), kind: .peers, options: options, arguments: arguments, notes: remarks)
        let limits = ServerPair.markGeneratorLimits(
            in: &result.rows, threads: PeerRuns.threads, processors: ProcessInfo.processInfo.activeProcessorCount)
        result.notes += limits
        let status = try ComparisonStage.finish(result, options: options)
        if suite == .generator, result.state != .aborted { try GeneratorCheck.judge(result.rows) }
        return status
    }

    /// - Parameter own: this program. It makes the load with `--loadgen` too, so that an older build can be measured.
    private func pairs(of suite: Suite, _ paths: [PeerProgram: String], own: String) -> [Pair] {
        let loadgen = options.loadgen ?? own
        let server = EmbeddedCluster.serverPath(beside: loadgen)
        func pair(
            _ program: PeerProgram, note: String? = nil, tool: PeerProgram? = nil, _ make: (String) -> Measurement
        ) -> Pair {
            Pair(program: program, measurement: make(paths[program] ?? ""), tool: tool, note: note)
        }
        switch suite {
        case .all: return [Suite.kv, .etcd, .log, .storage, .io].flatMap { pairs(of: $0, paths, own: own) }
        case .kv, .log:
            let seconds = suite == .kv ? window(quick: 1, full: 2) : window(quick: 1, full: 3)
            let runs = PeerRuns(loadgen: own, warmupSeconds: min(0.5, seconds / 4), windowSeconds: seconds)
            let syncsNATS = paths[.nats].map { PeerServers.syncsNATS(version: PeerProgram.version($0)) } ?? false
            let (all, note) = suite == .kv ? (ServerPair.keyValue, Self.keysNote) : (ServerPair.log, Self.logNote)
            return all.filter { $0.peer != .nats || !$0.isDurable || syncsNATS }.map { servers in
                pair(servers.peer, note: note) { servers.measurement(runs, program: $0, server: server) }
            }
        case .etcd:
            return EtcdPair.Work.allCases.map { work in
                let calls = EtcdPair(work: work, seconds: window(quick: 0.5, full: 2), isQuick: options.quick)
                return pair(.etcd, note: EtcdPair.note) { calls.measurement(program: $0, server: server) }
            }
        case .operations:
            return OperationPair.all(seconds: window(quick: 0.2, full: 0.5)).map { table in
                pair(table.interface == .resp ? .redis : .etcd, note: OperationPair.note) {
                    table.measurement(program: $0, server: server)
                }
            }
        case .storage:
            let size = StorageGroup.Size(
                keys: num ?? (options.quick ? 250_000 : 1_000_000), syncedWrites: syncWrites, cacheBytes: cacheSize,
                budgetBytes: memoryBudget ?? (options.quick ? 16 << 20 : 64 << 20),
                secondsMax: timeout.map { Double($0) })
            return StorageGroup.all.map { group in
                pair(.rocksdb, note: group.note(size)) { group.measurement(size, dbBench: $0, loadgen: loadgen) }
            }
        case .io:
            var size = options.size
            size.diskSeconds = seconds ?? size.diskSeconds
            return DiskPair.all.map { disk in pair(.fio) { disk.measurement(size, fio: $0, loadgen: loadgen) } }
        case .generator:
            let seconds = Int(window(quick: 1, full: 2).rounded(.up))
            return GeneratorCheck.all.map { check in
                pair(check.pair.peer, tool: check.tool) {
                    check.measurement(seconds: seconds, program: $0, generator: paths[check.tool] ?? "", loadgen: own)
                }
            }
        }
    }

    /// The seconds of each measured window.
    private func window(quick: Double, full: Double) -> Double { seconds ?? (options.quick ? quick : full) }

    private static let keysNote: String =
        "kv: put writes \(NumberText.grouped(UInt64(PeerRuns.writtenKeys))) random keys. get reads "
        + "\(NumberText.grouped(UInt64(PeerRuns.readKeys))) keys, which are first written to new servers."

    private static let logNote: String =
        "log: 64 clients have one record of 100 bytes in flight each, on 64 connections or on one. Records that are "
        + "due together on a connection are sent in one write. A peer gets them as pipelined commands, and Strata as "
        + "one request."

    /// Version and durability of a peer, and what is unequal about the pair.
    private static func notes(_ program: PeerProgram, _ path: String) -> [String] {
        let version = PeerProgram.version(path)
        switch program {
        case .redis:
            return ["\(version): appendfsync always. It runs as one node, because it can't sync on a majority."]
        case .etcd:
            return [
                "\(version): syncs on a majority, linearizable reads. In the rows 'etcd API' both sides get the same "
                    + "protocol; in the rows 'kv' each gets its own. By HTTP, etcd's JSON gateway translates each "
                    + "request to gRPC, which costs it processor time."
            ]
        case .nats:
            return [
                PeerServers.syncsNATS(version: version)
                    ? "\(version): sync_interval always in the rows 'fsync', and its default in the rows 'page cache'."
                    : "\(version): this version answers from the page cache and syncs every two minutes; Strata syncs "
                        + "on a majority before it answers."
            ]
        case .rocksdb:
            let folder = FileManager.default.temporaryDirectory.path + "/db-bench-\(getpid())"
            defer { try? FileManager.default.removeItem(atPath: folder) }
            let trial = CommandCapture.run([path, "--benchmarks=fillseq", "--num=1", "--db=\(folder)"])
            guard trial?.text.contains("Assertions are enabled") == true else { return [version + "."] }
            return [
                "\(version): built with assertions on, as Debian's package is. That slows RocksDB and favours Strata. "
                    + "Scripts/install-peers installs a release build."
            ]
        case .fio, .redisBenchmark, .wrk, .h2load: return [version + "."]
        }
    }
}
