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
    let pattern: DiskPattern
    let strata: [RunOption]

    static let all: [DiskPair] = reads + appends

    private static var reads: [DiskPair] {
        [false, true].flatMap { isDirect in
            let cache = isDirect ? "direct" : "buffered"
            let fio = ["--rw=randread", "--norandommap", "--fadvise_hint=0", "--direct=\(isDirect ? 1 : 0)"]
            let strata: [RunOption] = isDirect ? ["--direct"] : []
            return [
                DiskPair(
                    name: "\(cache) random read QD1, posix", fio: fio + ["--ioengine=psync"],
                    pattern: .randread, strata: strata + ["--io=posix"]),
                DiskPair(
                    name: "\(cache) random read QD32, uring", fio: fio + ["--ioengine=io_uring", "--iodepth=32"],
                    pattern: .randread, strata: strata + ["--io=uring", "--depth=32"]),
            ]
        }
    }

    private static var appends: [DiskPair] {
        let states: [(DiskFileState, String)] = [
            (.growing, "--fallocate=none"), (.preallocated, "--fallocate=posix"), (.recycled, "--overwrite=1"),
        ]
        let engines: [([RunOption], String, String)] = [
            (["--io=posix"], "posix", "psync"),
            (["--io=uring", "--ring-alone"], "uring", "io_uring"),
        ]
        let buffered = states.flatMap { state, layout in
            engines.map { io, name, engine in
                DiskPair(
                    name: "buffered append + fdatasync, \(state), \(name)",
                    fio: ["--rw=write", "--fdatasync=1", "--ioengine=\(engine)", layout],
                    pattern: .append, strata: ["--file=\(state)"] + io)
            }
        }
        return buffered
            + engines.map { io, name, engine in
                DiskPair(
                    name: "direct append, durable writes, recycled, \(name)",
                    fio: ["--rw=write", "--sync=dsync", "--direct=1", "--overwrite=1", "--ioengine=\(engine)"],
                    pattern: .append, strata: ["--file=recycled", "--direct", "--dsync"] + io)
            }
    }

    func measurement(_ size: MeasurementSize, fio program: String, loadgen: String) -> Measurement {
        let name = "io \(name)"
        let command = command(size, loadgen: loadgen)
        return Measurement(name: name, sides: ["fio", "Strata"], rows: [(name, .rate)]) {
            side, folder, seed throws(LoadGenError) in
            guard side == 0 else { return [try command.runDisk(folder: folder, seed: seed).operationsPerSecond] }
            let line = fioArguments(size, folder: folder, seed: seed)
            return [Self.rate(fio: try ChildRun.run(program, line, log: folder + ".log")) ?? 0]
        }
    }

    func command(_ size: MeasurementSize, loadgen: String) -> SampleCommand {
        let side = ComparisonSide(name: "Strata", executable: loadgen)
        return SampleCommand(side: side, subject: .disk(pattern), options: strata + size.diskOptions)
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
