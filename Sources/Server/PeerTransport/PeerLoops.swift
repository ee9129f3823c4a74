// The event loops of the connections between nodes. They serve no clients, so no heartbeat queues behind a request.
// Nor does a request queue behind a handshake, which is slow while a starting node runs it for the first time.
import NIOCore
package import NIOPosix

package enum PeerLoops {
    /// As many as `--threads`. They start with their first use.
    package static let group: MultiThreadedEventLoopGroup = MultiThreadedEventLoopGroup(
        numberOfThreads: NIOSingletons.groupLoopCountSuggestion)
}
