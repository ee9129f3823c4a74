// A client's command on its way into a log, and the one answer that it gets: its result, "not applied", or, when nobody
// can know, "unknown".
package import Raft
public import SegmentedLog

/// A command to replicate, with the callback that receives its answer.
public struct Proposal: Sendable {
    /// The point at which a proposal is answered.
    public enum Wait: Hashable, Sendable {
        /// Answer when the entry is committed and applied.
        case applied
        /// Answer when the entry is in the leader's own log.
        case appended
    }
    /// The encoded command.
    public var payload: [UInt8]
    /// The number of commands in the payload. In a joined entry, it offsets the answers of later proposals.
    public var operations: UInt32
    /// When the proposer gets its answer.
    public var wait: Wait
    /// Whether a follower may hand it to the leader.
    public var mayForward: Bool
    /// Whether this node built the payload from validated values, so that the state machine need not validate it.
    public var isChecked = false
    /// The frame kind of the entry; nil means the state machine's own kind.
    ///
    /// A proposal of another kind gets its own entry, takes no record offsets and skips admission; see
    /// ``StateMachine/observe(_:)``. It is never forwarded, because a peer would mistake it for a command.
    public var frameKind: FrameKind? {
        didSet { if frameKind != nil { mayForward = false } }
    }
    /// Whether the proposal may overtake parked ones. Set for the command that raises the feature level, and for
    /// forwarded proposals, which the sending peer keeps in order.
    var isUnordered = false
    /// Whether the command frees the disk space that others wait for. It overtakes them, and gets an entry of its own.
    package var freesSpace: Bool = false
    /// The node that is believed to lead the group, for a request between groups. This node needs no replica. Such a
    /// proposal is sent once, keeps no order with others, and times out after ``addressedTimeout``.
    package var addressee: NodeID?
    /// Whether it goes to the group's leader as with ``addressee``, and by a third node if the direct link has failed.
    package var findsLeader: Bool = false
    /// When the client's write reached this node, by the ``WriteTimer``; 0 if its stages are not timed.
    package var arrival: UInt64 = 0
    /// The ``FeatureLevel`` that the cluster must reach before the command is proposed.
    public var requiredLevel: UInt32
    /// Whether the proposal waits for the required level. If false, it fails with ``RequestError/Invalid/unsupported``
    /// as soon as an older member is known.
    public var waitsForLevel = true
    /// A payload to propose instead while some member can't read the normal one.
    public var olderForm: [UInt8]?
    /// Receives the answer. The host calls it exactly once.
    public var completion: @Sendable (Result<UInt64, RequestError>) -> Void
    /// If set, it receives the answers of all commands, and `completion` only a failure of the whole proposal.
    var eachCompletion: (@Sendable (Result<[CommandAnswer], RequestError>) -> Void)?
    /// The account charged with the proposal's bytes until it is answered.
    private var account: WriteAccount?
    /// Nanoseconds that a proposal which can't be forwarded waits for a leader to be known before it is refused.
    public var leaderPatience: UInt64
    /// The time on the host's clock at which the proposal times out; set when the host accepts it.
    private(set) var deadline: UInt64 = 0
    /// The time until which the proposal may wait for a leader; set when the host accepts it.
    private(set) var leaderDeadline: UInt64 = 0

    /// Creates a proposal. `completion` is called exactly once, with the command's result or an error.
    public init(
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
    static let addressedTimeout: UInt64 = 2_000_000_000

    /// Bytes charged in addition to the payload, for the memory of the waiting request.
    static let overheadBytes = 256

    /// The payload size that was charged; nil means the current size.
    private var countedPayload: Int?
    var countedBytes: Int { (countedPayload ?? payload.count) + Self.overheadBytes }

    /// Charges the proposal to the node's budget for unanswered proposals; nil if the budget is exhausted.
    func admitted(by account: WriteAccount) -> Proposal? {
        guard account.admit(countedBytes) else { return nil }
        var proposal = self
        proposal.account = account
        return proposal
    }

    /// Records that the inbox has charged ``countedBytes`` to `account`, so that the answer refunds them.
    mutating func noteCharged(to account: WriteAccount) { self.account = account }

    /// Creates a proposal whose `operations` commands each get an answer of their own, with bytes.
    ///
    /// It needs at least ``FeatureLevel/keyspace``, because an older leader can't send such answers to a follower.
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

    /// Tells the proposer what became of it. Must be called exactly once.
    func answer(_ result: Result<UInt64, RequestError>) {
        refund()
        completion(result)
    }

    /// Gives the proposer the answer of each command, in place of ``answer(_:)``.
    func answer(each answers: [CommandAnswer]) {
        guard let eachCompletion, answers.count == Int(operations) else {
            return answer(.failure(.unknown("the leader's answers do not match the commands")))
        }
        refund()
        eachCompletion(.success(answers))
    }

    private func refund() { account?.refund(countedBytes) }

    /// The proposal in the form that older members can read, when it has one.
    var older: Proposal? {
        guard let olderForm else { return nil }
        var proposal = self
        proposal.payload = olderForm
        proposal.olderForm = nil
        proposal.requiredLevel = 0
        // The answer must release the size that was charged, not the size of the older form.
        proposal.countedPayload = payload.count
        return proposal
    }

    /// A proposal for the controller as it enters the log: without its ``ConditionalCommand``'s condition.
    var unconditional: Proposal {
        guard let conditional = ConditionalCommand(payload, for: .controller) else { return self }
        var proposal = self
        proposal.payload = conditional.command
        proposal.countedPayload = countedPayload ?? payload.count
        return proposal
    }

    /// The proposal with its deadlines.
    func accepted(at now: UInt64, timeout: UInt64) -> Proposal {
        var proposal = self
        proposal.deadline = now + timeout
        proposal.leaderDeadline = now + min(leaderPatience, timeout)
        return proposal
    }
}

extension [Proposal] {
    var commandCount: Int { reduce(0) { $0 + $1.commandCount } }

