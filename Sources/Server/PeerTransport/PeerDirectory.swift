// Holds this node's identity and decides which peers it admits, while the cluster forms and as its members change. Both
// sides of the handshake use it, on every transport. It must reveal the members only to a member, or to a node that is
// forming a cluster with this one.
import Base
package import Cluster
package import FrontEndKit
import Raft
package import ServerConfig
package import StrataClient
import Synchronization
import UserInput

/// Why a peer and this node don't belong together.
struct PeerRefusalReason: Hashable, Sendable {
    /// For this node's own log.
    var why: String
    /// For the other side. It names no other member, and tells the cluster ID only to a removed member.
    var told: String
}

/// How much a node reveals in a handshake.
package enum PeerDisclosure: Hashable, Sendable {
    case nothing
    /// Its own name, incarnation, cluster and address, which a member needs to be admitted.
    case itself
    /// The members too.
    case everything
}

package final class PeerDirectory: Sendable {
    private enum Phase {
        case forming(Formation)
        case formed(FormedCluster)
    }
    private struct State {
        var phase: Phase
        var waiting: [AsyncStream<FormedCluster>.Continuation] = []
        /// The subscribers of `changes()`.
        var watching: [AsyncStream<Void>.Continuation] = []
        /// Nodes that asked to join, with the time of their last request, newest last.
        var applicants: [(member: Member, heard: UInt64)] = []
        /// New addresses that members announced. Each is kept until the membership has it or the member names another.
        var moved: [NodeID: String] = [:]
        /// The members' newest starts.
        var runs: KnownRuns
        /// By nonce: when a start was first refused because another start of the same folder was alive.
        var doubles: [UInt64: UInt64] = [:]
    }

    /// A start that conflicts with a live one for this long is a copy. A restarted member conflicts with its own
    /// previous start for at most `PeerArrivals.aliveNanoseconds`.
    private static let doubleNanoseconds: UInt64 = 2 * PeerArrivals.aliveNanoseconds

    /// The most nodes that can wait to join. Beyond it, the oldest is forgotten until it asks again.
    static let applicantsMax = 64
    /// A joining node asks several times a second. It is forgotten after this long without a request.
    static let applicantNanoseconds: UInt64 = 5_000_000_000

    package let member: Member
    package let expected: Int
    /// This node waits to be added to a formed cluster.
    package let isJoining: Bool
    /// This start of the data folder; nil when it is not counted.
    package let run: NodeRun?
    /// The timing, which must be the same on all members.
    package let timing: PeerTiming
    /// The highest feature level that this node advertises; see `FeatureLevel`.
    package let featureLevel: UInt32
    /// Tracks incoming connections and their last contact.
    package let arrivals = PeerArrivals()
    /// The connections to close when a member is removed.
    package let connections = OpenPeerConnections()
    /// The IP addresses of the peers' host names.
    package let names = HostNames.shared
    /// The certificates that prove this node's name; nil without TLS.
    let certificates: NodeCertificates?
    private let state: Mutex<State>
    private let boundAddress = Mutex(ListenAddress(host: "", port: 0))

    package init(
        member: Member, expected: Int, isJoining: Bool = false, timing: PeerTiming = PeerTiming(),
        featureLevel: UInt32 = FeatureLevel.supported, run: NodeRun? = nil, knownRuns: KnownRuns = KnownRuns(),
        formed: FormedCluster?, certificates: NodeCertificates? = nil
    ) {
        self.certificates = certificates
        self.featureLevel = featureLevel
        self.timing = timing
        self.run = run
        self.isJoining = isJoining
        self.member = member
        self.expected = expected
        let phase: Phase =
            formed.map { .formed($0) } ?? .forming(Formation(member: member, expected: expected, isJoining: isJoining))
        state = Mutex(State(phase: phase, runs: knownRuns))
    }

    /// Where peers reach the TCP transport's listener: port 0 until it is bound, and an empty host when it is the one
    /// of the gRPC address.
    package var tcpAddress: ListenAddress {
        get { boundAddress.withLock { $0 } }
        set { boundAddress.withLock { $0 = newValue } }
    }

    /// Returns this node's view, reduced to `disclosure`; nil for `.nothing`.
    package func view(_ disclosure: PeerDisclosure) -> PeerView? {
        if disclosure == .nothing { return nil }
        var view = view
        if disclosure == .itself { (view.members, view.founders) = ([], []) }
        return view
    }

    /// Decides how much to reveal to a caller, after `hear(_:mayApply:)` has admitted or refused it.
    func disclosure(to caller: PeerView, isRefused: Bool) -> PeerDisclosure {
        if isRefused { return .nothing }
        switch state.withLock({ $0.phase }) {
        case .formed(let cluster): return cluster.refusal(of: caller) == nil ? .everything : .nothing
        case .forming:
            // A member of the cluster that this node waits for must recognise it.
            if caller.clusterID != nil { return .itself }
            return isJoining || caller.isJoining ? .nothing : .everything
        }
    }

    /// Where the other members are reached.
    package var addresses: [(name: String, address: String)] {
        state.withLock { state in
            guard case .formed(let cluster) = state.phase else { return [] }
            return cluster.members.filter { $0.name != member.name }.map {
                ($0.name, state.moved[$0.id] ?? $0.address)
            }
        }
    }

    /// The members' newest starts, for the data folder.
    package var knownRuns: KnownRuns { state.withLock { $0.runs } }

    /// This node's full view, as sent in a handshake.
    package var view: PeerView {
        var view = viewOfPhase
        view.run = run
        return view
    }

    private var viewOfPhase: PeerView {
        state.withLock { state -> PeerView in
            switch state.phase {
            case .forming(let formation):
                var view = PeerView(member: member, clusterID: nil, members: formation.known, expected: expected)
                view.isJoining = isJoining
                return view
            case .formed(let cluster):
                return PeerView(
                    member: member, clusterID: cluster.id, members: cluster.members, expected: expected,
                    founders: cluster.founders)
            }
        }
    }

    package var cluster: FormedCluster? {
        state.withLock { state in
            if case .formed(let cluster) = state.phase { return cluster }
            return nil
        }
    }

    /// Adopts a newer membership. Returns the cluster if it changed.
    package func take(_ membership: ClusterMembership) -> FormedCluster? {
        let (cluster, watching) = state.withLock { state -> (FormedCluster?, [AsyncStream<Void>.Continuation]) in
            guard case .formed(var cluster) = state.phase, cluster.take(membership) else { return (nil, []) }
            state.phase = .formed(cluster)
            for member in cluster.members where state.moved[member.id] == member.address {
                state.moved[member.id] = nil
            }
            state.applicants.removeAll { applicant in cluster.members.contains { $0.id == applicant.member.id } }
            return (cluster, state.watching)
        }
        for continuation in watching { continuation.yield() }
        return cluster
    }

    /// Yields at once, and whenever the members, their addresses or their known starts change.
    package func changes() -> AsyncStream<Void> {
        let (stream, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        continuation.yield()
        state.withLock { $0.watching.append(continuation) }
        return stream
    }

    /// Nodes that wait to be added, by name.
    package var applicants: [Member] {
        let now = MonotonicClock.now()
        return state.withLock { state in
            state.applicants.removeAll { now > $0.heard + Self.applicantNanoseconds }
            return state.applicants.map(\.member).sorted { $0.name < $1.name }
        }
    }

    /// Processes a peer's view. Returns the reason to refuse the peer, or nil to admit it.
    ///
    /// With `mayApply`, a non-member that wants to join is recorded as an applicant. Set it for handshakes only.
    func hear(_ view: PeerView, mayApply: Bool = false) -> PeerRefusalReason? {
        let hasLivingDouble = arrivals.isHeard(view.member.id, otherThan: view.run)
        let (refusal, watching, formed, waiting) = state.withLock { state in
            switch state.phase {
            case .formed(let cluster):
                let (refusal, isNews) = Self.hear(
                    view, mayApply: mayApply, hasLivingDouble: hasLivingDouble, cluster, &state)
                return (refusal, isNews ? state.watching : [], FormedCluster?.none, Continuations())
            case .forming(var formation):
                let refusal = formation.hear(view).map {
                    PeerRefusalReason(why: $0, told: formation.told(view))
                }
                guard let cluster = formation.outcome else {
                    state.phase = .forming(formation)
                    return (refusal, [], nil, [])
                }
                state.phase = .formed(cluster)
                let waiting = state.waiting
                state.waiting = []
                return (refusal, state.watching, cluster, waiting)
            }
        }
        for continuation in watching { continuation.yield() }
        if let formed { for continuation in waiting { continuation.yield(formed) } }
        return refusal
    }

    private typealias Continuations = [AsyncStream<FormedCluster>.Continuation]

    /// Processes a peer's view in a formed cluster. The peer is refused, becomes an applicant, or is a member that may
    /// have moved or restarted.
    private static func hear(
        _ view: PeerView, mayApply: Bool, hasLivingDouble: Bool, _ cluster: FormedCluster, _ state: inout State
    ) -> (refusal: PeerRefusalReason?, isNews: Bool) {
        if mayApply, view.isJoining, cluster.membership.member(named: view.member.name) == nil,
            !cluster.hasRemoved(view.member)
        {
            state.applicants.removeAll { $0.member.name == view.member.name }
            state.applicants.append((view.member, MonotonicClock.now()))
            if state.applicants.count > applicantsMax { state.applicants.removeFirst() }
            return (nil, false)
        }
        if let why = cluster.refusal(of: view) {
            return (PeerRefusalReason(why: why, told: cluster.told(view) ?? why), false)
        }
        guard let known = cluster.membership.member(named: view.member.name)?.member else { return (nil, false) }
        var isNewRun = false
        if let run = view.run {
            if let why = state.runs.refusal(of: run, from: known) {
                return (PeerRefusalReason(why: why, told: why), false)
            }
            if hasLivingDouble {
                let why = KnownRuns.doubleSentence(of: known)
                return (PeerRefusalReason(why: why, told: why), noteDouble(run, &state))
            }
            isNewRun = state.runs.take(run, of: known.id)
        }
        let before = state.moved[known.id]
        let isElsewhere = view.member.address != known.address
        let isUsable = (try? ListenAddress(exactly: view.member.address))?.isDialable == true
        state.moved[known.id] = isElsewhere && isUsable ? view.member.address : nil
        return (nil, isNewRun || state.moved[known.id] != before)
    }

    /// Records a conflicting start. Returns true once the conflict has lasted long enough to prove a copy.
    private static func noteDouble(_ run: NodeRun, _ state: inout State) -> Bool {
        let now = MonotonicClock.now()
        guard let since = state.doubles[run.nonce] else {
            if state.doubles.count >= KnownRuns.copiesMax { state.doubles = [:] }
            state.doubles[run.nonce] = now
            return false
        }
        guard now - since >= doubleNanoseconds else { return false }
        state.runs.noteCopy(run)
        return true
    }

    /// The formed cluster, now or once it exists; nil when the task is cancelled before.
    package func formed() async -> FormedCluster? {
        let (stream, continuation) = AsyncStream.makeStream(of: FormedCluster.self)
        let cluster = state.withLock { state -> FormedCluster? in
            switch state.phase {
            case .formed(let cluster):
                return cluster
            case .forming(let formation):
                guard let cluster = formation.outcome else {
                    state.waiting.append(continuation)
                    return nil
                }
                state.phase = .formed(cluster)
                return cluster
            }
        }
        if let cluster { return cluster }
        for await cluster in stream { return cluster }
        return nil
    }

    /// The message about a cluster that has not formed yet, for clients that ask too early.
    package var formingMessage: String {
        if isJoining {
            return
                "\(member.name) waits to be added to the cluster; ask one of its members: "
                + "\(ProgramName.server) cluster add \(member.name)"
        }
        let known = view.members.map(\.name)
        return "the cluster is forming: \(known.count) of \(expected) nodes are known so far "
            + "(\(known.joined(separator: ", ")))"
    }
}
