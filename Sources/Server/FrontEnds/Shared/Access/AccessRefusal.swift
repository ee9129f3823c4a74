// Why a request was refused before it reached a service. A refused request has changed nothing. The message must never
// tell an unauthenticated caller whether a user, a topic or a key exists.

/// A request that its caller may not make, or may not make now.
package struct AccessRefusal: Error, Hashable, Sendable {
    /// The raw values stand in the audit log and in metrics.
    package enum Reason: String, CaseIterable, Sendable {
        case unauthenticated, denied, limited, unavailable
    }

    package let reason: Reason
    package let message: String

    package init(_ reason: Reason, _ message: String) {
        self.reason = reason
        self.message = message
    }

    package static let noCredentials = AccessRefusal(
        .unauthenticated, "authentication is required; give a user and a password, a token, or a client certificate")
    static let wrongCredentials = AccessRefusal(
        .unauthenticated, "the credentials are wrong or no longer valid; check them, or ask an administrator")
    /// The answer to every wrong SCRAM proof. It is always the same, so it does not reveal whose password predates
    /// SCRAM.
    static let wrongProof = AccessRefusal(
        .unauthenticated,
        "the credentials are wrong or no longer valid; a token, and a password from before the cluster had SCRAM, "
            + "work only with PLAIN; set such a password again with `Server users change`")
    static let malformedGreeting = AccessRefusal(
        .unauthenticated,
        "the first message of SCRAM is malformed, or asks for channel binding, a delegation token or another user's "
            + "rights; check the client's settings")
    static let tooManyAttempts = AccessRefusal(
        .limited, "there are too many attempts to sign in; nothing was stored; try again in a few seconds")
    static let usersUnconfirmed = AccessRefusal(
        .unavailable,
        "this node can't reach a majority to confirm the permissions; nothing was stored; try again, or ask "
            + "another node")
    package static let usersUnknown = AccessRefusal(
        .unavailable, "this node can't check credentials yet; nothing was stored; try again, or ask another node")
}
