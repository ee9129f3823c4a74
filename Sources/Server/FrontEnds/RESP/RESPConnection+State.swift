// The two states that decide when a connection starts its next command.

extension RESPConnection {
    /// The kind of the requests in flight. A read that goes through the log counts as a write.
    enum Phase {
        case reading
        case writing
        case scripting
    }

    /// Whether the next command may start. The socket is read only while it may.
    enum Intake {
        case open
        /// The command waits for earlier answers, or for the client to read them. Each pass tries it again.
        case stalled
        /// The command waits for a sign-in or for a count of the keys, until ``resume(with:)``.
        case suspended
    }
}
