// What a leader tells the other nodes about a partition, and its encoding (Docs/Formats/peer-messages.md).
import Base
package import Raft

/// A partition that the sender of a message leads.
package struct LedGroup: Hashable, Sendable {
    /// The most groups in one message. A node that leads more groups sends several messages.
    static let countMax: Int = 4096
    package var group: GroupID
    package var term: Term
    /// The voters that keep up, the leader included; nil from a node below ``FeatureLevel/announcedReplicas``.
    package var inSync: [NodeID]?
    /// An estimate of the bytes that the partition's new replicas still lack.
    package var lackingBytes: UInt64 = 0
}

extension LedGroup {
    func encode(withReplicas: Bool, into writer: inout ByteWriter) {
        writer.write(group.rawValue)
        writer.write(term)
        guard withReplicas else { return }
        writer.write(lackingBytes)
        writer.write(UInt16(inSync?.count ?? 0))
        for node in inSync ?? [] { writer.write(node.rawValue) }
    }

    init?(_ reader: inout ByteReader, withReplicas: Bool) {
        guard let group = reader.read(UInt64.self), let term = reader.read(UInt64.self),
            term <= PeerCodecLimits.positionMax
        else { return nil }
        self.init(group: GroupID(rawValue: group), term: term)
        guard withReplicas else { return }
        guard let bytes = reader.read(UInt64.self), let count = reader.read(UInt16.self) else { return nil }
        var nodes: [NodeID] = []
        for _ in 0..<count {
            guard let node = reader.read(UInt64.self) else { return nil }
            nodes.append(NodeID(node))
        }
        (inSync, lackingBytes) = (nodes, bytes)
    }
}
