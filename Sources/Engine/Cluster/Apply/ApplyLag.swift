// How long a replica has known of a committed entry that it has not applied. The cause does not matter: a slow store, a
// disk that hangs, or entries that never arrive. A count of entries would not do, because an entry may cost
// microseconds or seconds.
import Raft

struct ApplyLag {
    /// From this lag on, in nanoseconds, other members are better leaders.
    static let noticeable: UInt64 = 200_000_000
    /// From this lag on, a leader hands over to a member that keeps up.
    static let unfitToLead: UInt64 = 1_000_000_000
    /// From this lag on, in nanoseconds, a follower of the keys fails `/health`, and a follower of a partition sends
    /// consumers to the leader. A log write that lasts this long fails `/health` too.
    static let unfitToServe: UInt64 = 3_000_000_000
    /// The most samples kept. With one sample for each heartbeat, they cover more than `unfitToServe`.
    private static let samplesMax: Int = 128

    /// The commit index in the leader's last message.
    private var leaderCommit: LogIndex = 0
    /// Commit indexes that are not applied yet, oldest first, each with the time at which it was known.
    private var samples: [(commit: LogIndex, time: UInt64)] = []
    /// The lag at the time of the last sample.
    private(set) var nanoseconds: UInt64 = 0

    var isEmpty: Bool { samples.isEmpty }

    mutating func note(leaderCommit: LogIndex) { self.leaderCommit = leaderCommit }

    mutating func sample(committed: LogIndex, applied: LogIndex, now: UInt64) {
        let known = max(committed, leaderCommit)
        guard known > applied || !samples.isEmpty else { return }
        samples.removeAll { $0.commit <= applied || $0.commit > known }
        if known > samples.last?.commit ?? applied {
            // When the samples are used up, the last one stands for all later commits.
            if samples.count < Self.samplesMax {
                samples.append((known, now))
            } else {
                samples[samples.count - 1].commit = known
            }
        }
        nanoseconds = samples.first.map { now - $0.time } ?? 0
    }
}
