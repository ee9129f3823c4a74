// Reads facts about this process from /proc: the bytes that it wrote to the page cache, and its peak memory. A fact
// that the system does not give is nil, never a guess.
package import Glibc
import LabKit

package enum ProcessFacts {
    /// Bytes that this process caused to be sent to storage, less those of files removed before they were sent
    /// (proc(5), `io`).
    package static var writtenBytes: UInt64? { writtenBytes(of: getpid()) }

    package static func writtenBytes(of pid: pid_t) -> UInt64? {
        guard let written = deviceBytes(of: pid) else { return nil }
        let cancelled = field("cancelled_write_bytes", in: "/proc/\(pid)/io") ?? 0
        return written - min(written, cancelled)
    }

    /// Bytes that another process caused to be sent to storage. Removed files are not subtracted, so it only grows.
    package static func deviceBytes(of pid: pid_t) -> UInt64? { field("write_bytes", in: "/proc/\(pid)/io") }

    /// The highest resident size since the last `resetPeak`.
    package static var peakResidentBytes: UInt64? {
        field("VmHWM", in: "/proc/self/status").map { $0 * 1024 }
    }

    /// The resident size now.
    package static var residentBytes: UInt64? {
        field("VmRSS", in: "/proc/self/status").map { $0 * 1024 }
    }

    /// Resets the peak to the current size (proc(5), `clear_refs`); false if that is not allowed.
    package static func resetPeak() -> Bool {
        let file = open("/proc/self/clear_refs", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return false }
        defer { close(file) }
        return write(file, "5", 1) == 1
    }

    package static func field(_ name: String, in path: String) -> UInt64? {
        SystemFiles.text(path).split(separator: "\n").lazy.compactMap { value(of: name, line: String($0)) }.first
    }

    /// `name: 123 kB` → 123; nil for other lines.
    package static func value(of name: String, line: String) -> UInt64? {
        let parts = line.split(whereSeparator: { $0 == ":" || $0 == " " || $0 == "\t" || $0 == "\n" })
        guard parts.count >= 2, parts[0] == name else { return nil }
        return UInt64(parts[1])
    }
}
