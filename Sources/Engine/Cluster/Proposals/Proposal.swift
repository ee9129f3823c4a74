// A client's command on its way into a log, and the one answer that it gets: its result, "not applied", or, when nobody
// can know, "unknown".
package import Raft
package import SegmentedLog

/// A command to replicate, with the callback that receives its answer.
package struct Proposal: Sendable {
    /// The point at which a proposal is answered.
    package enum Wait: Hashable, Sendable {
        /// Answer when the entry is committed and applied.
        case applied
        /// Answer when the entry is in the leader's own log.
        case appended
    }
    /// The encoded command.
    package var payload: [UInt8]
    /// The number of commands in the payload. In a joined entry, it offsets the answers of later proposals.
    package var operations: UInt32
    /// When the proposer gets its answer.
    package var wait: Wait
    /// Whether a follower may hand it to the leader.
    package var mayForward: Bool
    /// Whether this node built the payload from validated values, so that the state machine need not validate it.
    package var isChecked = false
    /// The frame kind of the entry; nil means the state machine's own kind.
    ///
    /// A proposal of another kind gets its own entry, takes no record offsets and skips admission; see
    /// ``StateMachine/observe(_:)``. It is never forwarded, because a peer would mistake it for a command.
    package var frameKind: FrameKind? {
        didSet { if frameKind != nil { mayForward = false } }
    }
    /// Whether the proposal may overtake parked ones. Set for the command that raises the feature level, and for
    /// forwarded proposals, which the sending peer keeps in order.
    var isUnordered = false
    /// Set on the leader for a write that a peer has forwarded in its session.
    var origin: ForwardOrigin?
    /// Set if the proposal must not run behind an earlier one of its sender that found no room.
    package var place: WriteLane.Place?
    /// Whether the command frees the disk space that others wait for. It overtakes them, and gets an entry of its own.
    package var freesSpace: Bool = false
    /// The node that is believed to lead the group, for a request between groups. This node needs no replica. Such a
    /// proposal is sent once, keeps no order with others, and times out after ``addressedTimeout``.
    package var addressee: NodeID?
    /// Whether the proposal goes to the group's leader as with ``addressee``, and by a third node if the direct link
    /// has failed.
    package var findsLeader: Bool = false
    /// When the client's write reached this node, by the ``WriteTimer``; 0 if its stages are not timed.
    package var arrival: UInt64 = 0
    /// The ``FeatureLevel`` that the cluster must reach before the command is proposed.
    package var requiredLevel: UInt32
    /// Receives the answer. The host calls it exactly once.
    package var completion: @Sendable (Result<UInt64, RequestError>) -> Void
    /// If set, it receives the answers of all commands, and `completion` only a failure of the whole proposal.
    var eachCompletion: (@Sendable (Result<[CommandAnswer], RequestError>) -> Void)?
    /// The account charged with the proposal's bytes until it is answered.
    private var account: WriteAccount?
    /// The payload may be replaced or handed to the log before the answer, so its size does not tell the refund.
    private var chargedBytes: Int = 0
    /// Nanoseconds that a proposal which can't be forwarded waits for a leader to be known before it is refused.
    package var leaderPatience: UInt64
    /// The time on the host's clock at which the proposal times out; set when the host accepts it.
    private(set) var deadline: UInt64 = 0
    /// The time until which the proposal may wait for a leader; set when the host accepts it.
    private(set) var leaderDeadline: UInt64 = 0

    /// Creates a proposal. `completion` is called exactly once, with the command's result or an error.
    package init(
        payload: [UInt8], operations: UInt32 = 1, wait: Wait = .applied, mayForward: Bool = true,
        leaderPatience: UInt64 = 0, requiredLevel: UInt32 = 0,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        self.payload = payload
        self.operations = operations
        self.wait = wait
        self.mayForward = mayForward
        self.leaderPatience = leaderPatience
        self.requiredLevel = requiredLevel
        self.completion = completion
    }

    /// The commands that wait for this proposal's answer. A duplicate has no operations, and counts as one.
    var commandCount: Int { max(1, Int(operations)) }

    /// An addressed proposal's timeout in nanoseconds. It is short, because the sender retries, perhaps elsewhere.
    /// It also bounds how long the first batch of a transaction waits for the answer of its coordinator.
    static let addressedTimeout: UInt64 = 2_000_000_000

    /// Bytes charged in addition to the payload, for the memory of the waiting request.
    static let overheadBytes = 256

    /// The bytes to charge to the node's budget for unanswered proposals.
    var countedBytes: Int { payload.count + Self.overheadBytes }

    /// Records that ``countedBytes`` were charged to `account`, so that the answer refunds them.
    mutating func noteCharged(to account: WriteAccount) { (self.account, chargedBytes) = (account, countedBytes) }

    /// Creates a proposal whose `operations` commands each get an answer of their own, with bytes.
    package init(
        payload: [UInt8], operations: UInt32, requiredLevel: UInt32,
        answers: @escaping @Sendable (Result<[CommandAnswer], RequestError>) -> Void
    ) {
        self.init(payload: payload, operations: operations, requiredLevel: requiredLevel) { result in
            answers(
                result.map { first in (0..<UInt64(operations)).map { CommandAnswer(result: .success(first &+ $0)) } })
        }
        eachCompletion = answers
    }

    /// Gives the proposer the proposal's outcome. Must be called exactly once.
    func answer(_ result: Result<UInt64, RequestError>) {
        if case .failure(let error) = result, let place, error.isLackOfRoom { place.noteRefusal() }
        refund()
        completion(result)
    }

    var isBehindRefusal: Bool { place?.isBehindRefusal == true }

    /// Refuses the proposal if an earlier one of its lane found no room, and returns whether it did.
    func refuseIfBehindRefusal() -> Bool {
        guard isBehindRefusal else { return false }
        answer(.failure(.noRoom(.behindRefusal)))
        return true
    }

    /// Gives the proposer the answer of each command, in place of ``answer(_:)``.
    func answer(each answers: [CommandAnswer]) {
        guard let eachCompletion, answers.count == Int(operations) else {
            return answer(.failure(.unknown("the leader's answers do not match the commands")))
        }
        refund()
        eachCompletion(.success(answers))
    }

    private func refund() { account?.refund(chargedBytes) }

    /// The proposal with its deadlines.
    consuming func accepted(at now: UInt64, timeout: UInt64) -> Proposal {
        deadline = now + timeout
        leaderDeadline = now + min(leaderPatience, timeout)
        return self
    }
}

extension [Proposal] {
    var commandCount: Int { indices.reduce(0) { $0 + self[$1].commandCount } }

    func fail(_ error: RequestError) {
        for proposal in self { proposal.answer(.failure(error)) }
    }

    /// Asks about each proposal once, in order, and keeps those for which `isKept` is true. It lends them by address,
    /// because each copy would count all their references.
    mutating func keep(where isKept: (inout Proposal) -> Bool) {
        var kept = 0
        for position in indices where isKept(&self[position]) {
            if kept < position { swapAt(kept, position) }
            kept += 1
        }
        if kept < count { removeLast(count - kept) }
    }
}
