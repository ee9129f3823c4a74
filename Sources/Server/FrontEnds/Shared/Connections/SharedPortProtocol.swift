// Another protocol on the gRPC port. The first byte that a client sends, inside TLS if there is any, decides which
// protocol gets the connection.
package import NIOCore

/// A front end without a listener of its own.
package protocol SharedPortProtocol: Sendable {
    /// Whether a connection that begins with this byte belongs to this protocol. It is not asked about HTTP/2's `PR`.
    func claims(firstByte: UInt8) -> Bool

    /// Appends the protocol's handlers, on the connection's event loop. They must end at a ``ConnectionDrain``.
    /// - Parameter executor: runs tasks on the listener's event loops.
    func serve(_ connection: AcceptedConnection, on channel: any Channel, executor: EventLoopExecutor) throws
}
