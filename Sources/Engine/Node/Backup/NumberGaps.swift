// The numbers that a restored or recovered cluster leaves out. The old cluster went on after its state was copied: it
// gave out more numbers, and logs and running clients still hold them. The new cluster must never give them out again.
import Base
import Cluster

/// How far each counter jumps.
///
/// Each gap has a minimum that is far above what a cluster uses between two backups. The rest depends on the new
/// cluster's id, so that two clusters from one backup don't share numbers either.
struct NumberGaps {
    let producers: UInt64
    /// Numbers of Raft groups, by which readers notice that a topic was created anew.
    let groups: UInt64
    /// Entries of the controller's log. Their indexes are the ids of topics and users, and the versions of placements.
    let controllerEntries: UInt64
    /// Revisions of the keys, and the store's sequences, from which sessions take their numbers. A number has 37 bits
    /// for them.
    let revisions: UInt32

    init(clusterID: String) {
        var random = SeededRandom(seed: fnv1a(Array(clusterID.utf8)))
        producers = .random(in: 1 << 32..<1 << 44, using: &random)
        groups = .random(in: 1 << 20..<1 << 24, using: &random)
        controllerEntries = .random(in: 1 << 20..<1 << 24, using: &random)
        revisions = .random(in: 1 << 31 ... .max, using: &random)
    }
}
