// The progress of one replica's repair: what it has asked its peers for, what they have answered, and when the operator
// is due. It only keeps times and answers; `Repairs` acts on them.
package import Raft

/// A replica that can't be opened, and whose files stay in place until a peer grants its rebuild.
package struct ClosedReplica: Sendable {
    let term: Term
    /// The last entry that it has had; nil if that is unknown.
    let logEnd: SnapshotPoint?
    /// The other nodes with a replica; nil if all members have one.
    let peers: [NodeID]?
    /// What helps if none of them is intact.
    let lastResort: Remedy
    /// Opens the replica empty. It is called on the host's thread, in place of a retry.
    let rebuild: @Sendable () -> Void

    package init(
        term: Term, logEnd: SnapshotPoint?, peers: [NodeID]?, lastResort: Remedy,
        rebuild: @escaping @Sendable () -> Void
    ) {
        (self.term, self.logEnd, self.peers, self.lastResort, self.rebuild) = (term, logEnd, peers, lastResort, rebuild)
    }
}

struct RepairCase {
    /// Nanoseconds for which a replica waits for its peers before it calls the operator. It calls again at the same
    /// interval.
    static let operatorDelay: UInt64 = 10_000_000_000
    /// A leader that could not hand over tries again after so many nanoseconds, which double up to the maximum.
    private static let resignPauses: ClosedRange<UInt64> = 1_000_000_000...60_000_000_000
    /// Nanoseconds for which a lack of space or an unserved follower counts. Both are reported again while they last.
    private static let noticeLifetime: UInt64 = 15_000_000_000

    /// Why a replica asks for permission.
    enum Need { case closed, damage, space }

    private(set) var lastTrouble: UInt64
    private(set) var closings: Int = 0
    /// Whether the replica's own files take the space that the disk lacked last.
    private(set) var ownFilesSuffice: Bool = false
    /// What the replica asks for, and since when.
    private var asking: (need: Need, since: UInt64)?
    private var answers: [NodeID: (verdict: RebuildAnswer.Verdict, time: UInt64)] = [:]
    /// When a peer last said that it works on the request, or else when the requests began.
    private var lastHelp: UInt64 = 0
    /// When a peer was last silent or came back. Until then an intact replica may have been away.
    private var lastAbsence: UInt64 = 0
    private var nextAdvice: UInt64 = 0
    private(set) var hasReplayed: Bool = false
    private var lastLack: UInt64?
    private var nextRemoval: UInt64 = 0
    private var lastUnserved: UInt64?
    private var refusedSnapshots: Int = 0
    private var nextCheck: UInt64 = 0
    private var resignations: Int = 0
    private var nextResignation: UInt64 = 0

    init(now: UInt64) { lastTrouble = now }

    mutating func noteTrouble(now: UInt64) { lastTrouble = now }

    mutating func noteClosed(now: UInt64) { (closings, lastTrouble) = (closings + 1, now) }

    // MARK: requests and answers

    /// The ticket of a request that is sent now.
    mutating func ticket(for need: Need, now: UInt64) -> UInt64 {
        lastTrouble = now
        if let asking, asking.need == need { return asking.since }
        (asking, answers, lastHelp, lastAbsence) = ((need, now), [:], now, now)
        return now
    }

    /// Ends the requests of a replica that runs. Those of one that closes again and again go on.
    mutating func endNeed(isTroubled: Bool, now: UInt64) {
        if isTroubled { lastTrouble = now }
        if asking?.need != .closed { asking = nil }
    }

    /// Records an answer, and returns the need that it grants.
    mutating func note(_ answer: RebuildAnswer, from peer: NodeID, now: UInt64) -> Need? {
        guard let asking, answer.time >= asking.since else { return nil }
        // The peer that has come back may be the intact one.
        if verdict(of: peer, now: now) == nil, now > asking.since + ReplicaEvidence.requestLifetime {
            resetResignations()
        }
        answers[peer] = (answer.verdict, now)
        if answer.verdict == .wait || answer.verdict == .granted { lastHelp = now }
        return answer.verdict == .granted ? asking.need : nil
    }

    /// A peer's recent answer; nil if it is silent.
    func verdict(of peer: NodeID, now: UInt64) -> RebuildAnswer.Verdict? {
        answers[peer].flatMap { now <= $0.time + ReplicaEvidence.requestLifetime ? $0.verdict : nil }
    }

