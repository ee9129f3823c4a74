// Replication with nearly full disks. A follower with a full disk drops entries that grow its state, as if the network
// had lost them. It still votes and serves its data, and the leader continues with the other members. Nodes warn each
// other before their disks are full. If every majority needs such a node, the leader refuses commands that store data,
// and the node accepts the earlier entries from its reserve. Deletions can thus still reach every member.
import Raft
import SegmentedLog
import Synchronization

final class DiskPressure: HostPart {
    /// Entries that were dropped because the disk lacks free space for them.
    private struct RefusedAppend {
        var term: Term
        /// The disk space that the entries need.
        var byteCount: UInt64
        /// The size of the first entry, if that entry alone may be too large.
        var entryBytes: Int
    }

    let context: HostContext
    private let liveness: Liveness
    /// The last dropped append of each group whose entries this node is dropping.
    private var refusedAppends: [GroupID: RefusedAppend] = [:]

    init(context: HostContext, liveness: Liveness) {
        (self.context, self.liveness) = (context, liveness)
    }

    /// Members whose disks are nearly full, as far as this node knows.
    var membersLackingRoom: Set<NodeID> {
        context.isDiskLow ? liveness.peers.lowOnSpace.union([member.id]) : liveness.peers.lowOnSpace
    }

    /// Returns whether the live members with nearly full disks have changed. Peers learn at once of a change here.
    func watchDisks() -> Bool {
        guard context.isDiskLow || context.diskBudget.isAnyMemberLow || !liveness.peers.lowOnSpace.isEmpty else {
            return false
        }
        let low = membersLackingRoom.filter(liveness.isAlive)
        guard low != context.lowMembers else { return false }
        if low.contains(member.id) != context.lowMembers.contains(member.id) {
            for peer in liveness.peers.alive { liveness.sendEcho(to: peer) }
        }
        context.note(lowMembers: low)
        return true
    }

    // MARK: as a follower

    /// Whether to drop an append because the disk is full. Later appends are dropped too, because each answer would
    /// make the leader resend a whole window. Without answers it sends one small append per heartbeat.
    func lacksSpace(for append: Message, _ frames: FrameBatch?, of group: Group) -> Bool {
        let isLarge = frames?.byteCount ?? 0 > context.diskBudget.commandBytesMax
        let entryBytes = isLarge ? frames?.payload(0).count ?? 0 : 0
        guard isFull(for: group) || entryBytes > context.diskBudget.commandBytesMax else {
            if !refusedAppends.isEmpty { refusedAppends[group.id] = nil }
            return group.grantedBytes <= 0
        }
        guard let frames, append.index <= group.core.lastIndex else {
            guard let refused = refusedAppends[group.id], refused.term == append.term else { return false }
            // If the reserve allows it, answer: the leader then resends the dropped entries.
            return !mayTakeFromReserve(refused.byteCount, for: group)
        }
        let grows = (0..<frames.count).contains { position in
            // Entries already in the log need no space; they were resent because an answer was lost.
            frames.header(position).index > group.core.lastIndex
                && frames.header(position).kind == group.machine.frameKind
                && group.machine.grows(by: Array(frames.payload(position)))
        }
        guard grows else { return group.grantedBytes <= 0 }
        // A group with a store keeps the data twice: in the log and in the store's files.
        let byteCount = 2 * UInt64(frames.byteCount)
        if mayTakeFromReserve(byteCount, for: group) {
            spendReserve(byteCount)
            refusedAppends[group.id] = nil
            return false
        }
        refusedAppends[group.id] = RefusedAppend(term: append.term, byteCount: byteCount, entryBytes: entryBytes)
        group.reads.noteRefusedEntries()
        if group.core.isRecovering { context.request(.freeSpace(bytes: nil), for: group.id) }
        return true
    }

    private func isFull(for group: Group) -> Bool {
        if inbox.followerRoom.load(ordering: .relaxed) == 0 { return true }
        return !refusedAppends.isEmpty && refusedAppends[group.id]?.entryBytes ?? 0 > context.diskBudget.commandBytesMax
    }

