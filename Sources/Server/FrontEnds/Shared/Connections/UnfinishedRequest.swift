// Finds a client that sends one request for too long, byte by byte. A timer asks it now and then, so that requests pay
// nothing for it. It must never blame a client for time in which the node did not read.
package import NIOCore
import ServerConfig

/// Remembers since when a connection or a stream is in the middle of the same request.
package struct UnfinishedRequest {
    private var seen: (request: UInt64, since: NIODeadline)?

    package init() {}

    /// Whether every check during ``ConnectionLimits/requestTimeMax`` has found this same request.
    /// - Parameter request: the number of the request whose rest the node waits for; nil when it waits for none.
    package mutating func isOverdue(_ request: UInt64?, now: NIODeadline) -> Bool {
        if let seen, seen.request == request { return now - seen.since >= ConnectionLimits.requestTimeMax }
        seen = request.map { ($0, now) }
        return false
    }
}
