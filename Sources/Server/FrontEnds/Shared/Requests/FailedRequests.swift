// Logs requests that the node could not serve. Each gets an ID that appears in its answer and in the log, so that an
// operator can find the reason for a client's error. Successful requests cost nothing, and the log is rate-limited.
import Base
package import Logging
import Synchronization

package final class FailedRequests: Sendable {
    /// The HTTP header and gRPC metadata key of the request ID. A client may supply its own ID.
    package static let header = "x-request-id"
    /// The length limit of a client's ID.
    private static let charactersMax = 128

    private let logger: Logger?
    private let lines = Mutex(LineWindow())

    /// - Parameter logger: nil disables logging.
    init(logger: Logger? = nil) {
        self.logger = logger
    }

    /// Logs why a request failed, and returns its ID for the answer: the client's `given` ID, or else a random one.
    package func report(_ request: Logger.Metadata, why: String, given: String?) -> String {
        let name =
            given.map { String($0.prefix(Self.charactersMax)) } ?? String(UInt64.random(in: .min ... .max), radix: 16)
        if let logger, let leftOut = lines.withLock({ $0.admit(now: MonotonicClock.now()) }) {
            var metadata = request
            metadata["request"] = "\(name)"
            metadata["why"] = "\(why)"
            if leftOut > 0 { metadata["leftOut"] = "\(leftOut)" }
            logger.warning("a request was refused", metadata: metadata)
        }
        return name
    }
}
