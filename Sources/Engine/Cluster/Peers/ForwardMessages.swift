// The messages that take a proposal to its leader, and the answer back. ``PeerCodec`` encodes them.
import Raft

/// A proposal that reached a follower, on its way to the leader. It is sent again only if it was certainly not applied.
struct ForwardedProposal {
    /// Unique for each start of the sending host.
    var request: UInt64
    var group: GroupID
    /// The sender's count of commands. The leader counts again.
    var operations: UInt32
    var payload: [UInt8]
    /// Whether the sender needs the answer of each command, with its bytes.
    var wantsEach: Bool = false
    /// The sender can't reach the leader, and asks the receiver to pass the proposal on once.
    var isRelayed: Bool = false
    /// In a session, an empty payload is an inquiry; see ``ForwardSession``.
    var session: SessionHeader?
}

struct ForwardedResult {
    var request: UInt64
    var result: Result<UInt64, RequestError>
    /// The answer of each command, if the proposal asked for them and was applied.
    var each: [CommandAnswer]?
    /// A replica that has applied this entry shows the proposal's effect. 0 if the leader does not say.
    var applied: LogIndex = 0
}

extension ForwardedResult {
    /// The encoded size of a command's answer without its bytes.
    static let answerHeadBytes: Int = 13

    /// The answers to a proposal that wants each. Those that don't fit into one message become "unknown".
    init(request: UInt64, answers: Result<[CommandAnswer], RequestError>) {
        var capacity = PeerCodecLimits.answerBytesMax
        self.init(request: request, result: answers.map { _ in 0 })
        each = try? answers.get().map { answer in
            guard answer.bytes.count <= capacity else { return CommandAnswer(result: .failure(Self.tooLarge)) }
            capacity -= answer.bytes.count
            return answer
        }
    }

    /// The answers in an entry that this node has applied itself, for the proposal at a mark.
    init(_ mark: ForwardMarks.Mark, in entry: AppliedEntry, to proposal: Proposal) {
        self.init(request: mark.request, result: entry.result(at: UInt64(mark.offset)), applied: entry.index)
        guard proposal.eachCompletion != nil else { return }
        (result, each) = (.success(0), entry.answers(from: UInt64(mark.offset), count: proposal.operations))
    }

    /// Whether the leader does not know the outcome, or could not send it.
    var isUnknown: Bool {
        if case .failure(.unknown) = result { return true }
        return each?.contains { $0.result == .failure(Self.tooLarge) } ?? false
    }

    private static let tooLarge: RequestError = .unknown(
        "the answers to these commands are too large to be forwarded; send fewer at a time, or ask the leader")
}
