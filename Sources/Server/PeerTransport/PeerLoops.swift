// The event loops of the connections between nodes. They serve no clients, so no heartbeat queues behind a request.
// Nor does a request queue behind a handshake, which is slow while a starting node runs it for the first time.
package import FrontEndKit
import NIOCore
package import NIOPosix

package enum PeerLoops {
    /// The loops that read the connections which peers have opened.
    package static let incoming: SocketLoopGroup = SocketLoopGroup(name: "strata-peer")
    /// The loops that connect to peers, and write the bytes that the host's thread does not write itself. Their number
    /// is `--threads`, and they start at their first use.
    package static let group: MultiThreadedEventLoopGroup = MultiThreadedEventLoopGroup(
        numberOfThreads: NIOSingletons.groupLoopCountSuggestion)
}
