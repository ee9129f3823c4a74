// Identifies the heartbeats in an encoded batch, so that a send queue keeps only the newest of each. Otherwise a paused
// peer would find and answer hundreds of them.

import Base
import Raft

/// The message kind and group of a heartbeat. A heartbeat supersedes earlier ones with the same key.
package struct HeartbeatKey: Hashable, Sendable {
    private var kind: UInt8
    private var group: UInt64

    private static let heartbeat = HeartbeatKey(kind: 0, group: 0)

    /// Returns the keys of a batch that holds only heartbeats and their responses; nil for any other batch.
    ///
    /// - Complexity: O(messages), ends at the first one that is something else.
    package static func all(in batch: [UInt8]) -> Set<HeartbeatKey>? {
        var reader = ByteReader(batch[...])
        var keys: Set<HeartbeatKey> = []
        while !reader.isAtEnd {
            guard let body = reader.readCounted() else { return nil }
            if PeerCodec.isHeartbeat(body) {
                keys.insert(.heartbeat)
            } else {
                guard let (kind, group) = PeerCodec.heartbeat(body) else { return nil }
                keys.insert(HeartbeatKey(kind: kind.rawValue, group: group.rawValue))
            }
        }
        return keys
    }
}
