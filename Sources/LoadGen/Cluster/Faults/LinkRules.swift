// The fault rules and byte counters of the links between nodes.
import Base
import Synchronization

/// How a link is cut.
enum LinkCut: Hashable, Sendable {
    /// Bytes wait, and arrive as soon as the cut heals. A real network recovers more slowly.
    case held
    /// Packets are dropped: nothing is closed or acknowledged, and connection attempts hang. Traffic resumes at the
    /// sender's next retransmission, which can be long after a long cut has healed.
    case blackHole
    /// Connections end at once, and none can be made.
    case closed
}

/// The faults that apply to bytes on their way from one node to another.
struct LinkRules: Hashable, Sendable {
    /// Nothing arrives, and no new connection reaches the other node while either direction is cut.
    var cut: LinkCut?
    var delayNanoseconds: UInt64 = 0
    /// The delay of each chunk varies by up to this much in both directions.
    var jitterNanoseconds: UInt64 = 0
    /// Lost chunks per million chunks of up to 64 KiB. A loss stalls the stream for one round trip plus
    /// `retransmissionNanoseconds`.
    var lossPerMillion = 0
    /// Broken connections per million chunks of up to 64 KiB.
    var resetsPerMillion = 0

    var isCut: Bool { cut != nil }
    /// The extra delay of a lost chunk.
    var lossNanoseconds: UInt64 { 2 * delayNanoseconds + Self.retransmissionNanoseconds }

    /// The shortest time after which a kernel sends again: Linux's TCP_RTO_MIN.
    static let retransmissionNanoseconds: UInt64 = 200_000_000

    /// Draws the delay of one chunk. The chunk also waits for all earlier chunks.
    func delay(_ random: inout SeededRandom) -> UInt64 {
        var delay = delayNanoseconds
        if jitterNanoseconds > 0 {
            let late = delay + UInt64(random.below(Int(clamping: 2 * jitterNanoseconds + 1)))
            delay = late - min(jitterNanoseconds, late)
        }
        if lossPerMillion > 0, random.below(1_000_000) < lossPerMillion { delay += lossNanoseconds }
        return delay
    }
}

/// Bytes that each node has sent to each other one.
final class LinkBytes: Sendable {
    private let counts: Mutex<[[UInt64]]>

    init(nodes: Int) {
        counts = Mutex(Array(repeating: Array(repeating: 0, count: nodes), count: nodes))
    }

    func add(_ count: Int, from: Int, to: Int) {
        counts.withLock { $0[from][to] += UInt64(count) }
    }

    /// By sender, then receiver.
    var current: [[UInt64]] { counts.withLock { $0 } }
}
