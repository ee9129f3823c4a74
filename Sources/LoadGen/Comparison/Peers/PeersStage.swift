// Runs `LoadGen peers`: finds the programs, measures every pair in blocks, and prints and stores the result with notes
// on how the sides differ.
import Foundation
import Glibc
import LabCluster
import LabKit
import LoadCore

enum PeersStage {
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
    static func run(_ command: PeersCommand, arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try command.check()
        let loadgen = if let named = command.options.loadgen { named } else { try ComparisonStage.executable() }
        var paths: [PeerProgram: String] = [:]
        for program in PeerProgram.allCases { paths[program] = program.path }
        if let dbBench = command.dbBench { paths[.rocksdb] = dbBench }
        let all = try Self.pairs(command, paths, loadgen: loadgen)
        let pairs = try command.options.choose(among: all) { $0.measurement.name }
        let programs = PeerProgram.allCases.filter { program in
            pairs.contains { [$0.program, $0.tool].contains(program) }
        }
        try PeerProgram.check(programs, paths)
        if command.options.loadgen == nil {
            try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: command.options.debugOk)
        }

        var remarks = programs.flatMap { notes($0, paths[$0] ?? "") }
        for note in pairs.compactMap(\.note) where !remarks.contains(note) { remarks.append(note) }
        var result = try ComparisonStage.measure(
            pairs.map(\.measurement), kind: .peers, options: command.options, arguments: arguments, notes: remarks)
        let limits = ServerPair.markGeneratorLimits(
            in: &result.rows, threads: PeerRuns.threads, processors: ProcessInfo.processInfo.activeProcessorCount)
        result.notes += limits
        let status = try ComparisonStage.finish(result, options: command.options)
        if command.suite == .generator, result.state != .aborted { try GeneratorCheck.judge(result.rows) }
        return status
    }

    private static func pairs(
        _ command: PeersCommand, _ paths: [PeerProgram: String], loadgen: String
    ) throws(LoadGenError) -> [Pair] {
        let server = EmbeddedCluster.serverPath(beside: loadgen)
        // With --loadgen too, this program makes the load, so that an older build can be measured.
        let generator = try ComparisonStage.executable()
        func servers(_ pairs: [ServerPair], seconds: Double) -> [Pair] {
            let runs = PeerRuns(loadgen: generator, warmupSeconds: min(0.5, seconds / 4), windowSeconds: seconds)
            let syncsNATS = paths[.nats].map { PeerServers.syncsNATS(version: PeerProgram.version($0)) } ?? false
            return pairs.filter { $0.peer != .nats || !$0.isDurable || syncsNATS }.map { pair in
                Pair(
                    program: pair.peer,
                    measurement: pair.measurement(runs, program: paths[pair.peer] ?? "", server: server),
                    note: pair.work == .log ? logNote : keysNote)
            }
        }
        let keys = { servers(ServerPair.keyValue, seconds: command.keyValueSeconds) }
        let logs = { servers(ServerPair.log, seconds: command.size.serverSeconds) }
        let etcd: () -> [Pair] = {
            EtcdPair.Work.allCases.map { work in
                let pair = EtcdPair(work: work, seconds: command.etcdSeconds, isQuick: command.options.quick)
                return Pair(
                    program: .etcd, measurement: pair.measurement(program: paths[.etcd] ?? "", server: server),
                    note: EtcdPair.note)
            }
        }
        let operations: () -> [Pair] = {
            OperationPair.all(seconds: command.operationSeconds).map { pair in
                let peer: PeerProgram = pair.interface == .resp ? .redis : .etcd
                return Pair(
                    program: peer, measurement: pair.measurement(program: paths[peer] ?? "", server: server),
                    note: OperationPair.note)
            }
        }
        let storage = {
            StorageGroup.all.map { group in
                Pair(
                    program: .rocksdb,
                    measurement: group.measurement(
                        command.storageSize, dbBench: paths[.rocksdb] ?? "", loadgen: loadgen),
                    note: group.note(command.storageSize))
            }
        }
        let disks = {
            DiskPair.all.map { pair in
                Pair(
                    program: .fio, measurement: pair.measurement(command.size, fio: paths[.fio] ?? "", loadgen: loadgen)
                )
            }
        }
        let generators: () -> [Pair] = {
            GeneratorCheck.all.map { check in
                let measurement = check.measurement(
                    seconds: Int(command.keyValueSeconds.rounded(.up)), program: paths[check.pair.peer] ?? "",
                    generator: paths[check.tool] ?? "", loadgen: generator)
                return Pair(program: check.pair.peer, measurement: measurement, tool: check.tool)
            }
        }
        return switch command.suite {
        case .generator: generators()
        case .storage: storage()
        case .io: disks()
        case .kv: keys()
        case .etcd: etcd()
        case .log: logs()
        case .operations: operations()
        case .all: keys() + etcd() + logs() + storage() + disks()
        }
    }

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
