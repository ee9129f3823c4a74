// The resource use of a server's child processes, such as the one that rewrites Valkey's log, and of the programs that
// don't belong to a run. It only reads /proc.
// LoadGen never counts as a server's child, even if that server started it.
internal import Foundation
internal import Glibc

/// The processes of this machine at one moment.
package struct ProcessFamily {
    /// The work of a process's descendants, running or ended.
    package struct Usage: Hashable, Sendable {
        package var userSeconds: Double = 0
        package var kernelSeconds: Double = 0
        package var pageFaults: Double = 0
        /// The descendants that nobody has waited for yet.
        package var running: [Int32] = []
    }

    /// The user and system time of a process.
    struct Program: Hashable, Sendable {
        var seconds: Double
        /// Where its first thread ran last; nil if that is unknown.
        var processor: Int?
    }

    /// The fields of proc(5)'s `stat` that follow the name.
    private let fields: [Int32: [Double]]
    private let children: [Int32: [Int32]]
    /// This process and its ancestors.
    private let observers: Set<Int32>

    private static let readingsMax: Int = 3
    /// PF_KTHREAD, in the flags of `stat`.
    private static let kernelThread: UInt64 = 0x20_0000

    /// Parses the text of a process's `stat`. Its name may hold any character, so fields count from the last `)`.
    package static func fields(ofStat stat: String) -> [Double] {
        (stat.utf8.split(separator: UInt8(ascii: ")")).last.map(Array.init) ?? [])
            .split(separator: UInt8(ascii: " ")).map { Double(UInt64(String(decoding: $0, as: UTF8.self)) ?? 0) }
    }

    init(stats: [Int32: String], observer: Int32) {
        let fields = stats.mapValues(Self.fields(ofStat:)).filter { $0.value.count > 14 }
        let parents = fields.compactMapValues { Int32(exactly: $0[1]) }
        var (observers, next): (Set<Int32>, Int32?) = ([], observer)
        while let pid = next, observers.insert(pid).inserted { next = parents[pid] }
        (self.fields, self.observers) = (fields, observers)
        children = Dictionary(grouping: parents.keys.sorted()) { parents[$0] ?? 0 }
    }

    /// The usage of each server's descendants. A descendant that is one of `servers` counts only for itself.
    package static func descendants(of servers: [Int32]) -> [Usage] {
        guard !servers.isEmpty else { return [] }
        var found: [Usage] = []
        for _ in 0..<readingsMax {
            let family = ProcessFamily(of: SystemFiles.processes)
            found = servers.map { family.descendants(of: $0, without: servers) }
            // A child that ends meanwhile moves its time to its parent, so it may be counted twice or not at all.
            let members = servers + found.flatMap(\.running)
            let again = ProcessFamily(of: members)
            if members.allSatisfy({ again.fields[$0]?[13...14] == family.fields[$0]?[13...14] }) { break }
        }
        return found
    }

    init(of processes: [Int32]) {
        var stats: [Int32: String] = [:]
        for pid in processes { stats[pid] = SystemFiles.text("/proc/\(pid)/stat") }
        self.init(stats: stats, observer: getpid())
    }

    /// The programs other than `own` and its descendants. The machine's counters can't give their system time, because
    /// most of the kernel's work is done for the run.
    func programs(beside own: Set<Int32>) -> [Int32: Program] {
        fields.filter { pid, counts in
            let ancestors = sequence(first: pid) { fields[$0].flatMap { Int32(exactly: $0[1]) } }
            return (UInt64(exactly: counts[6]) ?? 0) & Self.kernelThread == 0
                && !ancestors.prefix(fields.count + 1).contains(where: own.contains)
        }.mapValues { counts in
            let seconds = (counts[11] + counts[12]) / SystemFiles.ticksPerSecond
            return Program(seconds: seconds, processor: counts.count > 36 ? Int(exactly: counts[36]) : nil)
        }
    }

    func descendants(of server: Int32, without others: [Int32]) -> Usage {
        let ticks = SystemFiles.ticksPerSecond
        var (usage, waiting, seen) = (Usage(), [server], observers.union(others + [server]))
        while let pid = waiting.popLast() {
            guard let counts = fields[pid] else { continue }
            // Linux adds the counts of a child to these fields when its parent has waited for it.
            usage.userSeconds += counts[13] / ticks
            usage.kernelSeconds += counts[14] / ticks
            usage.pageFaults += counts[8] + counts[10]
            waiting += (children[pid] ?? []).filter { seen.insert($0).inserted }
            guard pid != server else { continue }
            usage.userSeconds += counts[11] / ticks
            usage.kernelSeconds += counts[12] / ticks
            usage.pageFaults += counts[7] + counts[9]
            usage.running.append(pid)
        }
        return usage
    }
}
