// The loads of `compare backends` and `compare allocators`: those under which the option can matter, and usual ones for
// contrast. Each has the rows that its advice quotes.
import LabKit
import LabScenarios

extension Sampler {
    /// Enough operations in flight that the store, and not the sockets, takes most of one node's time.
    private static let pipelined: [RunOption] = ["--nodes=1", "--clients=1024", "--connections=4"]

    var backendLoads: [Measurement] {
        [
            advised(
                .produce, Self.bulk, name: "bulk", for: "large batches of records", stage: "log",
                "Each large append is written past the page cache, and syncs its own file. io_uring has the writes "
                    + "of all waiting logs in flight together, and then their syncs."),
            advised(
                .keyWrite, for: "durable writes of keys", stage: "log",
                "Keys have one log, and a single write and its sync are the same system calls under both backends."),
            advised(
                .keyRead, Self.pipelined + ["--keys=100000", "--value-size=1024", "--page-cache=cold"],
                name: "cold reads",
                for: "pipelined reads that miss every cache",
                "io_uring hands many waiting reads to the disk at once. With posix, a thread waits for each read."),
            advised(
                .backlog,
                [
                    "--nodes=1", "--partitions=64", "--record-size=1024", "--protocol=kafka", "--connections=1",
                    "--page-cache=cold",
                ],
                name: "catch-up", for: "a consumer that catches up from the disk",
                "Both backends read ahead, past the page cache. io_uring reads the partitions of a Fetch at once."),
            // A node needs some seconds to make its journal. Until then, each log syncs its own file.
            advised(
                .produce, ["--partitions=64", "--clients=256", "--warmup=4"], name: "many partitions",
                for: "writes to many partitions", stage: "log", countsCosts: false,
                "Small appends to many logs share one write of the journal under both backends. io_uring serves "
                    + "the logs that sync their own files, as all logs do in the first seconds of such a load."),
        ]
    }

    var allocatorLoads: [Measurement] {
        let window: RunOption = "--duration=\(4 * size.serverSeconds)"
        let tails: KeyValuePairs<String, RunFigure> = [
            "p99.9": .p999, "peak memory": .peakMemory, "memory without file pages": .anonymousMemory,
        ]
        // A memtable gets an eighth of the store's memory, so this one is flushed several times a second.
        let smallStore = RunOption.serverFlags(["--store-memory", "32MiB"])
        return [
            advised(
                .skiplist, for: "a microbenchmark of the memtable",
                "An arena is one reservation, and is freed at once. The others allocate and free each entry."),
            advised(
                .keyWrite, for: "durable writes to three nodes", stage: "apply",
                adding: ["p99.9": .p999, "resident memory": .residentMemory],
                "The allocator serves only the store, so it can't shorten the time in sockets, syncs and replication."),
            advised(
                .keyWrite, Self.pipelined + ["--keys=2000000", "--value-size=32", smallStore, window],
                name: "small entries", for: "heavy writes of 32-byte values", stage: "apply", adding: tails,
                "Without an arena, each entry is allocated when it is applied, and freed separately after its flush."),
            advised(
                .keyWrite, Self.pipelined + ["--value-size=32..4096", window], name: "large entries",
                for: "heavy writes of values from 32 bytes to 4 KiB", stage: "apply", adding: tails,
                "An entry is one allocation whatever its size, while the work of copying and writing it grows."),
        ]
    }

    /// - Parameters:
    ///   - stage: the stage of a write that the option changes; nil for a load that only reads.
    ///   - countsCosts: false if the warm-up is unlike the measured window, because the costs include the warm-up.
    ///   - figures: further rows that count for the advice.
    private func advised(
        _ load: Workload, _ options: [RunOption] = [], name: String? = nil, for purpose: String, stage: String? = nil,
        countsCosts: Bool = true, adding figures: KeyValuePairs<String, RunFigure> = [:], _ mechanism: String
    ) -> Measurement {
        let name = name ?? load.row
        var rows = figures.map { ComparedRow("\(name) \($0)", of: $1) }
        var causes: [RunFigure?] = load == .skiplist || !countsCosts ? [] : [.userTime, .kernelTime, .contextSwitches]
        if let stage {
            rows.append(ComparedRow("\(name) \(LoadAdvice.wholeWrite)", of: .meanLatency, detail: RowDetail()))
            causes.append(.stage(stage))
        }
        rows += Self.details(of: load, name: name).filter { causes.contains($0.figure) }
        var measurement = workload(.run(load), options, name: name, countsCosts: countsCosts, adding: rows)
        measurement.load = AdvisedLoad(
            name: name, purpose: purpose, mechanism: mechanism,
            command: ComparisonText.shellLine(["run", load.row] + options.map(\.word)),
            windowSeconds: measurement.commands.first?.options.value(of: "duration").flatMap { Double($0) } ?? 0)
        return measurement
    }
}
