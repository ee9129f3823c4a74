// `LoadGen compare peers`, also known as `LoadGen peers`: compares Strata with well-known systems. The command line is
// validated before anything is built or started.
package import ArgumentParser
import CommandOptions
import Foundation
import LabKit
package import LoadCore
import StorageLab
import UserInput

package struct PeersCommand: ParsableCommand, DirectCommand {
    package static let configuration = CommandConfiguration(
        commandName: "peers",
        abstract: "Measures Strata and other systems in turn on this machine. Each row names its durability.",
        usage: "\(ProgramName.loadGen) compare peers <suite> [<options>]",
        discussion: """
            storage: the engine against RocksDB · io: the disk backends against fio · kv: Redis and etcd · \
            etcd: both over etcd's API · log: Redis Streams and NATS JetStream · all: these five · \
            operations: every operation on keys through every interface, against Redis or etcd · \
            generator: LoadGen against redis-benchmark, wrk and h2load.

            The two sides of a pair run in random order. A ratio above 1 means that Strata is better. \
            Docs/Measure/Peers.md says how to read the result.
            """,
        shouldDisplay: false)

    enum Suite: String, TypedArgument {
        case storage, io, kv, etcd, log, all, operations, generator
    }

    @Argument(help: "Which systems.")
    var suite: Suite

    @OptionGroup package var options: BlockOptions

    @Option(
        help: """
            Seconds of each measurement (default: 2, but 3 for log and 0.5 for operations; with --quick 1, but 0.5 for \
            io and etcd, and 0.2 for operations).
            """,
        transform: TypedOption.seconds)
    package var seconds: Double?

    @Option(help: "For storage: keys (default: 1 million, with --quick 250,000).", transform: TypedOption.count)
    var num: Int?

    @Option(help: "For storage: the number of durable writes (default: 2000).", typed: TypedOption.count)
    var syncWrites: Int = 2000

    @Option(
        help: "For storage: bytes of the block cache, on both sides (default: 256 MiB).", typed: TypedOption.bytes)
    var cacheSize: Int = 256 << 20

    @Option(
        help: "For 'storage large': the memory budget, a tenth of the data (default: 64 MiB, with --quick 16 MiB).",
        transform: TypedOption.bytes)
    var memoryBudget: Int?

    @Option(help: "A build of RocksDB's db_bench (default: rocksdb-bench, or db_bench).", transform: TypedOption.path)
    var dbBench: String?

    @Option(
        help: "For storage: seconds after which a benchmark process is stopped (default: 300).",
        transform: TypedOption.wholeSeconds)
    var timeout: Int?

    package init() {}

    /// Validates the options.
    package func check() throws(LoadGenError) {
        try options.check()
        try OptionValue.check("num", num, 1000...StoragePlan.operationsMax / 8)
        try OptionValue.check("sync-writes", syncWrites, 1...StoragePlan.operationsMax)
        try OptionValue.check("cache-size", cacheSize, 0...StoragePlan.cacheBytesMax)
        try OptionValue.check("memory-budget", memoryBudget, 4 << 20...4 << 30)
        try OptionValue.check("timeout", timeout, 1...86_400)
        if let seconds, !(0.1...600).contains(seconds) { throw .usage("--seconds must be between 0.1 and 600") }
        if let dbBench, !FileManager.default.isExecutableFile(atPath: dbBench) {
            throw .usage("there is no program at \(dbBench); --db-bench needs the path of RocksDB's db_bench")
        }
    }
}
