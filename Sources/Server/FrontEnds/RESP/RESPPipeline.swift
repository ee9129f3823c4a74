// Finds where a connection's pipelines begin, which RESP does not mark. That matters most after a write has found no
// room, because the rest of its pipeline is refused. Refusals are quick, so the node may have answered all that it has
// got while the client still sends.
import Cluster
import FrontEndKit
import NIOCore

/// The requests that a client has sent since it had all its answers.
struct RESPPipeline {
    /// After a write of a pipeline has found no room, the connection's writes get `TRYAGAIN` until all its requests are
    /// answered and its client has paused for this long.
    static let pauseTime: TimeAmount = .milliseconds(100)
    /// A client that never pauses may write again this long after the first such refusal, once all is answered.
    /// Otherwise a connection that many threads share could never write again.
    static let refusalTimeMax: TimeAmount = .seconds(1)

    /// The tag of its first request.
    private(set) var start: UInt64 = 0
    private var refusals: (first: NIODeadline, last: NIODeadline)?

    var isRefused: Bool { refusals != nil }

    /// Call it when input arrives although all requests are answered. `tag` is that of the next request.
    mutating func begin(at tag: UInt64, on flow: ConnectionFlow, in order: WriteOrder?) {
        flow.noteNewRound()
        if let (first, last) = refusals, let now = flow.channel?.eventLoop.now {
            guard now - last >= Self.pauseTime || now - first >= Self.refusalTimeMax else { return }
            refusals = nil
            order?.beginPipeline()
        }
        start = tag
    }

    /// Notes that a write or a script has failed.
    mutating func note(_ failure: RequestError, on flow: ConnectionFlow, in order: WriteOrder?) {
        guard failure.isLackOfRoom, let now = flow.channel?.eventLoop.now else { return }
        order?.note(failure)
        refusals = (refusals?.first ?? now, now)
    }
}