    /// Receives the entries that the disk's grant allows, but at least one new one. The leader sends the others again.
    func receiveGrantedPart(of append: Message, _ frames: FrameBatch, in group: Group) {
        guard append.index <= group.core.lastIndex else { return group.step(.receive(append), frames: frames) }
        var (append, frames, granted) = (append, frames, group.grantedBytes)
        // A node with a full disk has already checked the whole append against its reserve.
        if !isFull(for: group) {
            append.entries = Array(
                append.entries.prefix { entry in
                    granted -= Int(entry.byteCount)
                    return granted >= 0 || entry.index <= group.core.lastIndex + 1
                })
            frames = frames.slice(from: frames.firstIndex, through: append.index + UInt64(append.entries.count))
        }
        context.diskBudget.spend(frames.byteCount)
        group.step(.receive(append), frames: frames)
    }

    /// Whether the group may use the disk reserve. It may if it has no majority without this node, because deletions
    /// and reads would stall too.
    private func mayTakeFromReserve(_ byteCount: UInt64, for group: Group) -> Bool {
        guard byteCount < inbox.followerReserve.load(ordering: .relaxed) else { return false }
        let configuration = group.core.configuration
        return [configuration.voters, configuration.outgoing].contains { voters in
            let others = voters.count {
                $0 != member.id && liveness.peers.lastContact(of: $0) != nil && !liveness.peers.lowOnSpace.contains($0)
            }
            return voters.contains(member.id) && others <= voters.count / 2
        }
    }

    /// Counts the reserve down, to 0 at most. A disk check on another thread may lower it at any moment.
    private func spendReserve(_ byteCount: UInt64) {
        var (isSpent, reserve) = (false, inbox.followerReserve.load(ordering: .relaxed))
        while !isSpent {
            (isSpent, reserve) = inbox.followerReserve.compareExchange(
                expected: reserve, desired: reserve - min(reserve, byteCount), ordering: .relaxed)
        }
    }

    /// Discards the records that the leader's heartbeat reports as removed. The entry that removes them comes after
    /// entries that this node drops, so it would never arrive to free space.
    func discardRemoved(by heartbeat: Message, in group: Group) {
        guard heartbeat.rejectHint > 0, refusedAppends[group.id] != nil else { return }
        group.machine.discard(before: heartbeat.rejectHint)
    }

    /// Whether this follower is dropping entries, so that a linearizable read would wait in vain.
    func lacksEntries(_ group: Group) -> Bool {
        group.core.role != .leader && refusedAppends[group.id] != nil && isFull(for: group)
    }

    // MARK: as a leader

    /// Refuses queued commands that store data if no majority of live voters is left without the peers whose disks are
    /// nearly full. Called right before proposing, when the leader is certain.
    func refuseForPeers(in group: Group) {
        guard !liveness.peers.lowOnSpace.isEmpty, group.core.role == .leader, !group.proposer.queue.isEmpty else {
            return
        }
        let full = [group.core.configuration.voters, group.core.configuration.outgoing].lazy.compactMap {
            self.neededWithoutSpace(of: $0)
        }.first
        guard let full else { return }
        let names = full.map { context.member($0)?.name ?? "\($0)" }.joined(separator: ", ")
        group.proposer.refuseGrowing(
            .unavailable(
                "the write needs the nearly full disk of \(names) to reach a majority; reads and deletions go on, "
                    + "and writes resume once there is room"))
    }

    /// Returns the voters with a nearly full disk, or nil if the other live voters are a majority.
    private func neededWithoutSpace(of voters: [NodeID]) -> [NodeID]? {
        let full = voters.filter(liveness.peers.lowOnSpace.contains)
        guard !full.isEmpty else { return nil }
        let able = voters.count { voter in
            voter == member.id || liveness.peers.lastContact(of: voter) != nil && !full.contains(voter)
        }
        return able > voters.count / 2 ? nil : full
    }
}
