// The event loops of the connections between nodes. They serve no clients, so no heartbeat queues behind a request.
// Nor does a request queue behind a handshake, which is slow while a starting node runs it for the first time.
package import FrontEndKit
import NIOCore
package import NIOPosix

package enum PeerLoops {
    /// They read the connections that peers have made.
    package static let incoming: SocketLoopGroup = SocketLoopGroup(name: "strata-peer")
    /// They connect, and write what the host's thread leaves. As many as `--threads` start with their first use.
    package static let group: MultiThreadedEventLoopGroup = MultiThreadedEventLoopGroup(
        numberOfThreads: NIOSingletons.groupLoopCountSuggestion)
}
