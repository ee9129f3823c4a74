// Tells a member from a copy of its data folder. A folder counts its starts, and each start draws a nonce. Peers
// remember each member's newest start, and a member presents the nonces of its last 64 starts. A copy is detected if
// that history lacks the start that a peer remembers; an older start can't be checked. The check must never refuse the
// original folder, however often that was started or killed.
package import Raft

/// One start of a data folder.
package struct NodeRun: Hashable, Sendable {
    /// How often the folder was started, this time included; from 1.
    package var number: UInt64
    /// A random number that distinguishes two copies of a folder with the same start count.
    package var nonce: UInt64
    /// The nonces of the starts before this one, newest first, as far as they are remembered.
    package var earlier: [UInt64]

    /// The largest start number that peers accept. A handshake with a larger one is refused.
    package static let numberMax: UInt64 = 1 << 48
    /// The number of earlier starts that a folder remembers. A handshake that names more is refused.
    package static let earlierMax = 64

    /// Creates the record of one start.
    package init(number: UInt64, nonce: UInt64, earlier: [UInt64] = []) {
        self.number = number
        self.nonce = nonce
        self.earlier = earlier
    }

    /// This start without the earlier nonces.
    fileprivate var alone: NodeRun { NodeRun(number: number, nonce: nonce) }

    /// Returns whether `other` is this start or an earlier start of the same folder; nil if it is too old to tell.
    package func follows(_ other: NodeRun) -> Bool? {
        if number <= other.number { return number == other.number && nonce == other.nonce }
        let place = number - other.number - 1
        return place < UInt64(earlier.count) ? earlier[Int(place)] == other.nonce : nil
    }
}

/// A node's record of the other members' starts.
package struct KnownRuns: Hashable, Sendable {
    /// The newest admitted start of each member, without earlier nonces.
    package private(set) var newest: [NodeID: NodeRun]
    /// The nonces of known copies, newest last. A start that remembers one as an earlier start is a copy too.
    package private(set) var copies: [UInt64]
    /// The number of copies that a node remembers.
    package static let copiesMax = 64

    /// Creates a record from known starts and copies.
    package init(_ newest: [NodeID: NodeRun] = [:], copies: [UInt64] = []) {
        self.newest = newest.mapValues(\.alone)
        self.copies = copies
    }

    /// Returns a refusal, for the log and the caller, if `run` comes from a copy of the member's folder; otherwise nil.
    package func refusal(of run: NodeRun, from member: Member) -> String? {
        let isCopy = copies.contains { $0 == run.nonce || run.earlier.contains($0) }
        guard isCopy || newest[member.id].flatMap(run.follows) == false else { return nil }
        return
            "\(member.name) runs with a copy of its data folder: the original was started after the copy was made, or "
            + "is still running. A copy lacks votes and records that other members rely on; start \(member.name) from "
            + "the original folder, or remove it and add it again with an empty one"
    }

    /// Returns the refusal for a new start of a member whose previous start is still connected.
    package static func doubleSentence(of member: Member) -> String {
        "another process is connected as \(member.name): two nodes run with copies of one data folder; stop the copy"
    }

    /// Records a start that was admitted. Returns false if the start was already known.
    package mutating func take(_ run: NodeRun, of id: NodeID) -> Bool {
        newest.updateValue(run.alone, forKey: id) != run.alone
    }

    /// Records a start as a copy, because it ran alongside the member for too long to be a restart.
    package mutating func noteCopy(_ run: NodeRun) {
        guard !copies.contains(run.nonce) else { return }
        copies.append(run.nonce)
        if copies.count > Self.copiesMax { copies.removeFirst() }
    }
}
