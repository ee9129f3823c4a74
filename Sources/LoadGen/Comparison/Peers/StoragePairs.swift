// The storage engine against RocksDB: the same sizes and order of verbs, one process for each group.
// Groups that begin with "log" keep a write-ahead log; the others have none on either side, as under a replicated log.
import Foundation
import LabCluster
import LabKit
import LoadCore
import StorageLab

struct StorageGroup: Sendable {
    let name: String
    let verbs: [StorageVerb]
    let counted: [StorageVerb]
    var hasLog = false
    var isSynced = false
    var hasIndex = false
    var memtableBytes = 64 << 20
    /// Writes, in multiples of the number of keys.
    var times = 1
    /// Its data is ten times its memory budget, from which all its sizes follow.
    var isLarge: Bool = false

    static let all: [StorageGroup] = [
        // Large enough that nothing is written out with the default number of keys.
        StorageGroup(
            name: "memtable", verbs: [.fillseq, .readrandom], counted: [.fillseq, .readrandom],
            memtableBytes: 1 << 30),
        StorageGroup(
            name: "memtable-random", verbs: [.fillrandom, .readrandom], counted: [.fillrandom, .readrandom],
            memtableBytes: 1 << 30),
        // db_bench's own memtables with a hash index can't be walked in order, so it keeps its skip list.
        StorageGroup(
            name: "memtable-hash", verbs: [.fillrandom, .readrandom], counted: [.fillrandom, .readrandom],
            hasIndex: true, memtableBytes: 1 << 30),
        StorageGroup(name: "fillseq", verbs: [.fillseq] + settled, counted: [.fillseq]),
        StorageGroup(name: "random", verbs: [.fillrandom] + settled + reads, counted: [.fillrandom] + reads),
        StorageGroup(name: "overwrite", verbs: [.fillrandom, .overwrite] + settled, counted: [.overwrite]),
        // Several tables that overlap: a single one would only be moved.
        StorageGroup(
            name: "compact", verbs: [.fillrandom] + settled + [.overwrite, .flush, .compact], counted: [.compact],
            memtableBytes: 8 << 20),
        StorageGroup(name: "log-fillseq", verbs: [.fillseq], counted: [.fillseq], hasLog: true),
        StorageGroup(
            name: "log-random", verbs: [.fillrandom, .overwrite], counted: [.fillrandom, .overwrite], hasLog: true),
        StorageGroup(name: "log-fillsync", verbs: [.fillsync], counted: [.fillsync], hasLog: true, isSynced: true),
        // Long enough for several compactions; the longest single write is what counts.
        StorageGroup(name: "log-sustained", verbs: [.overwrite], counted: [], hasLog: true, times: 8),
        StorageGroup(
            name: "large", verbs: [.fillseq, .overwrite] + settled + [.readrandom, .seekrandom],
            counted: [.fillseq, .overwrite, .readrandom, .seekrandom], isLarge: true),
    ]

    private static let settled: [StorageVerb] = [.flush, .waitforcompaction]
    private static let reads: [StorageVerb] = [.readrandom, .readmissing, .readseq, .seekrandom, .readwhilewriting]
    private static let keyBytes = 16
    /// The large group has the values of RocksDB's own published benchmarks.
    private var valueBytes: Int { isLarge ? 400 : 100 }

    struct Size: Sendable {
        var keys: Int
        var syncedWrites: Int
        var cacheBytes: Int
        /// Memtables and cache of the large group together.
        var budgetBytes: Int = 64 << 20
        /// The time limit of each process; nil for the usual one.
        var secondsMax: Double?
    }

    private var isTimed: Bool { times > 1 || isLarge }

    private func keys(_ size: Size) -> Int {
        isLarge ? 10 * size.budgetBytes / (Self.keyBytes + valueBytes) : size.keys
    }

    /// The sizes of the group, for the result.
    func note(_ size: Size) -> String {
        let data =
            "\(NumberText.grouped(UInt64(keys(size)))) keys of \(Self.keyBytes) + \(valueBytes) bytes "
            + "(\((keys(size) * (Self.keyBytes + valueBytes)) >> 20) MiB)"
        guard isLarge else {
            return "storage: \(data), a cache of \(size.cacheBytes >> 20) MiB, and memtables of 64 MiB (memtable "
                + "groups: 1 GiB; compact: 8 MiB). Data that fits in a memtable is written without a flush."
        }
        return "storage large: \(data) in a budget of \(size.budgetBytes >> 20) MiB, without a write-ahead log. "
            + "Three memtables and the cache get a quarter of the budget each; RocksDB keeps indexes and filters "
            + "outside the budget. Both read through the kernel's page cache. The longest write and the p99.99 are "
            + "measured during overwrite."
    }

    /// The bytes of keys and values that are put; nil if unknown or if nothing goes to disk.
    private func putBytes(_ size: Size) -> Int? {
        guard hasLog || verbs.contains(.flush), !verbs.contains(.readwhilewriting) else { return nil }
        let writes = verbs.count { [.fillseq, .fillrandom, .overwrite, .fillsync].contains($0) }
        return writes * (isSynced ? size.syncedWrites : keys(size) * times) * (Self.keyBytes + valueBytes)
    }

