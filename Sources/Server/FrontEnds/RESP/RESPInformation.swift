// The answer to INFO, in Redis's sections and with its names for the fields. A field that Strata can't measure is left
// out. INFO must answer without a leader, so its keys are those of the node's census, unless Keyspace is named
// by a caller who may read all keys.
import Base
import BuildInfo
import Cluster
import FrontEndKit
import Glibc
import KeyValue
import Memory
import ServerConfig

/// What a listener tells about its node.
struct RESPInformation: Sendable {
    private typealias Section = (name: String, fields: [String])

    /// Libraries choose commands by this version. Valkey reports the same.
    private static let redisVersion: String = "7.2.4"

    /// Programs find the node's role and health whichever of these they name.
    private static let nodeSections: [String] = ["server", "replication", "health"]

    private let node: any NodeStatusService
    private let metrics: RequestMetrics
    private let connectionsMax: Int
    private let started: UInt64 = MonotonicClock.now()
    private let runID: String = (0..<40).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()

    init(node: any NodeStatusService, metrics: RequestMetrics, connectionsMax: Int) {
        self.node = node
        self.metrics = metrics
        self.connectionsMax = connectionsMax
    }

    /// - Parameter names: the wanted sections, in lower case; none for all.
    func plan(sections names: [String], port: Int, census: KeyCensus?, for caller: Caller) -> RESPPlan {
        let names = names + (names.contains(where: Self.nodeSections.contains) ? Self.nodeSections : [])
        let wantsAll = names.isEmpty || names.contains { ["default", "all", "everything"].contains($0) }
        let count: TransactionStep = .range(RangeQuery(.all, content: .count))
        let wantsKeys = wantsAll || names.contains("keyspace")
        let countsKeys = names.contains("keyspace") && caller.allows(KeyTransaction(then: [count]))
        let steps = countsKeys ? KeyDatabase.all.map(count.inside) : []
        var plan = RESPPlan(steps: steps) { outcome in
            var wanted: [Section] = sections(port: port).filter { wantsAll || names.contains($0.name.lowercased()) }
            let counts = census?.latest
            if let keys = steps.isEmpty ? wantsKeys ? counts?.map(\.keys) : nil : outcome.results.compactMap(\.number) {
                wanted.append(("Keyspace", Self.databases(keys: keys, counts)))
            }
            let texts: [String] = wanted.map { section in (["# " + section.name] + section.fields + [""]).lines }
            return .verbatim(Array(texts.lines.utf8))
        }
        (plan.hasDatabases, plan.awaitsCensus) = (true, wantsKeys)
        return plan
    }

    private static func databases(keys: [Int], _ counts: [KeyCensus.Count]?) -> [String] {
        zip(KeyDatabase.all.indices, keys).filter { $1 > 0 }.map { number, keys in
            let (expiring, mean) = (counts?[number].expiring ?? 0, counts?[number].meanMilliseconds ?? 0)
            return "db\(number):keys=\(keys),expires=\(min(keys, expiring)),avg_ttl=\(mean)"
        }
    }

    private func sections(port: Int) -> [Section] {
        let status = node.status()
        let totals = metrics.totals.first { $0.frontEnd == FrontEnd.resp.rawValue }
        let uptime: UInt64 = (MonotonicClock.now() - started) / MonotonicClock.nanosecondsPerSecond
        let server = [
            "redis_version:\(Self.redisVersion)", "server_name:strata", "strata_version:\(StrataVersion.number)",
            "redis_mode:standalone", "os:Linux", "arch_bits:\(Int.bitWidth)", "process_id:\(getpid())",
            "run_id:\(runID)", "tcp_port:\(port)", "server_time_usec:\(RESPTimeUnit.unixMicrosecondsNow)",
            "uptime_in_seconds:\(uptime)", "uptime_in_days:\(uptime / 86_400)", "node_id:\(status.nodeID)",
            "cluster_id:\(status.clusterID)",
        ]
        let clients = [
            "connected_clients:\(totals?.connections ?? 0)", "maxclients:\(connectionsMax)", "blocked_clients:0",
        ]
        let statistics = [
            "total_connections_received:\(metrics.resp.openedCount)",
            "total_commands_processed:\(totals?.counts.last ?? 0)",
            "total_net_input_bytes:\(totals?.receivedBytes ?? 0)", "total_net_output_bytes:\(totals?.sentBytes ?? 0)",
            "evicted_keys:0",
        ]
        let replication = [
            "role:\(status.isLeader ? "master" : "slave")", "connected_slaves:0", "state:\(status.state)",
            "term:\(status.term)", "commit_index:\(status.commitIndex)", "log_length:\(status.logLength)",
            "leader:\(status.leader?.name ?? "")", "leader_address:\(status.leader?.address ?? "")",
        ]
        let health = ["healthy:\(status.isHealthy ? 1 : 0)", "problem:\(status.problem ?? "")"]
        return [
            ("Server", server), ("Clients", clients), ("Memory", Self.memory()),
            ("Persistence", ["loading:0", "aof_enabled:1"]), ("Stats", statistics), ("Replication", replication),
            ("CPU", Self.processorTime()), ("Cluster", ["cluster_enabled:0"]), ("Health", health),
        ]
    }

    private static func memory() -> [String] {
        let limits = ["maxmemory:0", "maxmemory_human:0B", "maxmemory_policy:noeviction"]
        guard let malloc = MallocStatistics.read() else { return limits }
        let mebibytes = decimal(malloc.allocatedBytes * 100 / (1 << 20), places: 2)
        return [
            "used_memory:\(malloc.allocatedBytes)", "used_memory_human:\(mebibytes)M",
            "allocator_resident:\(malloc.residentBytes)",
        ] + limits
    }

    private static func processorTime() -> [String] {
        var usage = rusage()
        guard getrusage(RUSAGE_SELF.rawValue, &usage) == 0 else { return [] }
        func seconds(_ time: timeval) -> String { decimal(time.tv_sec * 1_000_000 + time.tv_usec, places: 6) }
        return ["used_cpu_sys:\(seconds(usage.ru_stime))", "used_cpu_user:\(seconds(usage.ru_utime))"]
    }

    /// A number whose last `places` digits stand behind the point.
    private static func decimal(_ number: Int, places: Int) -> String {
        let digits = String(repeating: "0", count: max(0, places + 1 - "\(number)".count)) + "\(number)"
        return "\(digits.dropLast(places)).\(digits.suffix(places))"
    }
}

extension [String] {
    fileprivate var lines: String { joined(separator: "\r\n") }
}
