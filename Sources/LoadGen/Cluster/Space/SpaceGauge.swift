// How to ask one server of Strata, Redis, etcd or Kafka for the space that a load would fill. It only reads.
package import LoadCore

/// A server's disk, memory or quota.
struct ServerSpace: Hashable, Sendable {
    enum Kind: String, Sendable {
        case disk, memory, quota
    }

    let kind: Kind
    let freeBytes: Int
    let totalBytes: Int

    /// Larger numbers are not real, and sums of them could overflow.
    private static let bytesMax: Double = 1e18

    /// Returns nil unless the server has reported both numbers.
    init?(_ kind: Kind, free: Double?, of total: Double?) {
        guard let free, let total, total > 0, total < Self.bytesMax, free <= total else { return nil }
        (self.kind, freeBytes, totalBytes) = (kind, Int(max(free, 0)), Int(total))
    }

    /// Reads Redis's answer to INFO. Without `maxmemory`, the limit is the machine's memory.
    static func ofRedis(_ information: String) -> ServerSpace? {
        let lines = information.split(whereSeparator: \.isNewline)
        func field(_ name: String) -> Double? {
            lines.first { $0.hasPrefix(name + ":") }.flatMap { Double($0.dropFirst(name.count + 1)) }
        }
        // Memory does not limit the keys of a Strata node.
        guard field("keys_on_disk") != 1 else { return nil }
        let limits = [field("maxmemory"), field("total_system_memory")].compactMap(\.self).filter { $0 > 0 }
        guard let limit = limits.min(), let used = field("used_memory") else { return nil }
        return ServerSpace(.memory, free: limit - used, of: limit)
    }

    /// Reads the metrics of etcd or of Strata. etcd's quota counts the whole file, including its free pages.
    static func of(_ metrics: MetricsPage) -> ServerSpace? {
        guard let quota = metrics.value("etcd_server_quota_backend_bytes") else {
            let (free, total) = (metrics.value("strata_disk_free_bytes"), metrics.value("strata_disk_size_bytes"))
            return ServerSpace(.disk, free: free, of: total)
        }
        let used = metrics.value("etcd_mvcc_db_total_size_in_bytes")
        return ServerSpace(.quota, free: used.map { quota - $0 }, of: quota)
    }
}

package struct SpaceGauge: Sendable {
    let server: SocketAddress
    /// Blocks the thread. Returns nil if the server does not tell.
    let read: @Sendable () -> ServerSpace?

    private static let askSeconds: Double = 2

    package static func redis(_ address: SocketAddress) -> SpaceGauge {
        SpaceGauge(server: address) {
            let answer = try? RepeatedRequest.ask(address, .resp("INFO", "memory"), seconds: askSeconds) { _ in true }
            return answer.flatMap(ServerSpace.ofRedis)
        }
    }

    /// NATS is not asked.
    package static func nats(_ address: SocketAddress) -> SpaceGauge { SpaceGauge(server: address) { nil } }

    /// A member of etcd, or a port of Strata that is loaded through etcd's API. Both serve `/metrics` there.
    package static func etcd(_ address: SocketAddress) -> SpaceGauge {
        SpaceGauge(server: address) { space(inMetricsAt: address) }
    }

    /// A broker of Kafka, or a member of Strata.
    /// - Parameter http: where a member serves `/metrics`, which is asked if Kafka's protocol is turned off.
    package static func broker(_ address: SocketAddress, http: SocketAddress? = nil) -> SpaceGauge {
        let disk = KafkaDisk(at: address, access: .current)
        return SpaceGauge(server: address) {
            guard let found = try? Blocking.run({ try await disk.space() }) else {
                return http.flatMap { space(inMetricsAt: $0) }
            }
            return ServerSpace(.disk, free: Double(found.freeBytes), of: Double(found.totalBytes))
        }
    }

    private static func space(inMetricsAt address: SocketAddress) -> ServerSpace? {
        NodeProbe(address: address).metrics(seconds: askSeconds).flatMap(ServerSpace.of)
    }
}
