// The leader's view of one member: its match index, the appends in flight, and whether more may be sent. The states are
// those of etcd-io/raft: probe (find where the logs agree, one message at a time), replicate (pipelined) and snapshot
// (wait for the transfer). `next` must stay above `match`, and a late answer must never cause a resend. To that end,
// probes are small and repeat once per heartbeat round, and an attempt number identifies stale rejections.

/// Appends sent and not yet acknowledged, oldest first, bounded by messages and bytes.
package struct InflightWindow: Hashable, Sendable {
    package struct Sent: Hashable, Sendable {
        package var last: LogIndex
        fileprivate(set) var bytes: Int
    }
    package private(set) var sent: [Sent] = []
    private(set) var bytes = 0

    mutating func add(last: LogIndex, bytes count: Int) {
        sent.append(Sent(last: last, bytes: count))
        bytes += count
    }

    /// The size of the newest append if it ends at `last`; otherwise `Int.max`.
    func newestBytes(endingAt last: LogIndex) -> Int {
        guard let newest = sent.last, newest.last == last else { return Int.max }
        return newest.bytes
    }

    /// The newest append was not drained yet and grew.
    mutating func extendNewest(last: LogIndex, bytes more: Int) {
        sent[sent.count - 1].last = last
        sent[sent.count - 1].bytes += more
        bytes += more
    }

    /// Forgets everything up to `index`: acknowledgements are cumulative.
    mutating func free(through index: LogIndex) {
        var count = 0
        while count < sent.count && sent[count].last <= index {
            bytes -= sent[count].bytes
            count += 1
        }
        if count > 0 { sent.removeFirst(count) }
    }

    mutating func removeAll() {
        sent.removeAll(keepingCapacity: true)
        bytes = 0
    }

    func isFull(messagesMax: Int, bytesMax: Int) -> Bool {
        sent.count >= messagesMax || bytes >= bytesMax
    }
}