    func fail(_ error: RequestError) {
        for proposal in self { proposal.answer(.failure(error)) }
    }
}

/// Proposed entries whose proposers wait for them to be applied, in log order. The caller answers after draining,
/// because a proposer's callback may submit its next request at once.
struct PendingWrites {
    /// One entry, with the place of each proposal's first answer in it.
    struct Entry {
        var index: LogIndex
        var term: Term
        var proposals: [(offset: UInt64, proposal: Proposal)]
        var times: EntryTimes = EntryTimes()

        var commandCount: Int { proposals.indices.reduce(0) { $0 + proposals[$1].proposal.commandCount } }
    }

    private var entries: [Entry] = []
    private var appliedTerm: Term = 0
    /// Commands that wait, of all entries.
    private(set) var count = 0

    var isEmpty: Bool { entries.isEmpty }

    /// Adds an entry. Overwritten proposals from an earlier term may still wait at this index or later. Their outcome
    /// is known once their indexes or an entry of a later term are applied.
    mutating func append(_ entry: Entry) {
        let isBehind = entries.last.map { $0.index < entry.index } ?? true
        entries.append(entry)
        count += entry.commandCount
        if !isBehind { entries.sort { ($0.index, $0.term) < ($1.index, $1.term) } }
    }

    mutating func releaseCapacity() { if entries.isEmpty { entries = [] } }

    /// Notes when the entries up to an index reached this node's disk. Earlier notes stay.
    mutating func noteDurable(through index: LogIndex, at time: UInt64) {
        for place in entries.indices.reversed() where entries[place].index <= index {
            guard entries[place].times.durable == 0 else { return }
            entries[place].times.durable = time
        }
    }

    /// Notes when the entries up to an index were committed. Earlier notes stay.
    mutating func noteCommitted(through index: LogIndex, at time: UInt64) {
        for place in entries.indices.reversed() where entries[place].index <= index {
            guard entries[place].times.committed == 0 else { return }
            entries[place].times.committed = time
        }
    }

    /// Takes out the entries up to an index, all of them by default.
    mutating func drain(through index: LogIndex = .max) -> [Entry] {
        guard let first = entries.first, first.index <= index else { return [] }
        let drained = Array(entries.prefix { $0.index <= index })
        entries.removeFirst(drained.count)
        count -= drained.reduce(0) { $0 + $1.commandCount }
        assert(entries.isEmpty ? count == 0 : count >= 0, "the count follows the entries")
        return drained
    }

    /// Takes out the entries of terms before that of an applied entry, once those up to its index are drained. Terms
    /// never fall along a log, so none of them can be committed any more.
    mutating func drainOverwritten(by term: Term) -> [Entry] {
        guard term > appliedTerm else { return [] }
        appliedTerm = term
        let overwritten = entries.filter { $0.term < term }
        entries.removeAll { $0.term < term }
        count -= overwritten.reduce(0) { $0 + $1.commandCount }
        return overwritten
    }

    /// Takes out the proposals whose time is over; their entries may still be applied.
    mutating func drainExpired(now: UInt64) -> [Proposal] {
        var expired: [Proposal] = []
        for position in entries.indices where entries[position].proposals.contains(where: { $0.1.deadline <= now }) {
            expired += entries[position].proposals.map(\.proposal).filter { $0.deadline <= now }
            entries[position].proposals.removeAll { $0.proposal.deadline <= now }
        }
        count -= expired.commandCount
        return expired
    }
}

extension PendingWrites.Entry {
    /// Answers the proposers once their index or a later one is applied. The applied entry may come from another
    /// leader.
    /// - Returns: the number of commands acknowledged as committed.
    func answer(_ applied: AppliedEntry) -> UInt64 {
        guard index == applied.index else {
            fail(.unknown("the entry was skipped in a replay of the log"))
            return 0
        }
        guard term == applied.term else {
            // A committed entry of another leader stands at its index, so this one can never be committed.
            failAsOverwritten()
            return 0
        }
        var committed: UInt64 = 0
        for (offset, proposal) in proposals {
            if case .success = applied.result { committed += UInt64(proposal.operations) }
            if proposal.eachCompletion == nil {
                proposal.answer(applied.result(at: offset))
            } else {
                proposal.answer(each: applied.answers(from: offset, count: proposal.operations))
            }
        }
        return committed
    }

    func failAsOverwritten() { fail(.unavailable("leadership changed; the write was not applied")) }

    func fail(_ error: RequestError) {
        for (_, proposal) in proposals { proposal.answer(.failure(error)) }
    }
}
