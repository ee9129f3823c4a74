// The processor time of the programs that don't belong to a run. The machine's own counters can't give their system
// time, because most of the kernel's work is done for the run.
internal import Foundation
internal import Glibc

/// The other programs of this machine at one moment.
struct OtherPrograms: Sendable {
    /// User and system time by process.
    private var ticks: [Int32: Double] = [:]

    /// PF_KTHREAD, in the flags of proc(5)'s `stat`.
    private static let kernelThread: UInt64 = 0x20_0000

    /// - Parameter processes: they, this process and the descendants of both belong to the run.
    init(beside processes: [Int32]) {
        var stats: [Int32: [UInt8]] = [:]
        for pid in SystemFiles.processes {
            stats[pid] = FileManager.default.contents(atPath: "/proc/\(pid)/stat").map(Array.init)
        }
        self.init(stats: stats, own: Set(processes + [getpid()]))
    }

    init(stats: [Int32: [UInt8]], own: Set<Int32>) {
        // The name stands in parentheses and may hold anything.
        let all: [Int32: [UInt64]] = stats.compactMapValues { stat in
            guard let end = stat.lastIndex(of: UInt8(ascii: ")")) else { return nil }
            let fields = stat[(end + 1)...].split(separator: UInt8(ascii: " "), maxSplits: 13)
            return fields.count > 12 ? fields.map { UInt64(String(decoding: $0, as: UTF8.self)) ?? 0 } : nil
        }
        for (pid, fields) in all where fields[6] & Self.kernelThread == 0 {
            let ancestors = sequence(first: pid) { all[$0].flatMap { Int32(exactly: $0[1]) } }.prefix(all.count + 1)
            if !ancestors.contains(where: own.contains) { ticks[pid] = Double(fields[11]) + Double(fields[12]) }
        }
    }

    /// The time that the programs which still run have used since an earlier moment.
    func seconds(since earlier: OtherPrograms) -> Double {
        ticks.reduce(0) { $0 + max(0, $1.value - (earlier.ticks[$1.key] ?? 0)) }
            / SystemFiles.ticksPerSecond
    }
}
