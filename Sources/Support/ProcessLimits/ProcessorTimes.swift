// The times that the kernel's scheduler has counted for the threads of this process, and for the processors that it may
// use.
import Foundation

/// The times of one thread since its start.
package struct ThreadTime: Hashable, Sendable {
    package let id: Int32
    package let name: String
    /// The time on a processor.
    package let runningSeconds: Double
    /// The time that the thread was ready to run, and waited for a processor.
    package let runnableSeconds: Double

    /// The threads of this process; empty if the kernel keeps no such statistics.
    /// - Complexity: O(threads), with two small files for each.
    package static func all() -> [ThreadTime] {
        ((try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/task")) ?? []).compactMap { id in
            guard let name = kernelFile("/proc/self/task/\(id)/comm"), let id = Int32(id) else { return nil }
            return kernelFile("/proc/self/task/\(id)/schedstat").flatMap {
                ThreadTime(id: id, comm: name, schedstat: $0)
            }
        }
    }

    package init?(id: Int32, comm: String, schedstat: String) {
        let nanoseconds = schedstat.split(separator: " ").prefix(2).compactMap { UInt64($0) }
        guard nanoseconds.count == 2 else { return nil }
        (self.id, name) = (id, String(comm.prefix { $0 != "\n" }))
        (runningSeconds, runnableSeconds) = (Double(nanoseconds[0]) / 1e9, Double(nanoseconds[1]) / 1e9)
    }
}

package enum ProcessorIdleTime {
    /// The mean time since the machine's start for which a processor that this process may use had nothing to run.
    package static var seconds: Double? {
        guard let stat = kernelFile("/proc/stat"), let status = kernelFile("/proc/self/status") else { return nil }
        return ticks(stat: stat, status: status).map { $0 / Double(max(1, sysconf(Int32(_SC_CLK_TCK)))) }
    }

    /// Parses proc(5). A processor whose thread waits for a disk (`iowait`) is idle.
    package static func ticks(stat: String, status: String) -> Double? {
        let allowed = ResourceLimits.allowedProcessors(status: status)
        let idle = stat.split(separator: "\n").prefix { $0.hasPrefix("cpu") }.compactMap { line -> Double? in
            let fields = line.split(separator: " ", maxSplits: 6)
            guard fields.count > 5, let number = UInt16(fields[0].dropFirst(3)).map(Int.init),
                allowed.contains(number), let idle = Double(fields[4]), let waiting = Double(fields[5])
            else { return nil }
            return idle + waiting
        }
        return idle.isEmpty ? nil : idle.reduce(0, +) / Double(idle.count)
    }
}
