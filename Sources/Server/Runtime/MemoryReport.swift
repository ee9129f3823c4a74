// Compares the bytes that the budget has counted with the bytes that are allocated. The difference is uncounted memory,
// which no limit can bound.
package import Cluster
import Foundation
import Memory

/// A node's memory at one moment, in bytes.
package struct MemoryReport: Sendable {
    package let totalBytes: Int
    package let uses: [(use: MemoryBudget.Use, bytes: Int)]
    /// The bytes allocated from `malloc` and the store's allocator.
    package let allocatedBytes: Int

    /// Negative if the uses have counted too much.
    package var uncountedBytes: Int { uses.reduce(allocatedBytes) { $0 - $1.bytes } }

    /// - Parameter memtableBytes: the touched part of the memtables. An arena reserves more, which takes no memory.
    package init(of budget: MemoryBudget, memtableBytes: Int = 0) {
        totalBytes = budget.totalBytes
        uses = MemoryBudget.Use.counted.map { ($0, budget.usedBytes(of: $0)) }
        // The figure of `malloc` includes what the store has taken from jemalloc.
        allocatedBytes = MemoryStatistics.all.reduce(MallocStatistics.read()?.allocatedBytes ?? 0) { sum, one in
            guard one.allocator != .jemalloc else { return sum }
            let isReserved = one.allocator == .arena && one.use == .memtable
            return sum + (isReserved ? min(one.liveBytes, memtableBytes) : one.liveBytes)
        }
    }

    /// The process's anonymous pages in memory, which a kernel without swap can't take back; see proc_pid_statm(5).
    static var residentBytes: Int? {
        guard let file = FileHandle(forReadingAtPath: "/proc/self/statm") else { return nil }
        defer { try? file.close() }
        let text = String(decoding: (try? file.readToEnd()) ?? Data(), as: UTF8.self)
        let pages = text.split(separator: " ").compactMap { Int($0) }
        return pages.count > 2 ? (pages[1] - pages[2]) * Int(getpagesize()) : nil
    }
}
