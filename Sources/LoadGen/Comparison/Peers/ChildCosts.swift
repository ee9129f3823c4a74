// The resource usage of a child process, sampled from /proc while it runs and once more before it is reaped.
import Glibc
import LabKit
import LoadCore

struct ChildCosts: Hashable {
    /// Peak anonymous memory (RssAnon), in bytes.
    private(set) var memoryBytes: UInt64 = 0
    private(set) var processorSeconds = 0.0
    /// Bytes sent to storage, excluding files that were deleted before write-back.
    private(set) var writtenBytes: UInt64 = 0

    mutating func sample(_ pid: pid_t) {
        if let memory = ProcessFacts.field("RssAnon", in: "/proc/\(pid)/status") {
            memoryBytes = max(memoryBytes, memory * 1024)
        }
        if let usage = ProcessUsage.of(pid, at: 0) {
            processorSeconds = Double(usage.processorTicks) / SystemFiles.ticksPerSecond
        }
        writtenBytes = ProcessFacts.writtenBytes(of: pid) ?? writtenBytes
    }
}
