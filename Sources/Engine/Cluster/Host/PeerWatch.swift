// Tracks which peers are alive. One heartbeat per pair of nodes replaces those of all sleeping groups (CockroachDB's
// store liveness, Redpanda's lightweight heartbeats). A peer that is silent for too long is lost for every group.
import Raft

struct PeerWatch {
    private struct Peer {
        var id: NodeID
        /// The time of the peer's last message, on the host's clock, plus this process's pauses since then.
        var lastContact: UInt64
        /// Whether the groups have been told that the peer is lost.
        var isLost = false
        /// Whether the partitions are still to be told.
        var isLossDeferred: Bool = false
        /// Until this time, messages between groups go to the peer by a third node.
        var passedOverUntil: UInt64 = 0
        var lacksController: Bool = false
        var lags: Bool = false
        /// When the peer was last known to lag.
        var lastLag: UInt64?
        var storesNoKeys: Bool = false
        var commitsNoKeys: Bool = false
        /// When the peer last answered an echo, which proves that this node's messages reach it. Before its first
        /// answer, this is the time of the first contact.
        var lastAnswer: UInt64
    }
    private var peers: [Peer] = []
    /// The peers whose last echo has reported a nearly full disk.
    private(set) var lowOnSpace: Set<NodeID> = []
    private var quorum = Quorum.awaited(checks: 0)
    /// The peers that have answered no echo since the last long pause of this process, and the time during which they
    /// are doubted.
    private var doubted: [NodeID] = []
    private var doubt: Range<UInt64> = 0..<0

    private enum Quorum {
        /// No majority was reachable in the `checks` checks since startup.
        case awaited(checks: Int)
        case heard, lost
    }

    /// Checks without a majority before a starting node reports it. Its peers may be starting too.
    static let awaitedChecksMax = 40

    /// Nanoseconds for which the messages of transactions go around a peer that has not answered. Then the direct link
    /// is tried again.
    static let passOverTime: UInt64 = 10_000_000_000

    mutating func passOver(_ id: NodeID, now: UInt64) {
        if let position = peers.firstIndex(where: { $0.id == id }) {
            peers[position].passedOverUntil = now + Self.passOverTime
        }
    }

    func isPassedOver(_ id: NodeID, now: UInt64) -> Bool { peers.contains { $0.id == id && now < $0.passedOverUntil } }

    mutating func note(_ echo: Echo, from id: NodeID, now: UInt64) {
        guard let position = peers.firstIndex(where: { $0.id == id }) else { return }
        if echo.lags || peers[position].lags { peers[position].lastLag = now }
        (peers[position].lacksController, peers[position].lags) = (echo.lacksController, echo.lags)
        (peers[position].storesNoKeys, peers[position].commitsNoKeys) = (echo.storesNoKeys, echo.commitsNoKeys)
        if echo.isAnswer { peers[position].lastAnswer = now }
    }

    func lags(_ id: NodeID) -> Bool { peers.contains { $0.id == id && $0.lags } }

    func lastLag(of id: NodeID) -> UInt64? { peers.first { $0.id == id }?.lastLag }

    /// Whether a peer is alive, and has not said that it can't store entries of the keys.
    func storesKeys(_ id: NodeID) -> Bool { peers.contains { $0.id == id && !$0.isLost && !$0.storesNoKeys } }

    func commitsNoKeys(_ id: NodeID) -> Bool { peers.contains { $0.id == id && $0.commitsNoKeys } }

    func lastAnswer(of id: NodeID) -> UInt64? { peers.first { $0.id == id }?.lastAnswer }

    func lacksController(_ id: NodeID) -> Bool { peers.contains { $0.id == id && $0.lacksController } }

    /// Anything from a peer shows that its node is alive. Returns whether it was lost by its silence.
    @discardableResult mutating func hear(_ id: NodeID, now: UInt64) -> Bool {
        guard let position = peers.firstIndex(where: { $0.id == id }) else {
            peers.append(Peer(id: id, lastContact: now, lastAnswer: now))
            return false
        }
        if peers[position].isLost { peers[position].lastAnswer = now }
        (peers[position].lastContact, peers[position].isLossDeferred) = (now, false)
        return exchange(&peers[position].isLost, with: false)
    }

