// The memory and processors that this process may use. The limits of its control group and of all groups above it
// count, in version 1 and 2 (cgroups(7)). A file that is missing or can't be understood means "no limit".
import Foundation

/// The memory and processors that a process may use.
package struct ResourceLimits: Sendable {
    /// The lowest limit of the control groups; nil if none is below the machine's memory.
    package let memoryLimitBytes: UInt64?
    /// The fewest of the processors that are online, those that the process is bound to, and its quota rounded up.
    package let processors: Int
    package let machineBytes: UInt64

    /// The limits of this process, as they were when first asked for.
    package static let own = ResourceLimits(
        machineBytes: ProcessInfo.processInfo.physicalMemory, online: sysconf(Int32(_SC_NPROCESSORS_ONLN)),
        read: kernelFile)

    /// - Parameter read: returns the text of a file.
    init(machineBytes: UInt64, online: Int, read: (String) -> String?) {
        let mounts = MountTable(parsing: read("/proc/self/mountinfo") ?? "")
        let groups = read("/proc/self/cgroup") ?? ""
        func words(_ path: String) -> [Substring] { read(path)?.split(whereSeparator: \.isWhitespace) ?? [] }
        let memory = Self.folders(of: "memory", groups, mounts).flatMap { folder in
            // Version 1 also names the limit of the groups that a container can't see.
            let inherited = words(folder + "/memory.stat").drop { $0 != "hierarchical_memory_limit" }.dropFirst()
            let own = ["max", "high", "limit_in_bytes"].compactMap { words("\(folder)/memory.\($0)").first }
            return (own + inherited.prefix(1)).compactMap { UInt64($0) }
        }
        let quotas = Self.folders(of: "cpu", groups, mounts).compactMap { folder -> Int? in
            let pair = ["max", "cfs_quota_us", "cfs_period_us"].flatMap { words("\(folder)/cpu.\($0)") }.map { Int($0) }
            guard pair.count == 2, let quota = pair[0], let period = pair[1], quota > 0, period > 0 else { return nil }
            return (quota - 1) / period + 1
        }
        // The kernel keeps this mask within the group's cpuset.
        let mask = words("/proc/self/status").drop { $0 != "Cpus_allowed:" }.dropFirst().first
        let bound = mask?.compactMap(\.hexDigitValue).reduce(0) { $0 + $1.nonzeroBitCount }
        self.machineBytes = machineBytes
        memoryLimitBytes = memory.filter { $0 < machineBytes }.min()
        processors = max(1, quotas.reduce(min(online, bound ?? online), min))
    }

    /// The numbers of the processors that a process is bound to; empty if they are unknown.
    /// - Parameter status: the text of /proc/PID/status.
    package static func allowedProcessors(status: String) -> Set<Int> {
        let mask = status.split(whereSeparator: \.isWhitespace).drop { $0 != "Cpus_allowed:" }.dropFirst().first ?? ""
        let digits = Array(mask.compactMap(\.hexDigitValue).reversed())
        let numbers: Range<Int> = 0..<4 * digits.count
        return Set(numbers.filter { (number: Int) -> Bool in digits[number / 4] & (1 << (number % 4)) != 0 })
    }

    /// How long quotas have stopped the threads of this process's control groups, summed over all processors.
    package static func throttledSeconds(read: (String) -> String? = kernelFile) -> Double {
        let mounts = MountTable(parsing: read("/proc/self/mountinfo") ?? "")
        var seconds: Double = 0
        for folder in Set(folders(of: "cpu", read("/proc/self/cgroup") ?? "", mounts)).sorted() {
            let words: [Substring] = read(folder + "/cpu.stat")?.split(whereSeparator: \.isWhitespace) ?? []
            // Version 2 counts microseconds, and version 1 nanoseconds.
            for (name, value) in zip(words, words.dropFirst()) {
                if name == "throttled_usec" { seconds += (Double(value) ?? 0) / 1e6 }
                if name == "throttled_time" { seconds += (Double(value) ?? 0) / 1e9 }
            }
        }
        return seconds
    }

    /// The folders of the process's control group for one controller, and of the visible groups above it.
    /// - Parameter groups: the text of /proc/self/cgroup.
    private static func folders(of controller: Substring, _ groups: String, _ table: MountTable) -> [String] {
        groups.split(separator: "\n").flatMap { line -> [String] in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1].split(separator: ",").contains(controller) else {
                return []
            }
            let mounts = table.mounts.filter {
                fields[1].isEmpty ? $0.kind == "cgroup2" : $0.kind == "cgroup" && $0.options.contains(controller)
            }
            return mounts.flatMap { mount -> [String] in
                guard let parts = MountTable.parts(of: String(fields[2]), below: mount.root) else { return [] }
                return (0...parts.count).map { ([mount.point[...]] + parts.prefix($0)).joined(separator: "/") }
            }
        }
    }
}
