// A peer's batch on its way from the thread that has received and decoded it to the host.

/// A batch of a peer's messages, checked.
package struct ReceivedMessages: Sendable {
    /// Nil when anything in the batch is malformed.
    let messages: [PeerMessage]?
    let byteCount: Int
    /// Whether the batch only shows that the peer is alive.
    let isOnlySignOfLife: Bool
}

/// Decodes the batches of one connection. It uses the array of a small batch again if the host is done with it.
package struct PeerDecoder {
    /// The largest batch whose messages stay here until the next one comes.
    private static let keptBytesMax: Int = 4096

    private var messages: [PeerMessage] = []

    package init() {}

    package mutating func decode(_ bytes: [UInt8]) -> ReceivedMessages {
        // While the host is behind, each batch gets a new array of this capacity.
        messages.removeAll(keepingCapacity: messages.capacity <= max(8, 4 * messages.count))
        defer { if bytes.count > Self.keptBytesMax { messages = [] } }
        guard PeerCodec.decode(bytes, into: &messages) else {
            return ReceivedMessages(messages: nil, byteCount: bytes.count, isOnlySignOfLife: false)
        }
        // The size rules out most batches, without the copy that reading a message may cost.
        let isOnlySignOfLife =
            bytes.count == messages.count * PeerCodec.heartbeatBytes
            && messages.indices.allSatisfy { if case .heartbeat = messages[$0] { true } else { false } }
        return ReceivedMessages(messages: messages, byteCount: bytes.count, isOnlySignOfLife: isOnlySignOfLife)
    }
}
