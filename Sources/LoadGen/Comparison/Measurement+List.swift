// The measurements of `LoadGen compare`.

extension Measurement {
    /// Returns the measurements that the compared options can affect.
    package static func all(for kind: ComparisonKind) -> [Measurement] {
        if kind == .security {
            let scenarios = ["ingest", "kv_write", "kv_read", failover]
            return [Measurement(name: "server,", work: .server(options: ["--headline-only"], scenarios: scenarios))]
        }
        // Other kinds may run an older LoadGen, which does not know the option.
        let shortened: [String] = kind == .transports ? ["--headline-only"] : []
        let found = disk + stores(isOrdered: kind != .engines) + servers(shortened)
        return found.filter { !$0.depends.isDisjoint(with: kind.runtimeOptions) }
    }

    /// The measurements of `compare backends --quick`: single and batched writes and reads, and the store's log.
    static let tour: Set<String> = [
        "append, write + fdatasync", "append to 64 logs in a turn, durable writes", "cold random read QD1, direct",
        "cold random read QD32, direct", "log",
    ]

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
