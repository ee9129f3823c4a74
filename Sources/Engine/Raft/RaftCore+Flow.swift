// Lets a host bound what many groups together have in flight to one node. The bound only delays entries: it never holds
// back a probe, a heartbeat or the empty append that reveals a loss.

extension RaftCore {
    /// A leader's entries on their way to one follower.
    package struct Flow {
        package let member: NodeID
        package let match: LogIndex
        package let next: LogIndex
        /// Sent and not acknowledged.
        package let bytes: Int
        /// Whether entries from `next` on wait for ``Input/entriesAvailable``.
        package let awaitsEntries: Bool
        package let isVoter: Bool
    }

    /// This many bytes may always be in flight to a member, so that small writes never wait for those of other groups.
    static let unheldBytesMax: Int = 16 * 1024

    /// The number of members that this one sends entries to. They are numbered from 0, ascending by id.
    package var followerCount: Int { role == .leader ? progress.count - (slot(of: id) == nil ? 0 : 1) : 0 }

    package func flow(toFollower number: Int) -> Flow {
        let slot = slot(ofFollower: number)
        return Flow(
            member: progress[slot].id, match: progress[slot].match, next: progress[slot].next,
            bytes: progress[slot].window.bytes, awaitsEntries: progress[slot].awaitsEntries,
            isVoter: progress[slot].isVoter)
    }

    /// Allows `bytes` more in flight than now, and one entry beyond that. Without any, entries wait as if they were on
    /// disk. There is no such bound before the first call.
    package mutating func allow(_ bytes: Int, toFollower number: Int) {
        let slot = slot(ofFollower: number)
        progress[slot].allowedBytes = bytes > 0 ? progress[slot].window.bytes + bytes : 0
    }

    /// Allows no more entries, not even the few bytes that ``allow(_:toFollower:)`` always lets pass.
    package mutating func hold(follower number: Int) { progress[slot(ofFollower: number)].allowedBytes = -1 }

    private func slot(ofFollower number: Int) -> Int { slot(of: id) ?? .max <= number ? number + 1 : number }
}
