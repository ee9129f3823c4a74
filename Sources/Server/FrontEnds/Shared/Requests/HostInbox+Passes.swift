// Lets all that an event loop reads in one pass share a turn of the host, and so a write and a message to each peer.
package import Cluster
package import NIOCore

extension HostInbox {
    /// Lets an idle host sleep on until the loop has handled every socket that is ready. Call it on that loop.
    package func holdTurn(untilEndOfPassOn loop: any EventLoop) {
        if holdTurn() { loop.execute { self.releaseTurn() } }
    }
}
