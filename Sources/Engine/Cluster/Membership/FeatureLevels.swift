// Tracks the feature levels that members announced in handshakes, and decides when to raise the cluster's level.
import Raft

struct FeatureLevels {
    /// Between two tries to raise the level, in nanoseconds.
    static let raiseInterval: UInt64 = 500_000_000

    private(set) var supported: [NodeID: UInt32] = [:]
    private var nextRaise: UInt64 = 0

    /// The level that a node announced; nil before its first handshake.
    subscript(node: NodeID) -> UInt32? { supported[node] }

    mutating func note(_ level: UInt32, of node: NodeID) { supported[node] = level }

    /// The level to raise the cluster to now; nil if it would not exceed `current`, or the last try is too recent.
    mutating func nextLevel(above current: UInt32, members: [ClusterMember], now: UInt64) -> UInt32? {
        guard now >= nextRaise else { return nil }
        let common = members.map { supported[$0.member.id] ?? 0 }.min() ?? 0
        guard common > current else { return nil }
        nextRaise = now + Self.raiseInterval
        return min(common, FeatureLevel.supported)
    }

    /// The names of the members not known to support `level`.
    func missing(_ level: UInt32, among members: [ClusterMember]) -> [String] {
        members.filter { (supported[$0.member.id] ?? 0) < level }.map(\.member.name)
    }
}
