// The congestion control of a connection that sends bulk data.
import Glibc

/// A view of a socket, which must stay open meanwhile.
package struct TCPPacing {
    private let descriptor: Int32

    package init(of descriptor: Int32) { self.descriptor = descriptor }

    /// A peer counts as nearby if its round trip takes at most this many microseconds.
    private static let nearRoundTripMax: UInt32 = 1_000

    /// Replaces BBR with CUBIC for a nearby peer. BBR's pacing sets a timer for every segment or two, and in a virtual
    /// machine each costs a VM exit. With a short round trip, the receiver's window paces well enough. Any other
    /// algorithm is kept. If the kernel refuses the change, only speed suffers.
    package func dontPaceNearPeer() {
        guard congestionControl.hasPrefix("bbr"), let roundTrip, roundTrip <= Self.nearRoundTripMax else { return }
        congestionControl = "cubic"
    }

    /// The kernel's name of the sender's congestion control (tcp(7)); empty if there is none.
    package var congestionControl: String {
        get {
            var name = [CChar](repeating: 0, count: 16)  // TCP_CA_NAME_MAX
            var count = socklen_t(name.count)
            guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_CONGESTION, &name, &count) == 0 else { return "" }
            return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        }
        nonmutating set {
            _ = newValue.withCString {
                setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_CONGESTION, $0, socklen_t(strlen($0)))
            }
        }
    }

    /// Smoothed, in microseconds; nil where the kernel doesn't measure it.
    private var roundTrip: UInt32? {
        var info = tcp_info()
        var count = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &count) == 0 else { return nil }
        return info.tcpi_rtt
    }
}
