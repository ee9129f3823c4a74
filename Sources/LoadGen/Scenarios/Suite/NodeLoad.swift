// How busy the servers were between two readings of their metrics.
import LabKit
import LoadCore

/// The growth of one node's counters, as shares of the time between two readings.
struct NodeLoad {
    private let loop: Bottleneck.Use?
    private let others: [Bottleneck.Use]
    private let logShare: Double
    private let logWriteSeconds: Double?
    /// The commands that the node committed as a leader.
    private let commits: Double

    /// Nil for a node that has restarted, and for one that does not report its threads.
    init?(from before: MetricsPage, to after: MetricsPage, seconds: Double) {
        let start = "process_start_time_seconds"
        guard before.value(start) == after.value(start), let processors = after.value("strata_processors"),
            processors > 0, seconds > 0
        else { return nil }
        func growth(_ name: String) -> Double { after.sum(name) - before.sum(name) }
        let threads = Self.threads(from: before, to: after, seconds: seconds)
        func busiest(_ resource: Bottleneck.Resource) -> Bottleneck.Use? {
            threads.filter { $0.resource == resource }.max { $0.busy < $1.busy }
        }
        // A quota of processors can be used up while the machine idles.
        let own = growth("process_cpu_seconds_total") / processors
        let idle = "strata_processor_idle_seconds_total"
        let machine = after.value(idle) == nil ? 0 : seconds - growth(idle)
        loop = busiest(.loop)
        others =
            [
                .init(.host, busy: growth("strata_host_turn_seconds_sum") / seconds),
                .init(.compaction, busy: growth("strata_writes_held_seconds_total") / seconds),
                .init(.processors, busy: max(own, machine) / seconds),
            ] + [busiest(.apply)].compactMap(\.self)
        let (writing, writes) = (growth("strata_log_write_seconds_sum"), growth("strata_log_write_seconds_count"))
        (logShare, logWriteSeconds) = (writing / seconds, writes > 0 ? writing / writes : nil)
        commits = growth("strata_committed_commands_total")
    }

    private static func threads(from before: MetricsPage, to after: MetricsPage, seconds: Double) -> [Bottleneck.Use] {
        let name = "strata_thread_seconds_total"
        let earlier = Dictionary(before.samples(name)) { first, _ in first }
        let shares = after.samples(name).map { ($0.labels, ($0.value - (earlier[$0.labels] ?? 0)) / seconds) }
        return Dictionary(grouping: shares) { $0.0.prefix { $0 != "," } }.map { thread, states in
            Bottleneck.Use(
                thread.hasPrefix("thread=\"strata-apply") ? .apply : .loop, busy: states.map(\.1).reduce(0, +),
                running: states.first { $0.0.hasSuffix("\"running\"") }?.1)
        }
    }

    /// Returns the highest use of each resource in a cluster, and the mean time of a log write on the node whose disk
    /// counts.
    static func cluster(_ nodes: [NodeLoad]) -> (uses: [Bottleneck.Use], logWriteSeconds: Double?) {
        guard !nodes.isEmpty else { return ([], nil) }
        // A write waits for the disk of its leader and for those of a majority, so one slow follower limits nothing.
        let majority = nodes.sorted { $0.logShare < $1.logShare }[nodes.count / 2]
        let most = nodes.map(\.commits).max() ?? 0
        let leaders = nodes.filter { $0.commits > most / 10 }
        let disk = leaders.reduce(majority) { $1.logShare > $0.logShare ? $1 : $0 }
        let all = nodes.flatMap(\.others) + nodes.compactMap(\.loop) + [.init(.disk, busy: disk.logShare)]
        let uses = Bottleneck.Resource.allCases.compactMap { resource in
            all.filter { $0.resource == resource }.max { $0.busy < $1.busy }
        }
        return (uses, disk.logWriteSeconds)
    }
}
