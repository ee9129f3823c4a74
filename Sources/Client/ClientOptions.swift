// The client's time-outs and limits.

/// The time-outs, limits and security settings of a client.
public struct ClientOptions: Hashable, Sendable {
    /// The time limit for a request, including retries, finding the leader and opening a session.
    public var requestTimeout: Duration = .seconds(10)
    /// The time limit for one attempt of a repeatable request. After it, the client tries the next server.
    public var attemptTimeout: Duration = .seconds(3)
    /// The pause between two attempts of a request.
    public var retryPause: Duration = .milliseconds(10)
    /// How long a server may take to answer a ping before its connection is closed and its calls fail.
    ///
    /// The client pings after two seconds of silence. A larger value helps a client on an overloaded machine, but
    /// delays failover when a server disappears. On a new connection, the server has 700 ms more for its first answer.
    public var pingTimeout: Duration = .seconds(1)
    /// How long connecting to a server may take, in real time.
    var connectTimeout: Duration = .milliseconds(700)
    /// Largest message that is accepted from a server.
    public var responseBytesMax = 48 << 20
    /// The largest batch or single record that a producer accepts. A server ends the stream if a message is too long.
    public var batchBytesMax = 16 << 20
    /// HTTP/2 flow-control window of each connection and stream.
    public var windowBytes = 8 << 20

    /// Whether key writes use a session, so that a write whose response was lost is retried and applied once.
    ///
    /// Without a session, such a write fails with ``ClientError/Code/unknown``, unless it is marked as idempotent.
    public var usesSessions = true

    /// The certificates for TLS; nil connects in plain text.
    public var tls: ClientTLS?
    /// The password or the token that each call carries. Without ``tls`` it is sent only to loopback addresses.
    public var credentials: Credentials?
    /// A password that is not UTF-8, which no `String` can hold. It replaces the password of ``credentials``.
    package var passwordBytes: [UInt8]?

    /// Creates the default options, which suit servers in the same data centre.
    public init() {}
}
