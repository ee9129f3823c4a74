// The measurements of the presets of `LoadGen compare`. A preset lists only what its options can affect.
import LabScenarios
import StorageLab

extension Sampler {
    private static let headline: [Subject] = [.run(.ingest), .run(.keyWrite), .run(.keyRead), .failover]

    func preset(_ kind: ComparisonKind) -> [Measurement] {
        let skipList = [workload(.run(.skiplist))]
        let allocation = [
            ComparedRow("kv_write p99.9", of: .p999), ComparedRow("kv_write resident memory", of: .residentMemory),
        ]
        let noSkipList = [Measurement.untouched("skiplist", reason: "--io has no effect: the skip list is in memory")]
        return switch kind {
        case .backends: noSkipList + withWorkloads(backendLoads) + disks + stores() + wideIngest
        case .allocators: withWorkloads(allocatorLoads) + stores() + wideIngest
        case .matrix: skipList + workloads(ofWrites: allocation) + disks + stores() + wideIngest
        case .commits, .aa: skipList + workloads() + disks + stores() + wideIngest
        case .engines: workloads() + stores(isOrdered: false) + wideIngest
        case .transports, .security: workloads() + wideIngest
        case .keys: keyFeatures
        case .records: recordLoads
        case .run, .programs, .runs, .peers, .kafka: []
        }
    }

    /// The names of the measurements that `--quick` makes without `--rows`. Each further one would take blocks from
    /// the others.
    static func mainRows(of kind: ComparisonKind) -> Set<String> {
        switch kind {
        case .aa: ["kv_write"]
        case .backends: ["skiplist", "bulk", "kv_write", "cold reads", "catch-up", "many partitions"]
        case .allocators: ["skiplist", "kv_write", "small entries"]
        case .keys: ["expiry", "history"]
        case .records: ["write 1 KiB", "write single records to 64", "read live", "read old 1 KiB"]
        case .engines, .transports, .security: ["ingest", "kv_write", "kv_read", "failover"]
        default: ["skiplist", "ingest", "kv_write", "failover"]
        }
    }

    private func workloads(ofWrites rows: [ComparedRow] = []) -> [Measurement] {
        Self.headline.map { workload($0, adding: $0 == .run(.keyWrite) ? rows : []) }
    }

    /// Adds the headline workloads that `loads` lacks.
    private func withWorkloads(_ loads: [Measurement]) -> [Measurement] {
        loads + workloads().filter { usual in !loads.contains { $0.name == usual.name } }
    }

    /// What the features of keys cost on one node. Each has sides of its own.
    private var keyFeatures: [Measurement] {
        func between(_ variants: KeyValuePairs<String, [RunOption]>) -> Sampler {
            let loadgen = sides.first?.executable ?? ""
            return Sampler(
                sides: variants.map { ComparisonSide(name: $0, executable: loadgen, options: $1) }, size: size)
        }
        let node: [RunOption] = ["--nodes=1", "--value-size=100"]
        return [
            between(["SET": [], "SET with EX": ["--ttl=86400"]])
                .workload(.run(.keyWrite), node + ["--keys=100000"], name: "expiry"),
            between(["SET": [], "SET with history": [.serverFlags(["--history", "on"])]])
                .workload(.run(.keyWrite), node + ["--keys=100000"], name: "history"),
            // Both stores are larger than a memtable.
            between(["300,000 keys": ["--keys=300000"], "3,000,000 keys": ["--keys=3000000"]])
                .workload(
                    .run(.keysE), node + ["--mix=scan=100", "--scan-length=100", "--distribution=uniform"],
                    name: "pages"),
        ]
    }

    private var disks: [Measurement] {
        [
            disk("append, write + fdatasync", .append, ["--file=recycled"]),
            disk("append, durable write", .append, ["--file=recycled", "--dsync"]),
            disk("append, durable write, direct", .append, ["--file=recycled", "--dsync", "--direct"]),
            // Single writes normally bypass the ring. These rows show their cost through the ring.
            disk("append, durable write through the ring", .append, ["--file=recycled", "--dsync", "--ring-alone"]),
            disk("append, write + fdatasync through the ring", .append, ["--file=recycled", "--ring-alone"]),
            disk("random read QD1, buffered, cold at the start", .randread),
            disk("cold random read QD1, direct", .randread, ["--direct"]),
            disk("random read QD32, buffered, cold at the start", .randread, ["--depth=32"]),
            disk("cold random read QD32, direct", .randread, ["--depth=32", "--direct"]),
            disk("append to 6 logs in a turn, durable writes", .append, ["--file=recycled", "--dsync", "--logs=6"]),
            disk("append to 64 logs in a turn, durable writes", .append, ["--file=recycled", "--dsync", "--logs=64"]),
        ]
    }

    /// - Parameter isOrdered: whether every engine keeps keys in order and compacts.
    private func stores(isOrdered: Bool = true) -> [Measurement] {
        let small: [RunOption] = ["--disable-wal", "--write-buffer-size=8MiB", "--cache-size=8MiB"]
        let filled: [StorageVerb] = [.fillrandom, .flush, .waitforcompaction]
        let warm = storage(
            "store", filled + [.readrandom] + (isOrdered ? [.multireadrandom, .overwrite, .flush, .compact] : []),
            counted: [.fillrandom, .readrandom, .multireadrandom, .compact], keys: 400_000, small)
        // No cache holds these blocks: 6400 keys are read in groups of 32, then all data is compacted.
        let cold = storage(
            "cold store",
            filled + [.overwrite, .flush, .waitforcompaction, .dropcache, .multireadrandom, .dropcache, .compact],
            counted: [.multireadrandom, .compact], keys: 400_000, small + ["--value-size=1000", "--reads=6400"])
        let log = storage("log", [.fillsync], counted: [.fillsync], keys: 4000, ["--threads=4"])
        return isOrdered ? [warm, cold, log] : [warm, log]
    }

    /// The one measurement of a preset that restarts its servers and reads every record back.
    private var wideIngest: [Measurement] {
        [workload(.run(.ingest), ["--partitions=64"], name: "server, 64 partitions", readsBack: true)]
    }
}
