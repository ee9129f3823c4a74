// Settles the writes of keys that this node has forwarded, also when the leader's answer is lost. The leader appends a
// forwarded write only in the term for which it was sent, and names it in the log; see ``ForwardMarks``. This node
// applies the same log. It finds each write there with its answer, or reaches a point behind which the write can't be:
// an entry of a later term, or the end of the log that the leader reports to an *inquiry*. Then a second copy is safe.
// Docs/Decisions/0039-forwarded-writes-are-settled.md has the reasons.
import Raft

/// The forwarding node's side of its session. All open writes were sent in the same term.
struct ForwardSession {
    /// What an applied entry tells about the open writes.
    enum Finding: Equatable {
        /// The entry holds these writes, often none.
        case holds([ForwardMarks.Mark])
        /// Entries were skipped, as by a snapshot, so the log tells nothing about the open writes.
        case gap
    }

    /// Asks the leader to append none of the open writes any more, and to tell where its log ends.
    private struct Inquiry {
        let request: UInt64
        var due: UInt64 = 0
        var lastIndex: LogIndex?
    }

    /// Nanoseconds between two copies of an inquiry.
    private static let inquiryInterval: UInt64 = 50_000_000

    private let node: NodeID
    /// The term in which the open writes were sent.
    private(set) var term: Term = 0
    /// The last entry that was searched for the open writes.
    private var searched: (index: LogIndex, term: Term) = (0, 0)
    /// This node's writes in the entry that follows `searched`.
    private var announced: [ForwardMarks.Mark] = []
    private var inquiry: Inquiry?

    init(of node: NodeID) { self.node = node }

    /// Whether an answer may be lost. No further write is sent then.
    var isInDoubt: Bool { inquiry != nil }

    /// Whether the writes that are still open can never be applied.
    var isSettled: Bool { searched.term > term || searched.index >= inquiry?.lastIndex ?? .max }

    /// Starts again before a write is sent while no other is open.
    mutating func begin(in term: Term, applied: LogIndex) {
        (self.term, searched, announced, inquiry) = (term, (applied, 0), [], nil)
    }

    /// Searches the next applied entry.
    mutating func search(_ entry: AppliedEntry) -> Finding {
        // A replica that was opened again applies entries a second time.
        guard entry.index > searched.index else { return .holds([]) }
        guard entry.index == searched.index + 1 else { return .gap }
        searched = (entry.index, entry.term)
        let held = exchange(&announced, with: [])
        guard entry.term == term else { return .holds([]) }
        if !entry.marks.isEmpty { announced = ForwardMarks.marks(of: node, in: entry.marks) }
        return .holds(held)
    }

    // MARK: inquiries

    /// - Parameter request: a number above those of all open writes.
    mutating func beginInquiry(_ request: UInt64) { inquiry = Inquiry(request: request) }

    /// The number of the inquiry, if a copy of it must be sent now.
    mutating func dueInquiry(now: UInt64, isUrgent: Bool) -> UInt64? {
        guard let asked = inquiry, asked.lastIndex == nil, isUrgent || asked.due <= now else { return nil }
        inquiry?.due = now + Self.inquiryInterval
        return asked.request
    }

    /// Notes an answer of the leader. Returns false if it does not belong to the inquiry.
    mutating func note(_ answer: ForwardedResult) -> Bool {
        guard answer.request == inquiry?.request else { return false }
        if case .success(let lastIndex) = answer.result { inquiry?.lastIndex = lastIndex }
        return true
    }
}
