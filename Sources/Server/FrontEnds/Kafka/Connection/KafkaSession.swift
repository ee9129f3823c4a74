// Who a Kafka connection belongs to. A client signs in by SASL, or else by its certificate. Its permissions are looked
// up for each request, so a connection ends with the first request after its credentials were revoked.
import AccessControl
import Base
import FrontEndKit
import GroupService
import KafkaProtocol
import NIOCore
import ServerConfig
import Synchronization

/// What the requests of one connection share. Any thread may use it.
final class KafkaSession: Sendable {
    /// How the client's credentials arrive next.
    enum Exchange {
        case notBegun, inRequest, inBareFrame
    }

    /// The caller of a request that starts, and the conditions for its handler.
    struct Admission {
        let caller: Caller
        /// Set if the node could not confirm that the caller's permissions are up to date.
        var refusal: AccessRefusal?
        var terms: KafkaThrottle.Terms = KafkaThrottle.Terms()
    }

    /// The SASL message that comes next.
    private enum Step {
        case first(SaslMechanism)
        case proof(ScramExchange)
    }

    private struct State {
        var caller: Caller?
        var exchange: Exchange = .notBegun
        var step: Step?
    }

    let server: KafkaServer
    let connection: AcceptedConnection
    /// Where the client has reached this node.
    let localAddress: ListenAddress?
    /// See ``KafkaContext/end``.
    let end: StreamEnd = StreamEnd()
    let metadataWaits: Mutex<WaitAllowance> = Mutex(WaitAllowance())
    let fetchPace: Mutex<FetchPace> = Mutex(FetchPace())
    private let origin: RequestOrigin
    private let state: Mutex<State> = Mutex(State())
    /// The times of the first and the last answer in a series that told this connection of a missing leader.
    private let missedLeaders: Mutex<ClosedRange<UInt64>?> = Mutex(nil)
    private let isLibrdkafka: Atomic<Bool> = Atomic(false)
    private let isApacheJava: Atomic<Bool> = Atomic(false)
    private let proofs: Mutex<TransactionProofs> = Mutex(TransactionProofs(connectedAt: MonotonicClock.now()))

    init(_ server: KafkaServer, _ connection: AcceptedConnection, localAddress: SocketAddress?) {
        self.server = server
        self.connection = connection
        self.localAddress = localAddress?.ipAddress.map { ListenAddress(host: $0, port: localAddress?.port ?? 0) }
        var origin = RequestOrigin(connection, on: connection.listener)
        origin.frontEnd = .kafka
        self.origin = origin
    }

    var exchange: Exchange { state.withLock { $0.exchange } }

    /// Notes that this connection has added to a producer's transaction with this number.
    func remember(_ number: UInt64, of producerID: Int64) { proofs.withLock { $0.remember(number, of: producerID) } }

    /// Notes an answer that lacks a leader while a member is away. Returns true once that has lasted longer than an
    /// election: the leader is then likely a member whose link to this node has failed.
    func keepsMissingLeader(now: UInt64 = MonotonicClock.now()) -> Bool {
        missedLeaders.withLock { missed in
            let first =
                missed.flatMap { now < $0.upperBound + KafkaLimits.missedLeaderGap ? $0.lowerBound : nil } ?? now
            missed = first...max(first, now)
            return now >= first + KafkaLimits.missedLeaderTime
        }
    }

    /// Notes what the client calls its library. Confluent's clients are built on librdkafka.
    func note(software name: String) {
        isLibrdkafka.store(
            name.hasPrefix("confluent") || name.hasSuffix("rdkafka") || name.hasPrefix("rdkafka"), ordering: .relaxed)
        isApacheJava.store(name == "apache-kafka-java", ordering: .relaxed)
    }

    /// The name of a topic whose id is unknown. Kafka gives none, and librdkafka then forgets the id. But Java's
    /// consumer fails on that, and never takes another topic of its pattern.
    var nameOfUnknownTopic: String? { isApacheJava.load(ordering: .relaxed) ? "" : nil }

    /// The producer that has last added to a transaction, if the client is librdkafka.
    var librdkafkaProducer: Int64? {
        isLibrdkafka.load(ordering: .relaxed) ? proofs.withLock { $0.lastProducerID } : nil
    }

    func proof(for producerID: Int64) -> TransactionProof { proofs.withLock { $0.proof(for: producerID) } }

    /// Begins a sign-in. A client that has signed in before stays that user until the new sign-in succeeds.
    func expectCredentials(of mechanism: SaslMechanism, _ exchange: Exchange) {
        state.withLock { $0 = State(caller: $0.caller, exchange: exchange, step: .first(mechanism)) }
    }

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

    /// Takes the client's next SASL message, and returns the server's. After the last one the connection is the user's.
    func signIn(_ message: [UInt8]) async throws(AccessRefusal) -> [UInt8] {
        let authenticator = server.authenticator
        let caller: Caller
        var answer: [UInt8] = []
        // A step is used up by its first attempt, so that no challenge can be answered twice.
        switch state.withLock({ Swift.exchange(&$0.step, with: nil) }) {
        case nil: throw .noCredentials
        case .first(.plain)?: caller = try await authenticator.authenticate(Credentials(plain: message), from: origin)
        case .first(.scram(let hash))?:
            let begun = try await authenticator.beginScram(hash, message, from: origin)
            state.withLock { $0.step = .proof(begun) }
            return begun.challenge
        case .proof(let begun)?: (caller, answer) = try await authenticator.finishScram(begun, message, from: origin)
        }
        state.withLock { $0 = State(caller: caller) }
        return answer
    }
}

/// A way to sign in.
enum SaslMechanism: Hashable, Sendable {
    case plain
    case scram(ScramHash)

    /// In SCRAM the server proves that it knows the password, so a node without authentication can't offer it.
    static func offered(in mode: AuthMode) -> [SaslMechanism] {
        mode == .off ? [.plain] : [.plain, .scram(.sha256), .scram(.sha512)]
    }

    var name: String {
        switch self {
        case .plain: "PLAIN"
        case .scram(.sha256): "SCRAM-SHA-256"
        case .scram(.sha512): "SCRAM-SHA-512"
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
