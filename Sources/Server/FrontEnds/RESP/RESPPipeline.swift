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

    /// A read between two writes goes through the log if the next write is at most this many commands ahead. That many
    /// reads cost the log about as much as one sync.
    static let loggedReadsMax: Int = 128

    /// The tag of its first request.
    private(set) var start: UInt64 = 0
    private var refusals: (first: NIODeadline, last: NIODeadline)?

    /// The tag of the next write, if that was looked for.
    private var nextWrite: UInt64 = 0

    var isRefused: Bool { refusals != nil }

    /// Whether the parsed command, which gets `tag`, only reads named keys, and a write may run soon after it.
    mutating func hasWrite(afterRead request: RESPRequest, _ tag: UInt64, in parser: RESPParser) -> Bool {
        switch request {
        case .get, .read: if isRefused { return false }
        default: return false
        }
        if tag < nextWrite { return true }
        let distance = parser.distance(within: Self.loggedReadsMax) { name in
            RESPCommand.row(of: name).map { RESPCommand.all[$0].writes } ?? false
        }
        nextWrite = tag + UInt64(distance ?? 0)
        return distance != nil
    }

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
