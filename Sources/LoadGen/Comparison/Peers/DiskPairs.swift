// The disk backends against fio with the same pattern, depth and sync: 4 KiB, one thread. A ratio of 1 means that a
// backend costs nothing over fio's own loop.
import Foundation
import LabCluster
import LabKit
import LoadCore
import StorageLab

struct DiskPair: Sendable {
    let name: String
    let fio: [String]
    let strata: [String]

    static let all: [DiskPair] = reads + appends

    private static var reads: [DiskPair] {
        [false, true].flatMap { isDirect in
            let cache = isDirect ? "direct" : "buffered"
            let fio = ["--rw=randread", "--norandommap", "--fadvise_hint=0", "--direct=\(isDirect ? 1 : 0)"]
            let strata = ["randread"] + (isDirect ? ["--direct"] : [])
            return [
                DiskPair(
                    name: "\(cache) random read QD1, posix", fio: fio + ["--ioengine=psync"],
                    strata: strata + ["--io=posix"]),
                DiskPair(
                    name: "\(cache) random read QD32, uring", fio: fio + ["--ioengine=io_uring", "--iodepth=32"],
                    strata: strata + ["--io=uring", "--depth=32"]),
            ]
        }
    }

    private static var appends: [DiskPair] {
        let states = [
            ("growing", "--fallocate=none"), ("preallocated", "--fallocate=posix"), ("recycled", "--overwrite=1"),
        ]
        let engines = [(["--io=posix"], "posix", "psync"), (["--io=uring", "--ring-alone"], "uring", "io_uring")]
        let buffered = states.flatMap { state, layout in
            engines.map { io, name, engine in
                DiskPair(
                    name: "buffered append + fdatasync, \(state), \(name)",
                    fio: ["--rw=write", "--fdatasync=1", "--ioengine=\(engine)", layout],
                    strata: ["append", "--file=\(state)"] + io)
            }
        }
        return buffered
            + engines.map { io, name, engine in
                DiskPair(
                    name: "direct append, durable writes, recycled, \(name)",
                    fio: ["--rw=write", "--sync=dsync", "--direct=1", "--overwrite=1", "--ioengine=\(engine)"],
                    strata: ["append", "--file=recycled", "--direct", "--dsync"] + io)
            }
    }

    func work(_ size: MeasurementSize, fio program: String, loadgen: String) -> ComparedWork {
        let name = "io \(name)"
        let rows: [(name: String, quantity: Quantity)] = [(name, .rate)]
        return ComparedWork(name: name, sides: ["fio", "Strata"], rows: rows) {
            side, folder, seed throws(LoadGenError) in
            let rate: Double?
            if side == 0 {
                let line = fioArguments(size, folder: folder, seed: seed)
                rate = Self.rate(fio: try ChildRun.run(program, line, log: folder + ".log"))
            } else {
                let line = arguments(size, folder: folder, seed: seed)
                rate = try DiskSample.measure(by: loadgen, line, folder: folder).operationsPerSecond
            }
            let figures = [rate ?? 0]
            try PeersStage.check(figures, rows)
            return figures
        }
    }

    /// LoadGen's command line.
    func arguments(_ size: MeasurementSize, folder: String, seed: UInt64) -> [String] {
        ["disk"] + strata + [
            "--file-size=\(size.fileBytes)", "--seconds=\(size.diskSeconds)", "--seed=\(seed)", "--folder=\(folder)",
        ]
    }

    private func fioArguments(_ size: MeasurementSize, folder: String, seed: UInt64) -> [String] {
        [
            "--name=row", "--filename=\(folder)/fio.dat", "--size=\(size.fileBytes)", "--bs=4k", "--time_based",
            "--runtime=\(Int(size.diskSeconds * 1000))ms", "--randseed=\(seed)", "--output-format=json", "--thread",
        ] + fio
    }

    /// Parses the sum of read and write IOPS from fio's JSON, ignoring text around it.
    static func rate(fio output: String) -> Double? {
        struct Report: Decodable {
            struct Side: Decodable { var iops: Double }
            struct Job: Decodable {
                var read: Side
                var write: Side
            }
            var jobs: [Job]
        }
        guard let start = output.firstIndex(of: "{"), let end = output.lastIndex(of: "}"),
            let report = try? JSONDecoder().decode(Report.self, from: Data(output[start...end].utf8))
        else { return nil }
        return report.jobs.first.map { $0.read.iops + $0.write.iops }
    }
}
