// The loads of `compare records`: each way to write and to read records, by each protocol that carries them.
import LabScenarios

extension Sampler {
    /// Batches of about 100 KB, as a busy producer sends them.
    private static let kibibytes: [RunOption] = ["--record-size=1024", "--batch=100", "--partitions=12"]
    private static let megabytes: [RunOption] = [
        "--record-size=1000000", "--batch=1", "--partitions=6", "--clients=12",
    ]
    private static let secured: RunOption = "--security=tls"

    /// Large appends to several partitions, as fast as the nodes take them.
    static let bulk: [RunOption] = kibibytes + ["--clients=96"]

    var recordLoads: [Measurement] {
        var loads: [(name: String, workload: Workload, options: [RunOption])] = [
            ("write 100 B", .ingest, []), ("write 1 KiB", .produce, Self.bulk),
            ("write 1 MB", .produce, Self.megabytes),
            ("write with TLS", .produce, Self.bulk + [Self.secured]),
            ("write transactions", .transact, []), ("write compacted", .compact, []),
        ]
        for codec in ["gzip", "snappy", "lz4", "zstd"] {
            loads.append(("write " + codec, .produce, Self.bulk + ["--compression=\(codec)"]))
        }
        for count in [1, 64, 1000] {
            // The warm-up lets the nodes make their journals.
            let single: [RunOption] = ["--batch=1", "--partitions=\(count)", "--clients=64", "--warmup=2"]
            loads.append(("write single records to \(count)", .produce, single))
        }
        let live: [RunOption] = ["--record-size=1024", "--batch=10", "--rate=10000"]
        loads += [
            ("read live", .deliver, live), ("read live, 8 readers", .fanout, live + ["--readers=8"]),
            ("read old 100 B", .backlog, []), ("read old 1 KiB", .backlog, Self.kibibytes),
            ("read old 1 MB", .backlog, Self.megabytes),
            ("read old from a cold disk", .backlog, Self.kibibytes + ["--page-cache=cold"]),
            ("read old with TLS", .backlog, Self.kibibytes + [Self.secured]),
        ]
        // Only the Swift client hands out single records, so that row compares two sizes instead.
        let sizes = [100, 1024].map {
            ComparisonSide(name: "\($0) B", executable: sides.first?.executable ?? "", options: ["--record-size=\($0)"])
        }
        return loads.map { workload(.run($0.workload), $0.options, name: $0.name, isPaced: $0.workload.needsRate) }
            + [Sampler(sides: sizes, size: size).workload(.run(.consume), name: "read old one by one")]
    }
}
