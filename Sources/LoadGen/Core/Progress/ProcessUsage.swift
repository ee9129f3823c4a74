// Processor time and memory of a process, from /proc.
import Base
package import Glibc
import LabKit

package struct ProcessUsage: Hashable {
    package var time: UInt64
    /// User and system, in clock ticks.
    package var processorTicks: UInt64
    package var residentBytes: UInt64

    /// Nil when the process is gone.
    package static func of(_ pid: pid_t, at time: UInt64) -> ProcessUsage? {
        parse(SystemFiles.text("/proc/\(pid)/stat"), at: time)
    }

    /// Parses proc(5) `stat`. Fields are counted from the last `)`, because the command name may hold any character.
    package static func parse(_ stat: String, at time: UInt64) -> ProcessUsage? {
        guard let end = stat.lastIndex(of: ")") else { return nil }
        let fields = stat[stat.index(after: end)...].split(separator: " ")
        guard fields.count > 21, let user = UInt64(fields[11]), let system = UInt64(fields[12]),
            let pages = UInt64(fields[21])
        else { return nil }
        return ProcessUsage(
            time: time, processorTicks: user + system,
            residentBytes: pages * UInt64(max(0, sysconf(Int32(_SC_PAGESIZE)))))
    }

    /// 1 is one processor, fully busy.
    package func processorShare(since before: ProcessUsage) -> Double {
        let seconds = MonotonicClock.seconds(from: before.time, to: time)
        guard seconds > 0, processorTicks >= before.processorTicks else { return 0 }
        let ticks = Double(processorTicks - before.processorTicks)
        return ticks / SystemFiles.ticksPerSecond / seconds
    }
}
