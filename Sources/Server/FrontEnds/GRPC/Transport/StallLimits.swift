// How long a gRPC client may leave a stream's answers unread. Most streams have a limit only while they hold others up.
import Cluster
import FrontEndKit
import NIOCore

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
        return stream.call.usesReadSlots && hasBlockedReader ? ReadSlots.blockSecondsMax : nil
    }
}

/// The large answers to unary calls on keys. A client reads those at once, so they may hold memory only briefly.
enum UnaryAnswers {
    /// While the node is short of memory, the reads of a connection wait if it has more bytes of such answers unsent.
    static let scarceBytesMax: Int = 256 * 1024
    /// How long a client may read nothing of an answer above ``scarceBytesMax``. Then the call is reset with
    /// INTERNAL_ERROR, if others wait for memory.
    static let holdTimeMax: TimeAmount = .seconds(3)
    static let checkPeriod: TimeAmount = .milliseconds(250)
}

extension GRPCConnection {
    /// Whether further reads must wait until the client has taken its unary answers.
    func holdsScarceMemory(unaryBytes: Int) -> Bool { unaryBytes > UnaryAnswers.scarceBytesMax && unsent.isOverBudget }

    /// Resets a unary call whose large answer stays unread while others wait. The ticks are too far apart for that.
    func limitHold(of stream: HTTP2Stream, unreadFor time: TimeAmount = .zero) {
        let (id, bytes) = (stream.id, stream.unsentBytes)
        guard bytes > UnaryAnswers.scarceBytesMax else { return }
        loop.assumeIsolated().scheduleTask(in: UnaryAnswers.checkPeriod) { [weak self] in
            guard let self, let stream = session.streams[id] else { return }
            let time = stream.unsentBytes < bytes ? .zero : time + UnaryAnswers.checkPeriod
            guard time >= UnaryAnswers.holdTimeMax, gate.memory.waitingCount(for: .answers) > 0 else {
                return limitHold(of: stream, unreadFor: time)
            }
            abandon(stream, .internalError)
            flush()
        }
    }
}

extension MemoryBudget {
    /// Whether more answers may be queued for a client that writes before it reads.
    func mayQueue(unread bytes: Int, atMost bytesMax: Int) -> Bool {
        let share = shareBytes(of: .answers)
        return bytes < min(share / 8, bytesMax) && availableBytes(for: .answers) > share / 2
    }
}
