// The messages that take a proposal to its leader, and the answer back. ``PeerCodec`` encodes them.
import Raft

/// A proposal that reached a follower, on its way to the leader. It is sent again only after a "not leader" answer; a
/// lost answer is "unknown".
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

    private static let tooLarge: RequestError = .unknown(
        "the answers to these commands are too large to be forwarded; send fewer at a time, or ask the leader")
}