/// One member as the leader sees it; the entry for the leader itself has `match` = its durable index.
package struct Progress: Hashable, Sendable {
    package enum State: UInt8, Hashable, Sendable {
        case probe, replicate, snapshot
    }

    package let id: NodeID
    /// Whether the member votes, in either half of a joint configuration.
    var isVoter: Bool
    /// The last entry known to match and to be durable on the member.
    package var match: LogIndex = 0
    /// First entry to send next.
    package var next: LogIndex = 1
    package var state = State.probe
    /// Wait for an answer before sending more: a probe is out, or the window is full.
    var isWaiting = false
    /// Whether a heartbeat response may trigger a resend. Each heartbeat round and each state change allows one.
    var mayResend = true
    /// Rises when `next` is set back or a probe is lost, from 1 in each leadership; its lower bits travel in appends.
    private var attempt: UInt64 = 1
    /// The log reader is fetching the entries that this member needs, or the host holds them back.
    var awaitsEntries = false
    /// The host's bound on the bytes in flight; see `RaftCore.allow(_:toFollower:)`. Negative if none may be sent.
    var allowedBytes: Int = .max
    /// Whether the leader has had contact with the member since the last quorum check.
    package var recentActive = false
    /// The same for the period before that check. True in a leadership's first period.
    var wasActive: Bool = true
    /// Whether the member answers. Unlike `recentActive`, this stays true right after a quorum check.
    package var isLive: Bool { recentActive || wasActive }
    /// The commit index that the member will know once everything sent has arrived.
    var sentCommit: LogIndex = 0
    /// Newest read round that the member echoed in this term.
    var readAck: UInt64 = 0
    /// The member's answer to this node's current (pre-)candidacy.
    var answer = VoteAnswer.none
    package var window = InflightWindow()
    /// Number of the member's newest recovery (``Recovery/number``), 0 for none.
    private(set) var recovery: UInt64 = 0
    /// The leader's last index when it learned of the recovery; 0 once the member has recovered.
    var recoveryTarget: LogIndex = 0

    init(id: NodeID, isVoter: Bool) {
        self.id = id
        self.isVoter = isVoter
    }

    /// Whether the member lost entries. It may not vote or receive leadership.
    package var isRecovering: Bool { recoveryTarget != 0 }

    /// The recovery and attempt numbers, which an append carries and its response echoes.
    var context: UInt64 { recovery | attempt & ((1 << Recovery.numberShift) - 1) }

    /// Whether a response belongs to an earlier attempt. One to a snapshot has 0, which never counts as late.
    func isLate(_ context: UInt64) -> Bool { context != 0 && context != self.context }

    /// While probing: whether an acknowledgement answers the current probe. An earlier one advances `match`, but more
    /// entries may still be in transit and must not be resent.
    func isProbeAnswer(_ answer: Message) -> Bool {
        guard !isLate(answer.context) else { return false }
        // Late answers may have moved `match` past the entry that the probe named.
        return answer.index + 1 >= next || answer.context != 0 && match + 1 >= next
    }

    /// Start of a leadership: nothing is known about the member.
    mutating func reset(next: LogIndex) {
        match = 0
        self.next = next
        state = .probe
        isWaiting = false
        awaitsEntries = false
        (recentActive, wasActive) = (false, true)
        sentCommit = 0
        readAck = 0
        window.removeAll()
        mayResend = true
        attempt = 1
        recovery = 0
        recoveryTarget = 0
    }

    mutating func becomeProbe() {
        become(.probe, next: match + 1)
        attempt += 1
    }

    /// Ends the attempt, also that of a probe. A closed connection may still deliver the probe, and the answer comes on
    /// the member's own connection. So it does not show that entries would arrive.
    mutating func noteUnreachable() {
        switch state {
        case .replicate: becomeProbe()
        case .probe: attempt += 1
        case .snapshot: break
        }
    }

    mutating func becomeReplicate() {
        become(.replicate, next: match + 1)
    }

    mutating func becomeSnapshot() {
        become(.snapshot, next: next)
    }

    /// Discards the acknowledgements of a member that lost entries. `target` is the leader's last index.
    mutating func beginRecovery(number: UInt64, target: LogIndex, next: LogIndex) {
        recovery = number
        recoveryTarget = target
        match = 0
        attempt += 1
        sentCommit = 0
        if state != .snapshot { become(.probe, next: Swift.max(1, Swift.min(next, target + 1))) }
    }

    /// Prepares another append, because the member has not learned ``recoveryTarget``.
    /// - Parameter index: the probe names no earlier entry.
    mutating func askAgain(after index: LogIndex) {
        guard state != .snapshot else { return }
        become(.probe, next: Swift.max(match, index) + 1)
        attempt += 1
    }

    /// A snapshot up to `index` reached the member; wait for its acknowledgement or the next heartbeat answer.
    mutating func snapshotFinished(index: LogIndex) {
        become(.probe, next: Swift.max(match, index) + 1)
        isWaiting = true
    }

    private mutating func become(_ state: State, next: LogIndex) {
        self.state = state
        self.next = next
        isWaiting = false
        mayResend = true
        awaitsEntries = false
        window.removeAll()
        sentCommit = Swift.min(sentCommit, next - 1)
    }

    /// Notes an acknowledgement; false when it tells nothing new.
    mutating func update(match index: LogIndex, endsWait: Bool) -> Bool {
        if index <= match { return false }
        match = index
        next = Swift.max(next, index + 1)
        if endsWait || state == .replicate { isWaiting = false }
        return true
    }

    /// Records that `count` entries from `next` on were sent, which let the member commit up to `commit`.
    mutating func noteSent(count: Int, bytes: Int, commit: LogIndex, settings: RaftCore.Settings) {
        switch state {
        case .probe:
            isWaiting = true
        case .replicate:
            if count > 0 {
                next += UInt64(count)
                window.add(last: next - 1, bytes: bytes)
            }
            isWaiting = isWindowFull(settings)
        case .snapshot:
            preconditionFailure("nothing is appended to a member that waits for a snapshot")
        }
        sentCommit = Swift.max(sentCommit, commit)
    }

    /// Notes that the newest append grew up to `last`.
    mutating func noteExtended(last: LogIndex, bytes: Int, commit: LogIndex, settings: RaftCore.Settings) {
        next = last + 1
        window.extendNewest(last: last, bytes: bytes)
        isWaiting = isWindowFull(settings)
        sentCommit = Swift.max(sentCommit, commit)
    }

    func isWindowFull(_ settings: RaftCore.Settings) -> Bool {
        window.isFull(messagesMax: settings.inflightMessagesMax, bytesMax: settings.inflightBytesMax)
    }

    /// The bytes that the host still allows. The number is not positive while the host holds entries back.
    var openBytes: Int { allowedBytes - window.bytes }

    /// Whether an empty append would let the member commit more.
    func canBumpCommit(_ commit: LogIndex) -> Bool {
        Swift.min(commit, next - 1) > sentCommit
    }

    /// Handles a rejection of the append after `rejected`. `hint` is the last index where the logs may agree. If
    /// `isExact`, they do agree there, and later entries are sent without a probe. Returns false if the rejection is
    /// stale (etcd-io/raft `MaybeDecrTo`).
    mutating func decrease(rejected: LogIndex, hint: LogIndex, isExact: Bool = false) -> Bool {
        switch state {
        case .snapshot: return false
        case .replicate: if rejected <= match { return false }
        case .probe: if next != rejected + 1 { return false }
        }
        // A hint below `match` is stale. If the member really lost entries, it reports that after a heartbeat.
        if hint < match && !Mutant.isOn(.nextFallsToMatch) { return false }
        let lowest = Mutant.isOn(.nextFallsToMatch) ? 1 : match + 1
        become(isExact ? .replicate : .probe, next: Swift.max(Swift.min(rejected, hint + 1), lowest))
        attempt += 1
        return true
    }
}