    func measurement(_ size: Size, dbBench: String, loadgen: String) -> Measurement {
        let name = "storage \(name)"
        let putBytes = putBytes(size)
        var rows: [(name: String, quantity: Quantity)] = counted.map { ("\(name): \($0)", .rate) }
        if isTimed { rows.append(("\(name): longest write", .latency)) }
        if isLarge { rows.append(("\(name): write p99.99", .latency)) }
        rows += [("\(name): memory", .memory), ("\(name): processor time", .processor)]
        if putBytes != nil { rows.append(("\(name): written", .written)) }
        return Measurement(name: name, sides: ["RocksDB", "Strata"], rows: rows) {
            side, folder, seed throws(LoadGenError) in
            var costs = ChildCosts()
            let output = try ChildRun.run(
                side == 0 ? dbBench : loadgen, arguments(size, isStrata: side == 1, folder: folder, seed: seed),
                log: folder + ".log", secondsMax: size.secondsMax ?? ChildRun.secondsMax
            ) { costs.sample($0) }
            var figures = side == 0 ? speeds(dbBench: output) : speeds(try StorageResult(below: folder))
            figures += [Double(costs.memoryBytes) / 1_048_576, costs.processorSeconds]
            if let putBytes { figures.append(Double(costs.writtenBytes) / Double(putBytes)) }
            return figures
        }
    }

    /// The rates of the counted verbs, then the stalls of a timed group; 0 for what is missing.
    private func speeds(dbBench output: String) -> [Double] {
        let rates = Dictionary(DBBench.rates(in: output).map { ($0.name, $0.rate) }) { $1 }
        return counted.map { rates[$0.rawValue] ?? 0 } + stalls.map { DBBench.milliseconds($0.name, in: output) ?? 0 }
    }

    private func speeds(_ result: StorageResult) -> [Double] {
        counted.map { result.rate($0) ?? 0 }
            + stalls.map { RunFigure.milliseconds(at: $0.quantile, of: result.row(.overwrite)?.service) ?? 0 }
    }

    /// The latency quantiles of `overwrite` that get a row, with their names in db_bench's output.
    private var stalls: [(name: String, quantile: Double)] {
        (isTimed ? [("Max", 1)] : []) + (isLarge ? [("P99.99", 0.9999)] : [])
    }

    /// The command line of db_bench or LoadGen. They share most options.
    func arguments(_ size: Size, isStrata: Bool, folder: String, seed: UInt64) -> [String] {
        // Tables and levels of the large group shrink with its memtables, in the proportions of both defaults.
        let quarter = isLarge ? size.budgetBytes / 4 : nil
        let (memtableBytes, tableBytes) = (quarter ?? memtableBytes, quarter ?? 64 << 20)
        var common = [
            "--num=\(keys(size))", "--key_size=\(Self.keyBytes)", "--value_size=\(valueBytes)", "--bloom_bits=10",
            "--block_size=4096", "--write_buffer_size=\(memtableBytes)", "--max_write_buffer_number=3", "--threads=1",
            "--compression_type=none", "--seed=\(seed)", "--db=\(folder)/store",
            "--cache_size=\(quarter ?? size.cacheBytes)", "--target_file_size_base=\(tableBytes)",
            "--max_bytes_for_level_base=\(4 * tableBytes)",
            "--disable_wal=\(hasLog ? 0 : 1)", "--sync=\(isSynced ? 1 : 0)", "--histogram=\(isTimed ? 1 : 0)",
        ]
        if isSynced || isTimed { common.append("--writes=\(isSynced ? size.syncedWrites : keys(size) * times)") }
        if isLarge { common.append("--reads=\(keys(size) / 8)") }
        let verbs = verbs.map(\.rawValue)
        guard isStrata else {
            return [
                "--benchmarks=" + verbs.joined(separator: ","), "--verify_checksum=1", "--max_background_jobs=2",
                "--open_files=-1", "--statistics=0", "--level_compaction_dynamic_level_bytes=true",
            ] + common
        }
        return ["storage"] + verbs + ["--results=\(folder)"] + (hasIndex ? ["--memtable_hash_index=1"] : []) + common
    }
}

/// Reads the output of RocksDB's db_bench.
enum DBBench {
    /// Parses lines such as `fillseq : 1.2 micros/op 830000 ops/sec …`. The rate comes from micros/op, which has more
    /// digits. With several threads it is the rate of one thread.
    static func rates(in output: String) -> [(name: String, rate: Double)] {
        output.split(separator: "\n").compactMap { line in
            let words = line.split(separator: " ")
            guard words.count > 3, words[1] == ":", words[3] == "micros/op", let micros = Double(words[2]), micros > 0
            else { return nil }
            return (String(words[0]), 1e6 / micros)
        }
    }

    /// A figure of the histogram of `overwrite`, such as `Max: 5120.25`. That is in microseconds.
    static func milliseconds(_ name: String, in output: String) -> Double? {
        let rest: Substring = output[(output.range(of: "overwrite ")?.upperBound ?? output.startIndex)...]
        guard let start = rest.range(of: "\(name): ")?.upperBound else { return nil }
        return Double(rest[start...].drop { $0 == " " }.prefix { $0.isNumber || $0 == "." }).map { $0 / 1000 }
    }
}
