// The answers to INFO, ROLE and CONFIG GET, in Redis's sections and with its names for the fields. A field that Strata
// can't measure is left out. INFO must answer without a leader, so its keys are those of the node's census, unless
// Keyspace is named by a caller who may read all keys.
import Base
import BuildInfo
import Cluster
import FrontEndKit
import Glibc
import KeyValue
import Memory
import NIOCore
import ServerConfig

/// What a listener knows and tells about its node and its clients.
struct RESPInformation: Sendable {
    private typealias Section = (name: String, fields: [String])

    /// Libraries choose commands by this version. Valkey reports the same.
    private static let redisVersion: String = "7.2.4"

    /// Programs find the node's role and health whichever of these they name.
    private static let nodeSections: [String] = ["server", "replication", "health"]

    let failover: RESPFailover
    let connections: OpenConnections
    let slowLog: RESPSlowLog
    private let node: any NodeStatusService
    private let outlook: NodeOutlook
    private let metrics: RequestMetrics
    private let connectionsMax: Int
    private let started: UInt64 = MonotonicClock.now()
    private let runID: String = (0..<40).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()

    init(
        node: any NodeStatusService, metrics: RequestMetrics, connectionsMax: Int, outlook: NodeOutlook = NodeOutlook(),
        slowLog: RESPSlowLog = RESPSlowLog()
    ) {
        failover = RESPFailover(node: node, outlook: outlook)
        connections = OpenConnections(countMax: connectionsMax)
        (self.outlook, self.slowLog) = (outlook, slowLog)
        self.node = node
        self.metrics = metrics
        self.connectionsMax = connectionsMax
    }

    /// - Parameter names: the wanted sections, in lower case; none for all.
    func plan(_ names: [String], port: Int, isMaster: Bool, census: KeyCensus?, for caller: Caller) -> RESPPlan {
        let names = names + (names.contains(where: Self.nodeSections.contains) ? Self.nodeSections : [])
        let wantsAll = names.isEmpty || names.contains { ["default", "all", "everything"].contains($0) }
        let count: TransactionStep = .range(RangeQuery(.all, content: .count))
        let wantsKeys = wantsAll || names.contains("keyspace")
        let countsKeys = names.contains("keyspace") && caller.allows(KeyTransaction(then: [count]))
        let steps = countsKeys ? KeyDatabase.all.map(count.inside) : []
        var plan = RESPPlan(steps: steps) { outcome in
            let all = sections(port: port, isMaster: isMaster)
            var wanted: [Section] = all.filter { wantsAll || names.contains($0.name.lowercased()) }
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

    private func sections(port: Int, isMaster: Bool) -> [Section] {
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
            "role:\(isMaster ? "master" : "slave")", "connected_slaves:0", "state:\(status.state)",
            "term:\(status.term)", "commit_index:\(status.commitIndex)", "log_length:\(status.logLength)",
            "leader:\(status.leader?.name ?? "")", "leader_address:\(status.leader?.address ?? "")",
        ]
        let health = ["healthy:\(status.isHealthy ? 1 : 0)", "problem:\(status.problem ?? "")"]
        return [
            ("Server", server), ("Clients", clients), ("Memory", memory()),
            ("Persistence", ["loading:\(status.isStarting ? 1 : 0)", "aof_enabled:1"]), ("Stats", statistics),
            ("Replication", replication),
            ("CPU", Self.processorTime()), ("Cluster", ["cluster_enabled:0"]), ("Health", health),
        ]
    }

    private func memory() -> [String] {
        var sizes = [("maxmemory", outlook.budgetBytes)]
        if let memory = outlook.memory() {
            sizes.insert(
                contentsOf: [
                    ("used_memory", memory.usedBytes), ("used_memory_rss", memory.residentBytes),
                    ("used_memory_peak", memory.peakBytes),
                ], at: 0)
        }
        return sizes.flatMap { ["\($0):\($1)", "\($0)_human:\(Self.humanSize($1))"] } + [
            "maxmemory_policy:noeviction", "keys_on_disk:1",
        ]
            + (MallocStatistics.read().map { ["allocator_resident:\($0.residentBytes)"] } ?? [])
    }

    private static func humanSize(_ bytes: Int) -> String {
        guard let (shift, unit) = [(30, "G"), (20, "M"), (10, "K")].first(where: { bytes >> $0.0 > 0 }) else {
            return "\(bytes)B"
        }
        return decimal((bytes >> (shift - 10)) * 100 / 1024, places: 2) + unit
    }

    /// A node does not know its leader's port for RESP, and gives 0.
    func role(isMaster: Bool) -> RESPReply {
        let status = node.status()
        let offset = RESPReply.integer(Int(truncatingIfNeeded: status.commitIndex))
        if isMaster { return .array([RESPReply(text: "master"), offset, .array([])]) }
        let host = status.leader.flatMap { try? ListenAddress(parsing: $0.address) }?.host ?? ""
        let link = status.isHealthy ? "connected" : "connect"
        return .array([RESPReply(text: "slave"), RESPReply(text: host), .integer(0), RESPReply(text: link), offset])
    }

    /// - Parameter local: the node's end of the asking connection. A listener on a wildcard is reached there.
    func sentinel(reachedAt local: SocketAddress?) -> RESPSentinel {
        let address = outlook.address ?? ListenAddress(host: local?.plainIP ?? "", port: local?.port ?? 0)
        return RESPSentinel(address: address, runID: runID, otherMembers: outlook.peers().count)
    }

    /// A name that matches several patterns is returned once.
    func settings(matching patterns: [KeyPattern]) -> RESPReply {
        let all = [
            ("appendonly", "yes"), ("databases", "\(KeyDatabase.all.count)"), ("maxmemory", "\(outlook.budgetBytes)"),
            ("maxmemory-policy", "noeviction"), ("proto-max-bulk-len", "\(KeyValueLimits.valueBytesMax)"), ("save", ""),
            ("slowlog-log-slower-than", "\(slowLog.thresholdNanoseconds / 1000)"),
            ("slowlog-max-len", "\(RESPSlowLog.entriesMax)"), ("tcp-keepalive", "\(ConnectionGate.keepAliveSeconds)"),
            ("timeout", "0"),
        ]
        let found = all.filter { name, _ in patterns.contains { $0.matches(name.utf8) } }
        return .map(found.map { ($0, RESPReply(text: $1)) })
    }

    /// Lets the connections act on the node's health and its peers. Call it once in each ``RESPFailover/checkPeriod``.
    func checkNode(on loop: any EventLoop) {
        let news = failover.check(now: loop.now)
        guard news.hasTurned || news.hasLostPeer else { return }
        connections.visit(from: loop) { $0.follow(news) }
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
