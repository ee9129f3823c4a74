// Systems other than Strata that a workload can load, and the removal of what it wrote there.
import LabCluster
import LoadCore

/// The raw value is the scheme of its addresses.
package enum ForeignSystem: String, CaseIterable, Sendable {
    case redis, etcd, kafka, nats

    /// The system that the first address names, and the addresses without the schemes that only this type knows.
    static func named(in addresses: [String]) -> (ForeignSystem?, [String]) {
        let first = addresses.first?.lowercased() ?? ""
        guard let system = allCases.first(where: { first.hasPrefix("\($0.rawValue)://") }), system != .redis else {
            return (first.starts(with: /(redis|valkey)s?:\/\//) ? .redis : nil, addresses)
        }
        let scheme = "\(system.rawValue)://"
        return (system, addresses.map { $0.lowercased().hasPrefix(scheme) ? String($0.dropFirst(scheme.count)) : $0 })
    }
}

extension KeyValuePlan {
    /// Refuses endpoints that don't hold the same keys: each read elsewhere would look like lost data.
    func requireOneStore(_ codec: KeyValueCodec) throws(LoadGenError) {
        func plan(at endpoint: SocketAddress) -> KeyValuePlan {
            var plan = self
            (plan.route.endpoints, plan.clients, plan.warmupSeconds, plan.windowSeconds) = ([endpoint], 1, 0, 10)
            return plan
        }
        let first = plan(at: route.endpoints[0])
        var writers = [NewKeyWriter(codec: codec, keys: 0..<1, clients: 1)]
        defer { try? KeyRemoval.run(tag: codec.tagText, ranges: [0..<1], keyBytes: codec.keyBytes, by: first.route) }
        _ = try first.run(&writers, live: LiveCounters())
        for endpoint in route.endpoints.dropFirst() {
            var readers = [KeyValueVerifier(codec: codec, ledgers: [writers[0].ledger], clients: 1)]
            _ = try plan(at: endpoint).run(&readers, live: LiveCounters())
            guard readers[0].findings.lost > 0 else { continue }
            throw .cluster(
                "\(endpoint) lacks a key that \(route.endpoints[0]) has just stored, so they are not one store; give "
                    + "one address, or compare them as two sides")
        }
    }
}

/// The data that a run has written to another system.
enum ForeignData {
    /// The run's keys with numbers below this.
    case keys(count: UInt32)
    case topics(IngestPlan)

    /// Also works after an interruption.
    func remove(from target: Target, codec: KeyValueCodec) throws(LoadGenError) {
        switch self {
        case .keys(let count):
            try KeyRemoval.run(
                tag: codec.tagText, ranges: [0..<count], keyBytes: codec.keyBytes, by: try target.keyRoute())
        case .topics(let plan):
            try Blocking.run { for topic in plan.topics { try await plan.kafka().remove(topic) } }
        }
    }
}
