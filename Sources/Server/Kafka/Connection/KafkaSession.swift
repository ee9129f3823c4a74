// Who a Kafka connection belongs to. A client signs in by SASL PLAIN, or else by its certificate. Its permissions are
// looked up for each request, so a connection ends with the first request after its credentials were revoked.
import FrontEndKit
import NIOCore
import ServerConfig
import Synchronization

/// What the requests of one connection share. Any thread may use it.
final class KafkaSession: Sendable {
    /// How the client's credentials arrive next.
    enum Exchange {
        case notBegun, inRequest, inBareFrame
    }

    /// With what a request may start.
    struct Admission {
        let caller: Caller
        /// Why the caller's permissions may be outdated.
        var doubt: AccessRefusal?
        var terms: KafkaThrottle.Terms = KafkaThrottle.Terms()
    }

    let server: KafkaServer
    let connection: AcceptedConnection
    /// Where the client has reached this node.
    let localAddress: ListenAddress?
    let produceQueue: NIOLoopBound<ProduceQueue>
    private let origin: RequestOrigin
    private let state: Mutex<(caller: Caller?, exchange: Exchange)> = Mutex((nil, .notBegun))

    init(_ server: KafkaServer, _ connection: AcceptedConnection, localAddress: SocketAddress?, on loop: any EventLoop)
    {
        produceQueue = NIOLoopBound(ProduceQueue(server, on: loop), eventLoop: loop)
        self.server = server
        self.connection = connection
        self.localAddress = localAddress?.ipAddress.map { ListenAddress(host: $0, port: localAddress?.port ?? 0) }
        var origin = RequestOrigin(connection, on: connection.listener)
        origin.frontEnd = .kafka
        self.origin = origin
    }

    var exchange: Exchange { state.withLock { $0.exchange } }

    func expectCredentials(_ exchange: Exchange) { state.withLock { $0.exchange = exchange } }

    /// The caller of a public API.
    var anonymous: Caller { server.authenticator.anonymous(from: origin) }

    /// Returns the client that has signed in, or else the one that its certificate or the lack of one stands for.
    func identify() throws(AccessRefusal) -> Caller {
        let caller: Caller
        if let known = state.withLock({ $0.caller }) {
            caller = known
        } else {
            caller = try server.authenticator.authenticate(from: origin)
            state.withLock { $0.caller = caller }
        }
        try caller.requireAuthenticated()
        return caller
    }

    /// Checks a message of SASL PLAIN. Returns nil if the connection is this user's from now on.
    func signIn(_ message: [UInt8]) async -> AccessRefusal? {
        switch await server.authenticator.attempt(Credentials(plain: message), from: origin) {
        case .success(let caller):
            state.withLock { $0 = (caller, .notBegun) }
            return nil
        case .failure(let refusal): return refusal
        }
    }
}

extension Credentials {
    /// Reads `[authzid] NUL user NUL password` (RFC 4616). Nobody may act as another user. A token may stand in the
    /// place of the password; the user's name does not matter then.
    init(plain message: [UInt8]) {
        self = .malformed
        guard message.count <= Self.fieldBytesMax else { return }
        let parts = message.split(separator: 0, omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0].isEmpty || parts[0] == parts[1] else { return }
        if let token = AccessToken(parsing: String(decoding: parts[2], as: UTF8.self)) {
            self = .token(token.text)
        } else {
            self = .password(user: String(decoding: parts[1], as: UTF8.self), Array(parts[2]))
        }
    }
}
