// Measures what a node of the embedded cluster holds, for `soak`.
import Foundation
import Glibc
import LoadCore

/// The resources that a node uses at one moment.
struct NodeHoldings: Hashable, Sendable {
    var memoryBytes: UInt64
    var openFiles: Int
    /// Without the journal.
    var diskBytes: UInt64

    /// A node makes its journal when a load first needs it, which can be at any time. The file never grows.
    private static let journalPaths: Set<String> = ["node/journal", "node/journal.new"]

    /// Nil when the process is gone.
    static func of(_ pid: pid_t, folder: String) -> NodeHoldings? {
        guard let usage = ProcessUsage.of(pid, at: 0),
            let files = try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/fd")
        else { return nil }
        return NodeHoldings(
            memoryBytes: usage.residentBytes, openFiles: files.count, diskBytes: allocatedBytes(below: folder))
    }

    /// Sums the allocated bytes of the other files, skipping those that are deleted meanwhile.
    private static func allocatedBytes(below folder: String) -> UInt64 {
        guard let paths = FileManager.default.enumerator(atPath: folder) else { return 0 }
        var sum: UInt64 = 0
        for case let path as String in paths where !journalPaths.contains(path) {
            var status = stat()
            if lstat("\(folder)/\(path)", &status) == 0 { sum += UInt64(max(status.st_blocks, 0)) * 512 }
        }
        return sum
    }
}
