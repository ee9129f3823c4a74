// Systems other than Strata that a workload can load, and the removal of what it wrote there.
import LabCluster
import LoadCore

/// The raw value is the scheme of its addresses.
package enum ForeignSystem: String, CaseIterable, Sendable {
    case redis, etcd, kafka

    /// The system that the first address names, and the addresses without the schemes that only this type knows.
    static func named(in addresses: [String]) -> (ForeignSystem?, [String]) {
        let first = addresses.first?.lowercased() ?? ""
        guard let system = allCases.first(where: { first.hasPrefix("\($0.rawValue)://") }), system != .redis else {
            return (first.hasPrefix("redis://") || first.hasPrefix("rediss://") ? .redis : nil, addresses)
        }
        let scheme = "\(system.rawValue)://"
        return (system, addresses.map { $0.lowercased().hasPrefix(scheme) ? String($0.dropFirst(scheme.count)) : $0 })
    }
}

/// What a run has written to another system.
enum ForeignData {
    /// The run's keys with numbers below this.
    case keys(count: UInt32)
    case topics(IngestPlan)

    /// Also works after an interruption.
    func remove(from target: Target, codec: KeyValueCodec) throws(LoadGenError) {
        switch self {
        case .keys(let count): try KeyRemoval.run(tag: codec.tagText, ranges: [0..<count], by: try target.keyRoute())
        case .topics(let plan):
            try Blocking.run { for topic in plan.topics { try await plan.kafka().remove(topic) } }
        }
    }
}
