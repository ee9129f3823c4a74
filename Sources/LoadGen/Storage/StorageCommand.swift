// The command line of `LoadGen storage`: db_bench's option names, with dashes or underscores, flags also as
// `--sync=true`. Everything is checked here, before a file is touched.
package import ArgumentParser
import Base
import CommandOptions
import Foundation
import Glibc
package import IOBackend
import LabKit
package import LoadCore
package import Memory
package import Storage
import UserInput

package struct StorageCommand: ParsableCommand, DirectCommand {
    package static let configuration = CommandConfiguration(
        commandName: "storage", abstract: "Measures the storage engine in this process, on the real disk.",
        discussion: """
            Verbs, run in the order given: \(StorageVerb.allCases.map(\.rawValue).joined(separator: " ")). Names, \
            keys, values and report lines are those of RocksDB's db_bench; options are taken with underscores too.
            """)

    @Argument(help: "What to run, one verb after the other.")
    var verbs: [StorageVerb]

    @Option(help: "The number of keys; also the default of --reads and --writes.", typed: TypedOption.count)
    var num: Int = 1_000_000

    @Option(help: "Reads of each thread (default: --num).", transform: TypedOption.count)
    var reads: Int?

    @Option(help: "Writes of each thread (default: --num).", transform: TypedOption.count)
    var writes: Int?

    @Option(
        help: "Bytes of a key: an 8-byte big-endian number, then '0' up to this size.", typed: TypedOption.bytes)
    var keySize: Int = 16

    @Option(help: "Bytes of a value, half of them compressible.", typed: TypedOption.bytes)
    var valueSize: Int = 100

    @Option(help: "Operations of one write batch.", typed: TypedOption.count)
    var batchSize: Int = 1

    @Option(help: "Threads that do the verb; readwhilewriting adds one that writes.")
    var threads = 1

    @Option(help: "Steps after each seek of seekrandom.", typed: TypedOption.count)
    var seekNexts: Int = 0

    @Option(help: "Bits of the Bloom filter for each key.")
    var bloomBits = 10

    @Option(help: "Bytes of a data block.", typed: TypedOption.bytes)
    var blockSize: Int = 4096

    @Option(help: "Bytes of a memtable.", typed: TypedOption.bytes)
    var writeBufferSize: Int = 64 << 20

    @Option(help: "Memtables in memory, the one being filled included.")
    var maxWriteBufferNumber = 3

    @Option(help: "Bytes at which a compaction begins the next table.", typed: TypedOption.bytes)
    var targetFileSizeBase: Int = 64 << 20

    @Option(help: "Bytes of the first level below level 0.", typed: TypedOption.bytes)
    var maxBytesForLevelBase: Int = 256 << 20

    @Flag(help: "Keep a hash index beside each memtable.")
    var memtableHashIndex = false

    @Option(
        help: "Bytes of the block cache, indexes and filters included (default: the memory budget minus memtables).",
        transform: TypedOption.bytes)
    var cacheSize: Int?

    @Option(
        help: "Bytes that memtables, cache, indexes and filters take together, in place of --cache-size.",
        transform: TypedOption.bytes)
    var memoryBudget: Int?

    @Option(
        help: "For mixed: seconds to run (default: --writes operations per thread).", transform: TypedOption.seconds)
    package var duration: Double?

    @Option(
        help: "For mixed: operations per second, all threads together (default: no limit).",
        transform: TypedOption.rate)
    package var rate: Double?

    @Option(help: "Compression of blocks: none, lz4 or zstd.", typed: TypedValue.word)
    var compression: String = "none"

    @Option(help: "The disk I/O backend: posix, uring or auto.", typed: OptionValue.io)
    package var io = IOBackendKind.posix

    @Option(help: "The store's allocator: arena, jemalloc or system.", typed: OptionValue.allocator)
    package var allocator = AllocatorKind.arena

    @Option(help: "The storage engine: lsm or hashlog.", typed: OptionValue.engine)
    package var engine = StorageEngineKind.lsm

    @Option(help: "Seed of keys and choices.")
    package var seed: UInt64 = 1

    @Option(
        help: "Folder of the store; kept after the run (default: a temporary folder).", transform: TypedOption.path)
    var db: String?

    @Flag(help: "Work on the store that --db holds.")
    var useExistingDb = false

    @Flag(help: "Make each write durable before the next.")
    var sync = false

    @Flag(help: "Write without a write-ahead log, as under a replicated log.")
    var disableWal = false

    @Flag(help: "Time every operation and print the distribution.")
    var histogram = false

    @Option(help: "Folder for results.", typed: TypedOption.path)
    package var results: String = "Results"

    @Option(help: "A name by which to find the run later.")
    package var name: String?

    @Flag(help: "Write no result files.")
    package var noWrite = false

    @Flag(help: "Run a debug build as it is; the run is marked invalid.")
    package var debugOk = false

    package init() {}

    /// Translates db_bench's spellings: underscores become dashes, `--compression_type` becomes `--compression`, and a
    /// flag may carry `=true`, `=1`, `=false` or `=0`. Other arguments stay as they are.
    /// - Parameter arguments: the command line without the program's name, beginning with `storage`.
    package static func normalise(_ arguments: [String]) -> [String] {
        guard arguments.first == configuration.commandName else { return arguments }
        let flagNames = DeclaredCommand(Self.self).flagNames
        return arguments.compactMap { argument in
            guard argument.hasPrefix("-"), argument.count > 2 else { return argument }
            let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            var name = String(parts[0].drop { $0 == "-" }.map { $0 == "_" ? "-" : $0 })
            if name == "compression-type" { name = "compression" }
            guard parts.count == 2 else { return "--" + name }
            let value = parts[1].lowercased()
            guard flagNames.contains(name) else { return "--" + name + "=" + parts[1] }
            if value == "true" || value == "1" { return "--" + name }
            return value == "false" || value == "0" ? nil : argument
        }
    }

    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try StorageRun.run(self, arguments: arguments)
    }

    /// The checked plan.
    package func plan() throws(LoadGenError) -> StoragePlan {
        try OptionValue.check("num", num, 1...StoragePlan.operationsMax)
        try OptionValue.check("reads", reads ?? num, 1...StoragePlan.operationsMax)
        try OptionValue.check("writes", writes ?? num, 1...StoragePlan.operationsMax)
        try OptionValue.check("key-size", keySize, StorageKeys.keyBytesMin...StoragePlan.keyBytesMax)
        try OptionValue.check("value-size", valueSize, 0...StoragePlan.valueBytesMax)
        try OptionValue.check("batch-size", batchSize, 1...StoragePlan.batchMax)
        try OptionValue.check("threads", threads, 1...StoragePlan.threadsMax)
        try OptionValue.check("seek-nexts", seekNexts, 0...StoragePlan.operationsMax)
        try OptionValue.check("bloom-bits", bloomBits, 1...32)
        try OptionValue.check("block-size", blockSize, 512...1 << 20)
        try OptionValue.check("write-buffer-size", writeBufferSize, 1 << 20...4 << 30)
        try OptionValue.check("max-write-buffer-number", maxWriteBufferNumber, 2...64)
        try OptionValue.check("target-file-size-base", targetFileSizeBase, 1 << 20...1 << 30)
        try OptionValue.check("max-bytes-for-level-base", maxBytesForLevelBase, 1 << 20...64 << 30)
        try OptionValue.check("cache-size", cacheSize, 0...StoragePlan.cacheBytesMax)
        if let memoryBudget {
            try OptionValue.check(
                "memory-budget", memoryBudget, maxWriteBufferNumber * writeBufferSize...StoragePlan.cacheBytesMax)
            if cacheSize != nil { throw LoadGenError.usage("give --memory-budget or --cache-size, not both") }
        }
        if let duration, !(0.1...86_400).contains(duration) {
            throw LoadGenError.usage("--duration must be between 0.1 and 86400 seconds")
        }
        if let rate, !(1...1e9).contains(rate) { throw LoadGenError.usage("--rate must be between 1 and 1000000000") }
        if duration != nil || rate != nil, !verbs.contains(.mixed) {
            throw LoadGenError.usage("--duration and --rate are for mixed")
        }
        if verbs.isEmpty { throw LoadGenError.usage("name at least one verb, such as fillrandom") }
        if sync, disableWal {
            throw LoadGenError.usage("--sync needs the write-ahead log that --disable-wal leaves out: give one of them")
        }
        if useExistingDb, db == nil {
            throw LoadGenError.usage("--use-existing-db needs --db, the folder of the store")
        }
        if disableWal, verbs.contains(.fillsync) {
            throw .usage("fillsync needs the write-ahead log: leave --disable-wal out")
        }
        if engine != .lsm, let verb = verbs.first(where: \.needsOrder) {
            throw .usage("\(verb.rawValue) needs the lsm engine, which keeps keys in order: leave --engine out")
        }
        return StoragePlan(
            verbs: verbs, keys: num, reads: reads ?? num, writes: writes ?? num, keyBytes: keySize,
            valueBytes: valueSize, batch: batchSize, threads: threads, seekNexts: seekNexts, store: try storeOptions(),
            budgetBytes: memoryBudget, seconds: duration, rate: rate, io: io, allocator: allocator, engine: engine,
            seed: seed, usesExisting: useExistingDb, isSynced: sync, hasLog: !disableWal, isTimed: histogram)
    }

    private func storeOptions() throws(LoadGenError) -> StoreOptions {
        guard let compression = BlockCompression(name: compression) else {
            let names = BlockCompression.allCases.map(\.name).joined(separator: ", ")
            throw .usage("'\(self.compression)' is not a value of --compression; use one of \(names)")
        }
        var options = StoreOptions()
        options.lsm.memtableBytes = writeBufferSize
        options.lsm.sealedMemtablesMax = maxWriteBufferNumber - 1
        options.lsm.tableBytes = UInt64(targetFileSizeBase)
        options.lsm.levelBaseBytes = UInt64(maxBytesForLevelBase)
        options.lsm.memtableHashIndex = memtableHashIndex
        // The engine has one budget; db_bench counts memtables and cache apart.
        if let memoryBudget { options.lsm.memoryBudgetBytes = memoryBudget }
        if let cacheSize { options.lsm.memoryBudgetBytes = maxWriteBufferNumber * writeBufferSize + cacheSize }
        options.lsm.blockBytes = blockSize
        options.lsm.bloomBitsPerKey = bloomBits
        options.lsm.compression = compression
        options.lsm.allocator = allocator
        options.lsm.seed = SeededRandom.mix(seed ^ UInt64(getpid()))
        (options.hashLog.allocator, options.hashLog.seed) = (allocator, options.lsm.seed)
        return options
    }
}

/// What a run of `LoadGen storage` does. All bounds were checked.
package struct StoragePlan: Sendable {
    var verbs: [StorageVerb]
    /// Distinct keys, and the range of random ones.
    var keys: Int
    /// Reads per thread.
    var reads: Int
    /// Writes per thread.
    var writes: Int
    var keyBytes: Int
    var valueBytes: Int
    /// Operations of one write batch.
    var batch: Int
    var threads: Int
    var seekNexts: Int
    var store: StoreOptions
    /// The value of `--memory-budget`.
    var budgetBytes: Int?
    /// The duration of `mixed`; nil runs `writes` operations instead.
    package var seconds: Double?
    /// Operations per second of mixed; nil: no limit.
    package var rate: Double?
    package var io: IOBackendKind
    package var allocator: AllocatorKind
    package var engine: StorageEngineKind
    package var seed: UInt64
    var usesExisting: Bool
    var isSynced: Bool
    var hasLog: Bool
    var isTimed: Bool

    package static let operationsMax = 1 << 40
    static let keyBytesMax = 4096
    static let valueBytesMax = 512 << 10
    static let batchMax = 1 << 20
    static let threadsMax = 256
    package static let cacheBytesMax = 1 << 40
}
