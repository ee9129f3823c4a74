// What a protocol's handler gives to the flow of its connection.
package import NIOCore

/// The protocol handler that a ``ConnectionFlow`` drives. All calls run on the connection's event loop.
package protocol FlowOwner: AnyObject {
    /// Starts requests and writes answers, as far as that is possible. It is never re-entered.
    func advance()

    /// False while requests wait, so that the socket must not be read.
    var takesInput: Bool { get }

    /// Whether each request that has started is answered, and the answer written.
    var isAnswered: Bool { get }

    /// The number of the next request, and whether the node waits for the rest of it. Asked now and then.
    var nextRequest: (number: UInt64, isUnfinished: Bool) { get }

    func flowChanged(to stage: ConnectionFlow.Stage)

    /// The socket has taken these bytes. It may be called inside a write.
    func didSend(_ bytes: Int)

    /// The handler that gets the connection's bytes. A ``ReadAhead`` may be put in front of it.
    var parsingHandler: (any ChannelHandler)? { get }

    /// Whether the protocol takes all input after an ``InputOverflow``, to give each request an error.
    var refusesEachRequest: Bool { get }

    /// Frees what a connection without requests does not need. See ``ConnectionFlow/watchRequests()``.
    func releaseBuffers()
}

extension FlowOwner {
    package var refusesEachRequest: Bool { false }

    package func releaseBuffers() {}
}