    /// Forgets a peer whose connection has ended, so that its silence is not reported as a second loss.
    mutating func forget(_ id: NodeID) {
        peers.removeAll { $0.id == id }
        lowOnSpace.remove(id)
    }

    mutating func note(isDiskLow: Bool, _ id: NodeID) {
        if isDiskLow { lowOnSpace.insert(id) } else if !lowOnSpace.isEmpty { lowOnSpace.remove(id) }
    }

    /// Takes a pause of this process, during which peers only seemed silent, out of their silence. The silence before
    /// the pause still counts.
    mutating func excuseAll(for nanoseconds: UInt64, now: UInt64) {
        for position in peers.indices {
            peers[position].lastContact = min(peers[position].lastContact + nanoseconds, now)
            peers[position].lastAnswer = min(peers[position].lastAnswer + nanoseconds, now)
        }
    }

    /// Doubts that the peers still run, until each answers an echo or `duration` nanoseconds have passed.
    mutating func doubtAll(now: UInt64, for duration: UInt64) { (doubted, doubt) = (known, now..<now + duration) }

    /// Notes the answer to an echo. Returns whether it ends a doubt.
    mutating func endDoubt(of id: NodeID, askedAt time: UInt64) -> Bool {
        guard time >= doubt.lowerBound, let position = doubted.firstIndex(of: id) else { return false }
        doubted.remove(at: position)
        return true
    }

    func isInDoubt(_ id: NodeID, now: UInt64) -> Bool { now < doubt.upperBound && doubted.contains(id) }

    var known: [NodeID] { peers.map(\.id) }
    var alive: [NodeID] { peers.filter { !$0.isLost }.map(\.id) }

    /// The last contact with a peer; nil if it is lost or unknown.
    func lastContact(of id: NodeID?) -> UInt64? { peers.first { $0.id == id && !$0.isLost }?.lastContact }

    /// Returns the peers that have been silent for more than `limit` nanoseconds, once per loss.
    mutating func drainSilent(now: UInt64, limit: UInt64) -> [NodeID] {
        var silent: [NodeID] = []
        for position in peers.indices where !peers[position].isLost {
            let last = peers[position].lastContact
            guard now > last, now - last > limit else { continue }
            peers[position].isLost = true
            silent.append(peers[position].id)
        }
        return silent
    }

    /// Makes ``drainDeferred(now:limit:)`` return a lost peer, unless it is heard before.
    mutating func deferLoss(of id: NodeID) {
        if let position = peers.firstIndex(where: { $0.id == id }) { peers[position].isLossDeferred = true }
    }

    /// Returns the peers with a deferred loss that have been silent for more than `limit` nanoseconds, once each.
    mutating func drainDeferred(now: UInt64, limit: UInt64) -> [NodeID] {
        var due: [NodeID] = []
        for position in peers.indices where peers[position].isLossDeferred {
            guard now > peers[position].lastContact + limit else { continue }
            peers[position].isLossDeferred = false
            due.append(peers[position].id)
        }
        return due
    }

    /// Whether a majority of the voters is alive, when that has changed since the last check; nil when it has not, and
    /// for a majority that is found in time after startup.
    mutating func quorumChange(voters: [NodeID], own: NodeID) -> Bool? {
        let hasQuorum = voters.count { $0 == own || lastContact(of: $0) != nil } > voters.count / 2
        switch (quorum, hasQuorum) {
        case (.heard, true), (.lost, false): return nil
        case (.awaited(let checks), false) where checks < Self.awaitedChecksMax:
            quorum = .awaited(checks: checks + 1)
            return nil
        case (.awaited, true):
            quorum = .heard
            return nil
        case (_, let hasQuorum):
            quorum = hasQuorum ? .heard : .lost
            return hasQuorum
        }
    }
}