    /// Whether to try a replay now. It is tried once, after no peer has helped for `delay`.
    mutating func beginsReplay(after delay: UInt64, now: UInt64) -> Bool {
        // A replay takes the replica away for a moment, so it waits while commits need it.
        let isNeeded = answers.keys.contains { verdict(of: $0, now: now) == .needed }
        guard !hasReplayed, !isNeeded, now >= lastHelp + delay else { return false }
        hasReplayed = true
        return true
    }

    /// Allows another replay, because the last one has left whole files.
    mutating func endReplay() { hasReplayed = false }

    // MARK: the operator

    /// What to ask of the operator now, judging by the peers' answers; nil while they may still help.
    /// - Parameter lastResort: what helps if no replica is intact.
    mutating func dueRemedy(peers: [NodeID], lastResort: Remedy, now: UInt64) -> Remedy? {
        let verdicts = peers.map { verdict(of: $0, now: now) }
        if verdicts.contains(nil) { lastAbsence = now }
        guard isOverdue(now: now) else { return nil }
        if verdicts.contains(nil) { return dueRemedy(.startNodes, now: now) }
        guard now >= lastAbsence + Self.operatorDelay else { return nil }
        guard verdicts.contains(.follows) || verdicts.contains(.needed) else {
            if verdicts.contains(.older) { return dueRemedy(.rebuild, now: now) }
            let isOnlyCopy = verdicts.allSatisfy { $0 == .incomplete }
            return dueRemedy(lastResort == .reassign && !isOnlyCopy ? .recover : lastResort, now: now)
        }
        // An intact follower would have taken over by now, if it did not need this leader's damaged files first.
        return Self.isRecent(lastUnserved, now: now) ? dueRemedy(.rebuild, now: now) : nil
    }

    /// Whether nobody has helped for so long that the operator is due.
    func isOverdue(now: UInt64) -> Bool { now >= lastHelp + Self.operatorDelay }

    /// Whether a failure is recent, and came when the operator was due already.
    func isDue(afterFailureAt time: UInt64, now: UInt64) -> Bool {
        isOverdue(now: time) && now < time + Self.operatorDelay
    }

    /// Returns the remedy, unless the operator was called a moment ago.
    mutating func dueRemedy(_ remedy: Remedy, now: UInt64) -> Remedy? {
        guard now >= nextAdvice else { return nil }
        nextAdvice = now + Self.operatorDelay
        return remedy
    }

    private static func isRecent(_ time: UInt64?, now: UInt64) -> Bool {
        time.map { now < $0 + noticeLifetime } ?? false
    }

    // MARK: snapshots and space

    mutating func noteUnservedFollower(now: UInt64) { (lastUnserved, lastTrouble) = (now, now) }

    mutating func countRefusedSnapshot() -> Int {
        refusedSnapshots += 1
        return refusedSnapshots
    }

    /// Whether a pass over the files may begin now.
    mutating func beginsCheck(every pause: UInt64, now: UInt64) -> Bool {
        guard now >= nextCheck else { return false }
        nextCheck = now + pause
        return true
    }

    mutating func noteLack(ownFilesSuffice: Bool, now: UInt64) {
        // The last removal may have found nothing to delete, but now there is something.
        if ownFilesSuffice, !self.ownFilesSuffice { nextRemoval = now }
        (self.ownFilesSuffice, lastLack, lastTrouble) = (ownFilesSuffice, now, now)
    }

    func lacksSpace(now: UInt64) -> Bool {
        now >= nextRemoval && lastLack.map { now < $0 + ReplicaEvidence.requestLifetime } == true
    }

    /// Uses up the permission. A further removal needs a new lack of space and new evidence.
    mutating func pauseRemovals(until time: UInt64) { (asking, lastLack, nextRemoval) = (nil, nil, time) }

    // MARK: handing over

    /// The number of earlier attempts to hand over; nil until the next one is due.
    func dueResignation(now: UInt64) -> Int? { now >= nextResignation ? resignations : nil }

    mutating func noteResignation(now: UInt64) {
        nextResignation = now + min(Self.resignPauses.lowerBound << min(resignations, 16), Self.resignPauses.upperBound)
        resignations += 1
    }

    mutating func resetResignations() { (resignations, nextResignation) = (0, 0) }
}
