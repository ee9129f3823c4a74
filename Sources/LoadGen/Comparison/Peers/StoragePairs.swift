// The storage engine against RocksDB's db_bench: the same sizes and order of verbs, one process for each group.
// Groups that begin with "log" keep a write-ahead log; the others have none on either side, as under a replicated log.
import Foundation
import LabCluster
import LabKit
import LoadCore

struct StorageGroup: Sendable {
    let name: String
    let verbs: [String]
    let counted: [String]
    var hasLog = false
    var isSynced = false
    var hasIndex = false
    var memtableBytes = 64 << 20
    /// Writes, in multiples of the number of keys.
    var times = 1

    static let all = [
        // Large enough that nothing is written out with the default number of keys.
        StorageGroup(
            name: "memtable", verbs: ["fillseq", "readrandom"], counted: ["fillseq", "readrandom"],
            memtableBytes: 1 << 30),
        StorageGroup(
            name: "memtable-random", verbs: ["fillrandom", "readrandom"], counted: ["fillrandom", "readrandom"],
            memtableBytes: 1 << 30),
        // db_bench's own memtables with a hash index can't be walked in order, so it keeps its skip list.
        StorageGroup(
            name: "memtable-hash", verbs: ["fillrandom", "readrandom"], counted: ["fillrandom", "readrandom"],
            hasIndex: true, memtableBytes: 1 << 30),
        StorageGroup(name: "fillseq", verbs: ["fillseq"] + settled, counted: ["fillseq"]),
        StorageGroup(name: "random", verbs: ["fillrandom"] + settled + reads, counted: ["fillrandom"] + reads),
        StorageGroup(name: "overwrite", verbs: ["fillrandom", "overwrite"] + settled, counted: ["overwrite"]),
        // Several tables that overlap: a single one would only be moved.
        StorageGroup(
            name: "compact", verbs: ["fillrandom"] + settled + ["overwrite", "flush", "compact"], counted: ["compact"],
            memtableBytes: 8 << 20),
        StorageGroup(name: "log-fillseq", verbs: ["fillseq"], counted: ["fillseq"], hasLog: true),
        StorageGroup(
            name: "log-random", verbs: ["fillrandom", "overwrite"], counted: ["fillrandom", "overwrite"], hasLog: true),
        StorageGroup(name: "log-fillsync", verbs: ["fillsync"], counted: ["fillsync"], hasLog: true, isSynced: true),
        // Long enough for several compactions; the longest single write is what counts.
        StorageGroup(name: "log-sustained", verbs: ["overwrite"], counted: [], hasLog: true, times: 8),
    ]

    private static let settled = ["flush", "waitforcompaction"]
    private static let reads = ["readrandom", "readmissing", "readseq", "seekrandom", "readwhilewriting"]
    private static let keyBytes = 16
    private static let valueBytes = 100

    struct Size: Sendable {
        var keys: Int
        var syncedWrites: Int
        var cacheBytes: Int
        /// The time limit of each process; nil for the usual one.
        var secondsMax: Double?
    }

    private var isTimed: Bool { times > 1 }

    /// The bytes of keys and values that are put; nil if unknown or if nothing goes to disk.
    private func putBytes(_ size: Size) -> Int? {
        guard hasLog || verbs.contains("flush"), !verbs.contains("readwhilewriting") else { return nil }
        let writes = verbs.count { ["fillseq", "fillrandom", "overwrite", "fillsync"].contains($0) }
        return writes * (isSynced ? size.syncedWrites : size.keys * times) * (Self.keyBytes + Self.valueBytes)
    }

    func work(_ size: Size, dbBench: String, loadgen: String) -> ComparedWork {
        let name = "storage \(name)"
        let putBytes = putBytes(size)
        var rows: [(name: String, quantity: Quantity)] = counted.map { ("\(name): \($0)", .rate) }
        if isTimed { rows.append(("\(name): longest write", .latency)) }
        rows += [("\(name): memory", .memory), ("\(name): processor time", .processor)]
        if putBytes != nil { rows.append(("\(name): written", .written)) }
        return ComparedWork(name: name, sides: ["RocksDB", "Strata"], rows: rows) {
            side, folder, seed throws(LoadGenError) in
            var costs = ChildCosts()
            let output = try ChildRun.run(
                side == 0 ? dbBench : loadgen, arguments(size, isStrata: side == 1, folder: folder, seed: seed),
                log: folder + ".log", secondsMax: size.secondsMax ?? ChildRun.secondsMax
            ) { costs.sample($0) }
            let rates = Dictionary(Measurement.rates(in: output).map { ($0.name, $0.rate) }) { $1 }
            var figures = counted.map { rates[$0] ?? 0 }
            if isTimed { figures.append(Self.longest(in: output) ?? 0) }
            figures += [Double(costs.memoryBytes) / 1_048_576, costs.processorSeconds]
            if let putBytes { figures.append(Double(costs.writtenBytes) / Double(putBytes)) }
            try PeersStage.check(figures, rows)
            return figures
        }
    }

    /// The command line of db_bench or LoadGen. They share most options.
    func arguments(_ size: Size, isStrata: Bool, folder: String, seed: UInt64) -> [String] {
        var common = [
            "--num=\(size.keys)", "--key_size=\(Self.keyBytes)", "--value_size=\(Self.valueBytes)", "--bloom_bits=10",
            "--block_size=4096", "--write_buffer_size=\(memtableBytes)", "--max_write_buffer_number=3", "--threads=1",
            "--compression_type=none", "--seed=\(seed)", "--db=\(folder)/store", "--cache_size=\(size.cacheBytes)",
            "--disable_wal=\(hasLog ? 0 : 1)", "--sync=\(isSynced ? 1 : 0)", "--histogram=\(isTimed ? 1 : 0)",
        ]
        if isSynced || isTimed { common.append("--writes=\(isSynced ? size.syncedWrites : size.keys * times)") }
        guard isStrata else {
            return [
                "--benchmarks=" + verbs.joined(separator: ","), "--verify_checksum=1", "--max_background_jobs=2",
                "--open_files=-1", "--statistics=0", "--target_file_size_base=67108864",
                "--max_bytes_for_level_base=268435456", "--level_compaction_dynamic_level_bytes=true",
            ] + common
        }
        return ["storage"] + verbs + ["--no-write"] + (hasIndex ? ["--memtable_hash_index=1"] : []) + common
    }

    /// `Min: 0.31  Median: 1.92  Max: 5120.25`, in microseconds; here in milliseconds.
    static func longest(in output: String) -> Double? {
        guard let start = output.range(of: "Max: ")?.upperBound else { return nil }
        return Double(output[start...].drop { $0 == " " }.prefix { $0.isNumber || $0 == "." }).map { $0 / 1000 }
    }
}
