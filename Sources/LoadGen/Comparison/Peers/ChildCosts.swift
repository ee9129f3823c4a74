// The resource usage of a child process, sampled from /proc while it runs and once more before it is reaped.
import Base
import Foundation
import Glibc
import LoadCore

struct ChildCosts: Hashable {
    /// Peak anonymous memory (RssAnon), in bytes.
    private(set) var memoryBytes: UInt64 = 0
    private(set) var processorSeconds = 0.0
    /// Bytes sent to storage, excluding files that were deleted before write-back.
    private(set) var writtenBytes: UInt64 = 0

    mutating func sample(_ pid: pid_t) {
        if let memory = Self.field("RssAnon", pid, "status") { memoryBytes = max(memoryBytes, memory * 1024) }
        if let usage = ProcessUsage.of(pid, at: 0) {
            processorSeconds = Double(usage.processorTicks) / Double(max(1, sysconf(Int32(_SC_CLK_TCK))))
        }
        if let written = Self.field("write_bytes", pid, "io") {
            let cancelled = Self.field("cancelled_write_bytes", pid, "io") ?? 0
            writtenBytes = written - min(written, cancelled)
        }
    }

    static func field(_ name: String, _ pid: pid_t, _ file: String) -> UInt64? {
        let text = String(
            decoding: FileManager.default.contents(atPath: "/proc/\(pid)/\(file)") ?? Data(), as: UTF8.self)
        return text.split(separator: "\n").lazy.compactMap { ProcessFacts.value(of: name, line: String($0)) }.first
    }
}
