// Whether a connection's commands may reach the store, and the error that they get otherwise. Libraries send a whole
// pipeline again after `LOADING`, after `READONLY` and after the end of the connection. So those must never come in a
// pipeline of which another command may have been applied.
import Cluster
import NIOCore

/// The state of one connection.
struct RESPAdmission {
    private enum Refusal {
        /// The node was starting when the pipeline began.
        /// The times are those of the last refusal, and of the first input after the start.
        case loading(RequestError, last: NIODeadline = .distantPast, started: NIODeadline? = nil)
        /// The node can't serve, and the client has other nodes. The next command on keys ends the connection.
        case dismissed
        /// The same, but the rest of a pipeline must be answered first. The times are those of its refusals.
        case endingPipeline(first: NIODeadline, last: NIODeadline)
    }

    /// A client that never pauses is sent away this long after its pipeline was broken off, or admitted this long
    /// after the start.
    static let pipelineTimeMax: TimeAmount = .milliseconds(500)

    private var refusal: Refusal?
    /// Whether `refusal` is nil. Each command asks, and a look at the enum would copy it.
    private(set) var isOpen: Bool = true
    /// The connection has answered its requests without the store, and must ignore the store's answers. It never
    /// starts another request.
    private(set) var hasGivenUp: Bool = false

    init(startProblem: RequestError?) { set(startProblem.map { .loading($0) }) }

    private mutating func set(_ new: Refusal?) { (refusal, isOpen) = (new, new == nil) }

    var isDismissed: Bool {
        switch refusal {
        case .dismissed, .endingPipeline: true
        case .loading, nil: false
        }
    }

    /// Call it when input arrives although all requests are answered.
    mutating func beginPipeline(now: NIODeadline, startProblem: RequestError?) {
        switch refusal {
        case .loading(let problem, let last, let started):
            if let startProblem { return set(.loading(startProblem, last: last)) }
            // Refusals are quick, so all may be answered while the client still sends the same pipeline.
            let hasEnded = now >= min(last + RESPPipeline.pauseTime, (started ?? now) + Self.pipelineTimeMax)
            set(hasEnded ? nil : .loading(problem, last: last, started: started ?? now))
        case .endingPipeline(let first, let last):
            if now - last >= RESPPipeline.pauseTime || now - first >= Self.pipelineTimeMax { set(.dismissed) }
        case .dismissed, nil: break
        }
    }

    /// - Parameter isInPipeline: more commands of a pipeline that has begun may come.
    mutating func dismiss(now: NIODeadline, isInPipeline: Bool) {
        set(isInPipeline ? .endingPipeline(first: now, last: now) : .dismissed)
    }

    mutating func noteGivenUp() { hasGivenUp = true }

    /// Call it when the node serves again. A pipeline that may still be arriving stays refused.
    /// - Returns: true if the connection has given up, and should end before its client uses it again.
    mutating func readmit(now: NIODeadline) -> Bool {
        if case .endingPipeline(_, let last) = refusal, now - last < RESPPipeline.pauseTime { return false }
        if isDismissed, !hasGivenUp { set(nil) }
        return isDismissed
    }

    /// The answer to a command that needs the store, unless ``isOpen``.
    mutating func refuse(now: NIODeadline) -> RESPReply {
        switch refusal {
        case .loading(let problem, _, let started):
            set(.loading(problem, last: now, started: started))
            return .error("LOADING \(problem)")
        case .endingPipeline(let first, _):
            set(.endingPipeline(first: first, last: now))
            return RESPReply(failure: .unavailable("this node can't serve; ask another one"))
        case .dismissed, nil:
            assert(!isOpen, "an admitted command is not refused")
            return .fatal("READONLY this node can't serve, and nothing was written; ask another node")
        }
    }
}
