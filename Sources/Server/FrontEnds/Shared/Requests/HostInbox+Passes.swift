// Lets all requests that an event loop reads in one pass share one turn of the host. So they share one log write, and
// one message to each peer.
package import Cluster
package import NIOCore

extension HostInbox {
    /// Lets an idle host sleep on until the loop has handled every socket that is ready. Call it on that loop.
    package func holdTurn(untilEndOfPassOn loop: any EventLoop) {
        if holdTurn() { loop.execute { self.releaseTurn() } }
    }
}
