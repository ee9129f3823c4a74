// The measurements of the presets of `LoadGen compare`.

extension Measurement {
    /// Returns the measurements that the compared options can affect.
    package static func all(for kind: ComparisonKind) -> [Measurement] {
        if kind == .keys { return keyFeatures }
        if kind == .security {
            let scenarios = ["ingest", "kv_write", "kv_read", failover]
            let suite = Measurement(name: "server,", work: .server(options: ["--headline-only"], scenarios: scenarios))
            return workloads(for: kind) + [suite]
        }
        // Other kinds may run an older LoadGen, which does not know the option.
        let shortened = kind == .transports ? ["--headline-only"] : []
        let found = workloads(for: kind) + disk + stores(isOrdered: kind != .engines) + servers(shortened)
        return found.filter { !$0.depends.isDisjoint(with: kind.runtimeOptions) }
    }

    /// The names of the measurements that `--quick` makes without `--rows`. Each further one would take blocks from
    /// the others.
    static func tour(of kind: ComparisonKind) -> Set<String> {
        switch kind {
        case .aa: ["kv_write"]
        case .keys: ["expiry", "history"]
        case .engines, .transports, .security: ["ingest", "kv_write", "kv_read", failover]
        default: [SampledWorkload.skipList, "ingest", "kv_write", failover]
        }
    }

    /// Replaces the workloads by one run of the quick suite, for a build whose `run` can't give samples.
    static func forOlderBuild(_ chosen: [Measurement]) -> [Measurement] {
        var found: [Measurement] = []
        var scenarios: [String] = []
        for measurement in chosen {
            guard case .workload(let sampled) = measurement.work else {
                found.append(measurement)
                continue
            }
            if sampled.workload == SampledWorkload.skipList || !measurement.variants.isEmpty {
                found.append(Measurement(name: measurement.name, work: .untouched("a build is too old to measure it")))
            } else {
                scenarios.append(sampled.workload)
            }
        }
        guard !scenarios.isEmpty else { return found }
        return found + [Measurement(name: "suite", work: .server(options: [], scenarios: scenarios))]
    }

    private static func workloads(for kind: ComparisonKind) -> [Measurement] {
        var all = ["ingest", "kv_write", "kv_read", failover].map { SampledWorkload($0) }
        let variesAllocator = kind.runtimeOptions.contains(.allocator)
        if variesAllocator { all.insert(SampledWorkload(SampledWorkload.skipList), at: 0) }
        if kind == .allocators || kind == .matrix, let writes = all.firstIndex(where: { $0.workload == "kv_write" }) {
            all[writes].rows += [("kv_write p99.9", .p999), ("kv_write resident memory", .residentMemory)]
        }
        let found = all.map { Measurement(name: $0.workload, work: .workload($0)) }
        guard kind == .backends else { return found }
        let reason = "--io can't touch it: the skip list is in memory"
        return [Measurement(name: SampledWorkload.skipList, work: .untouched(reason))] + found
    }

    /// What the features of keys cost on one node.
    private static var keyFeatures: [Measurement] {
        func feature(
            _ name: String, _ workload: String, _ options: [String], _ sides: KeyValuePairs<String, [String]>
        ) -> Measurement {
            let sampled = SampledWorkload(workload, options: ["--nodes=1", "--value-size=100"] + options, name: name)
            return Measurement(name: name, work: .workload(sampled), variants: sides.map { ($0.key, $0.value) })
        }
        return [
            feature("expiry", "kv_write", ["--keys=100k"], ["SET": [], "SET with EX": ["--ttl=86400"]]),
            feature(
                "history", "kv_write", ["--keys=100k"],
                ["SET": [], "SET with history": ["--server-options=--history on"]]),
            // Both stores are larger than a memtable.
            feature(
                "pages", "kv_e", ["--mix=scan=100", "--scan-length=100", "--distribution=uniform"],
                ["300,000 keys": ["--keys=300000"], "3,000,000 keys": ["--keys=3000000"]]),
        ]
    }

    private static var disk: [Measurement] {
        let append = ["append", "--file=recycled"]
        let reads = ["randread"]
        let rows: [(String, [String])] = [
            ("append, write + fdatasync", append),
            ("append, durable write", append + ["--dsync"]),
            ("append, durable write, direct", append + ["--dsync", "--direct"]),
            // Single writes normally bypass the ring. These rows show their cost through the ring.
            ("append, durable write through the ring", append + ["--dsync", "--ring-alone"]),
            ("append, write + fdatasync through the ring", append + ["--ring-alone"]),
            ("random read QD1, buffered, cold at the start", reads),
            ("cold random read QD1, direct", reads + ["--direct"]),
            ("random read QD32, buffered, cold at the start", reads + ["--depth=32"]),
            ("cold random read QD32, direct", reads + ["--depth=32", "--direct"]),
            ("append to 6 logs in a turn, durable writes", append + ["--dsync", "--logs=6"]),
            ("append to 64 logs in a turn, durable writes", append + ["--dsync", "--logs=64"]),
        ]
        return rows.map { Measurement(name: $0.0, work: .disk($0.1)) }
    }

    /// - Parameter isOrdered: whether every engine keeps keys in order and compacts.
    private static func stores(isOrdered: Bool) -> [Measurement] {
        let small = ["--disable-wal", "--write-buffer-size=8388608", "--cache-size=8388608"]
        let settled = ["flush", "waitforcompaction"]
        var found = [
            Measurement(
                name: "store",
                work: .storage(
                    verbs: ["fillrandom"] + settled + ["readrandom"]
                        + (isOrdered ? ["multireadrandom", "overwrite", "flush", "compact"] : []),
                    counted: ["fillrandom", "readrandom", "multireadrandom", "compact"], options: small, keys: 400_000))
        ]
        if isOrdered {
            // Blocks that no cache holds: 6400 keys are read in groups of 32, then all data is compacted.
            found.append(
                Measurement(
                    name: "cold store",
                    work: .storage(
                        verbs: ["fillrandom"] + settled + ["overwrite"] + settled
                            + ["dropcache", "multireadrandom", "dropcache", "compact"],
                        counted: ["multireadrandom", "compact"],
                        options: small + ["--value-size=1000", "--reads=6400"],
                        keys: 400_000)))
        }
        found.append(
            Measurement(
                name: "log",
                work: .storage(verbs: ["fillsync"], counted: ["fillsync"], options: ["--threads=4"], keys: 4000)))
        return found
    }

    private static func servers(_ options: [String]) -> [Measurement] {
        [
            Measurement(
                name: "server, 6 partitions,",
                work: .server(options: ["--partitions=6"] + options, scenarios: ["ingest", "kv_write", "kv_read"])),
            Measurement(
                name: "server, 64 partitions,",
                work: .server(options: ["--partitions=64"] + options, scenarios: ["ingest"])),
        ]
    }
}
