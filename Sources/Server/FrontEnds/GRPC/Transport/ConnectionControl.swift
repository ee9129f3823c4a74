// The rules for pings in both directions, and for the two steps of a graceful end (RFC 9113 §6.8; gRPC's proposals A8
// and A9). It sends nothing itself, and reads no clock.
import NIOCore
import ServerConfig

/// Returns what a connection must do.
struct ConnectionControl {
    enum Step {
        case ping(UInt64)
        /// Tell the client to start no more calls. The ping's answer shows that it has seen this.
        case announceEnd(ping: UInt64)
        /// No call starts any more.
        case goAway
        case refuseForPings
        case close
    }

    /// The interval of ``tick()``.
    static let tickSeconds = GRPCServerSettings.keepaliveTimeoutSeconds
    /// The most pings that may come too early between two answers of the server. One more ends the connection with
    /// ENHANCE_YOUR_CALM.
    static let pingStrikesMax = 2

    private enum Stage {
        case open
        /// The client is told to start no more calls; some may still be on their way.
        case announced
        case draining
    }

    private static let keepalive: UInt64 = 1
    private static let farewell: UInt64 = 2

    private var stage = Stage.open
    private var silentSeconds = 0
    private var lastPing: NIODeadline?
    private var pingStrikes = 0

    mutating func noteRead() { silentSeconds = 0 }

    /// Each part of an answer counts. gRPC's clients ping while a long one arrives.
    mutating func noteAnswer() { (lastPing, pingStrikes) = (nil, 0) }

    mutating func notePing(_ data: UInt64, isAnswer: Bool, now: NIODeadline) -> Step? {
        if isAnswer {
            guard data == Self.farewell, stage == .announced else { return nil }
            stage = .draining
            return .goAway
        }
        guard let last = lastPing, now - last < .seconds(Int64(GRPCServerSettings.clientPingSecondsMin)) else {
            lastPing = now
            return nil
        }
        pingStrikes += 1
        return pingStrikes > Self.pingStrikesMax ? .refuseForPings : nil
    }

    mutating func beginEnding() -> Step? {
        guard stage == .open else { return nil }
        stage = .announced
        return .announceEnd(ping: Self.farewell)
    }

    /// A silent client is pinged, then told to go away, and at last closed.
    mutating func tick() -> Step? {
        // The first tick after a read may come at once.
        defer { silentSeconds += Self.tickSeconds }
        if .seconds(Int64(silentSeconds)) >= ConnectionLimits.requestTimeMax { return .close }
        if silentSeconds > GRPCServerSettings.keepaliveSeconds { return beginEnding() }
        return silentSeconds == GRPCServerSettings.keepaliveSeconds ? .ping(Self.keepalive) : nil
    }
}
