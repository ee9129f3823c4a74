// The rules for the frames of stream 0: the connection's window, pings in both directions, and the two steps of a
// graceful end (RFC 9113 §6.8; gRPC's proposals A8 and A9). It sends nothing itself, and reads no clock.
import NIOCore
import NIOHTTP2
import ServerConfig

/// Returns the frames that a connection must send.
struct ConnectionControl {
    typealias Frame = HTTP2Frame.FramePayload

    /// The interval of ``tick()``.
    static let tickSeconds = GRPCServerSettings.keepaliveTimeoutSeconds
    /// Pings that may come too early, between two answers of the server.
    static let pingStrikesMax = 2
    /// The windows with which every connection begins (RFC 9113 §6.9.2).
    static let firstWindowBytes = 65_535

    private enum Stage {
        case open
        /// The client is told to start no more calls; some may still be on their way.
        case announced
        /// No call starts after this one.
        case draining(last: HTTP2StreamID)
        /// The connection ends at once.
        case refused
    }

    private static let keepalive = HTTP2PingData(withInteger: 1)
    private static let farewell = HTTP2PingData(withInteger: 2)

    private var stage = Stage.open
    private var newestStream = HTTP2StreamID.rootStream
    private var silentSeconds = 0
    private var lastPing: NIODeadline?
    private var pingStrikes = 0
    /// The window when an update was written. NIOHTTP2 may hold the update back for a while.
    private var windowAtUpdate: Int?
    private var clientsWindow = ConnectionControl.firstWindowBytes

    /// Whether the client was told to go away.
    var isEnding: Bool { if case .open = stage { false } else { true } }

    /// Whether the client has broken a rule, or has been silent for too long.
    var mustClose: Bool { if case .refused = stage { true } else { false } }

    /// The GOAWAY after which a connection without calls is closed; nil while calls may still arrive.
    var lastFrame: Frame? {
        guard case .draining(let last) = stage else { return nil }
        return .goAway(lastStreamID: last, errorCode: .noError, opaqueData: nil)
    }

    mutating func noteRead() { silentSeconds = 0 }

    mutating func noteStream(_ id: HTTP2StreamID) { newestStream = max(newestStream, id) }

    mutating func noteAnswer() { (lastPing, pingStrikes) = (nil, 0) }

    /// A window that shrinks shows that a part of an answer has left. gRPC's clients ping while a long one arrives.
    mutating func noteClientsWindow(_ bytes: Int) {
        if bytes < clientsWindow { noteAnswer() }
        clientsWindow = bytes
    }

    /// The connection's window is refilled as bytes arrive. The windows of the streams bound what is buffered.
    mutating func noteWindow(_ bytes: Int) -> Frame? {
        if let before = windowAtUpdate, bytes <= before {
            windowAtUpdate = bytes
            return nil
        }
        windowAtUpdate = bytes <= GRPCServerSettings.windowBytes / 2 ? bytes : nil
        return windowAtUpdate.map { .windowUpdate(windowSizeIncrement: GRPCServerSettings.windowBytes - $0) }
    }

    /// NIOHTTP2 answers the client's pings.
    mutating func notePing(_ data: HTTP2PingData, isAnswer: Bool, now: NIODeadline) -> Frame? {
        if isAnswer {
            guard data == Self.farewell, case .announced = stage else { return nil }
            stage = .draining(last: newestStream)
            return lastFrame
        }
        guard let last = lastPing, now - last < .seconds(Int64(GRPCServerSettings.clientPingSecondsMin)) else {
            lastPing = now
            return nil
        }
        pingStrikes += 1
        guard pingStrikes > Self.pingStrikesMax, !mustClose else { return nil }
        stage = .refused
        return .goAway(
            lastStreamID: newestStream, errorCode: .enhanceYourCalm, opaqueData: ByteBuffer(string: "too_many_pings"))
    }

    /// The ping's answer shows that the client has seen the GOAWAY.
    mutating func beginEnding() -> [Frame] {
        guard case .open = stage else { return [] }
        stage = .announced
        return [.goAway(lastStreamID: .maxID, errorCode: .noError, opaqueData: nil), .ping(Self.farewell, ack: false)]
    }

    /// A silent client is pinged, then told to go away, and at last closed.
    mutating func tick() -> [Frame] {
        // The first tick after a read may come at once.
        defer { silentSeconds += Self.tickSeconds }
        if .seconds(Int64(silentSeconds)) >= ConnectionLimits.requestTimeMax { stage = .refused }
        if silentSeconds > GRPCServerSettings.keepaliveSeconds { return beginEnding() }
        return silentSeconds == GRPCServerSettings.keepaliveSeconds ? [.ping(Self.keepalive, ack: false)] : []
    }
}
