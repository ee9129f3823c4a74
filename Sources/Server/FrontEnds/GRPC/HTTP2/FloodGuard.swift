// Counts the actions that are free for a client but cost the server work: cancelled calls (CVE-2023-44487, also when
// the client provokes the reset), endless header blocks (CVE-2024-28182), and frames that carry nothing (CVE-2019-9513,
// -9518). Only some versions of libnghttp2 count these. All that we support limit unread answers to pings and settings.
import CNghttp2

/// The counts of one connection. Each method returns false when the client has gone too far.
struct FloodGuard {
    /// The time for which the counts add up.
    static let periodSeconds: Int = 30
    /// The most calls that an unauthenticated client may cancel in a period. A client that exceeds this or another
    /// count here loses its connection with ENHANCE_YOUR_CALM.
    static let cancelsMax: Int = 200
    /// The most calls that any other client may cancel in a period before they are under way. Kubernetes cancels many
    /// at once.
    static let cheapCancelsMax: Int = 10_000
    /// The age from which a call is under way without an answer. The limit of open calls bounds how many get so old.
    static let earlyCancelMilliseconds: Int64 = 20
    /// The most frames in a period that carry nothing: SETTINGS, PRIORITY, and empty DATA that does not end its stream.
    static let emptyFramesMax: Int = 1_000
    /// CONTINUATION frames of one header block.
    static let continuationsMax: Int = 8

    private var seconds: Int = 0
    private var cancels: Int = 0
    private var cheapCancels: Int = 0
    private var emptyFrames: Int = 0
    private var continuations: Int = 0

    mutating func allowsFrame(_ head: nghttp2_frame_hd) -> Bool {
        switch UInt32(head.type) {
        case NGHTTP2_HEADERS.rawValue: continuations = 0
        case NGHTTP2_CONTINUATION.rawValue: continuations += 1
        case NGHTTP2_SETTINGS.rawValue, NGHTTP2_PRIORITY.rawValue: emptyFrames += 1
        case NGHTTP2_DATA.rawValue where head.length == 0 && !head.endsStream: emptyFrames += 1
        default: break
        }
        return continuations <= Self.continuationsMax && emptyFrames <= Self.emptyFramesMax
    }

    mutating func allowsCancel(isCheap: Bool) -> Bool {
        if isCheap { cheapCancels += 1 } else { cancels += 1 }
        return cancels <= Self.cancelsMax && cheapCancels <= Self.cheapCancelsMax
    }

    mutating func advance(seconds passed: Int) {
        seconds += passed
        if seconds >= Self.periodSeconds { (seconds, cancels, cheapCancels, emptyFrames) = (0, 0, 0, 0) }
    }
}

extension nghttp2_frame_hd {
    /// Whether a DATA or HEADERS frame ends its stream.
    var endsStream: Bool { UInt32(flags) & NGHTTP2_FLAG_END_STREAM.rawValue != 0 }
}
