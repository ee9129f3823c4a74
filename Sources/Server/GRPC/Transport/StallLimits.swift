// How long a gRPC client may leave a stream's answers unread. Most streams have a limit only while they hold others up.
import Cluster
import FrontEndKit

/// The limits of one connection at one tick.
struct StallLimits {
    /// The connection holds memory that other clients wait for.
    let isShortOfMemory: Bool
    /// The client reads the socket, so a stream with an open window could send.
    let isRead: Bool
    /// Whether a consumer, or a call on keys, waits for the bytes that other streams of this connection hold.
    let hasBlockedReader: Bool
    let hasBlockedKeyCall: Bool

    /// Nil if there is no limit.
    func secondsMax(of stream: HTTP2Stream, in session: HTTP2Session) -> Int? {
        if stream.call.route.isPeer { return nil }
        if isShortOfMemory { return OutputBudget.holdSecondsMax }
        if case .etcd = stream.call.route { return EtcdStreams.stallSecondsMax }
        guard isRead, session.waitsForWindow(stream) else { return nil }
        if case .key(.pipeline) = stream.call.route, hasBlockedKeyCall { return OutputBudget.holdSecondsMax }
        return stream.call.takesTurns && hasBlockedReader ? ReadTurns.blockSecondsMax : nil
    }
}

extension MemoryBudget {
    /// Whether more answers may be queued for a client that writes before it reads.
    func mayQueue(unread bytes: Int, atMost bytesMax: Int) -> Bool {
        let share = shareBytes(of: .answers)
        return bytes < min(share / 8, bytesMax) && availableBytes(for: .answers) > share / 2
    }
}
