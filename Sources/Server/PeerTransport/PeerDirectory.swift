// Who this node is to its peers, and whom it lets in: the forming cluster at first, then the formed one, whose members
// come and go and move. Shared by both sides of the handshake, on every transport. Must never name the members to a
// caller that has not shown that it is one, or that it forms a cluster with this node.
import Base
import Cluster
import Raft
import Synchronization

/// Why a peer and this node don't belong together.
struct PeerRefusalReason: Hashable, Sendable {
    /// For this node's own log.
    var why: String
    /// For the other side: without names and ids, unless it belonged here once.
    var told: String
}

/// How much a node says of itself in a handshake.
enum PeerDisclosure: Hashable, Sendable {
    case nothing
    /// Its own name, incarnation, cluster and address: what a member must show to be let in.
    case itself
    /// The members too.
    case everything
}

final class PeerDirectory: Sendable {
    private enum Phase {
        case forming(Formation)
        case formed(FormedCluster)
    }
    private struct State {
        var phase: Phase
        var waiting: [AsyncStream<FormedCluster>.Continuation] = []
        /// Told whenever the members have changed.
        var watching: [AsyncStream<Void>.Continuation] = []
        /// Nodes that asked to be added and when they did last, newest last.
        var applicants: [(member: Member, heard: UInt64)] = []
        /// Members that said in a handshake that they are reached elsewhere than the record has it, until it has.
        var moved: [NodeID: String] = [:]
        /// The members' newest starts.
        var runs: KnownRuns
        /// Since when a start was refused because another one of the same folder is heard, by its nonce.
        var doubles: [UInt64: UInt64] = [:]
    }

    /// A start that is refused for so long because another one is heard is a copy. A member that was started anew waits
    /// for its own last sign of life at most, see ``PeerArrivals/aliveNanoseconds``.
    private static let doubleNanoseconds: UInt64 = 2 * PeerArrivals.aliveNanoseconds

    /// More nodes than this don't wait to be added; the oldest is forgotten.
    static let applicantsMax = 64
    /// A node that waits asks several times a second. One that has not for so long has gone away.
    static let applicantNanoseconds: UInt64 = 5_000_000_000

    let member: Member
    let expected: Int
    /// This node waits to be added to a formed cluster.
    let isJoining: Bool
    /// This start of the data folder; nil when it is not counted.
    let run: NodeRun?
    /// Which all members share.
    let timing: PeerTiming
    /// What this node says that it can read; see ``FeatureLevel``.
    let featureLevel: UInt32
    /// What comes in from peers.
    let arrivals = PeerArrivals()
    /// The connections that the removal of a member ends.
    let connections = OpenPeerConnections()
    /// With these the node proves its name; nil without TLS.
    let certificates: NodeCertificates?
    private let state: Mutex<State>
    private let boundAddress = Mutex(ListenAddress(host: "", port: 0))

    init(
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
    var tcpAddress: ListenAddress {
        get { boundAddress.withLock { $0 } }
        set { boundAddress.withLock { $0 = newValue } }
    }

    /// What this node says of itself to whoever may hear that much; nil when that is nothing.
    func view(_ disclosure: PeerDisclosure) -> PeerView? {
        if disclosure == .nothing { return nil }
        var view = view
        if disclosure == .itself { (view.members, view.founders) = ([], []) }
        return view
    }

    /// What a caller may hear that was let in, or not: see ``hear(_:mayApply:)``.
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
    var addresses: [(name: String, address: String)] {
        state.withLock { state in
            guard case .formed(let cluster) = state.phase else { return [] }
            return cluster.members.filter { $0.name != member.name }.map {
                ($0.name, state.moved[$0.id] ?? $0.address)
            }
        }
    }

    /// The members' newest starts, for the data folder.
    var knownRuns: KnownRuns { state.withLock { $0.runs } }

    /// What this node says of itself.
    var view: PeerView {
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

    var cluster: FormedCluster? {
        state.withLock { state in
            if case .formed(let cluster) = state.phase { return cluster }
            return nil
        }
    }

    /// Takes newer members of the formed cluster; returns it when that changed something.
    func take(_ membership: ClusterMembership) -> FormedCluster? {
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

    /// Ticks now and whenever the members have changed.
    func changes() -> AsyncStream<Void> {
        let (stream, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        continuation.yield()
        state.withLock { $0.watching.append(continuation) }
        return stream
    }

    /// Nodes that wait to be added, by name.
    var applicants: [Member] {
        let now = MonotonicClock.now()
        return state.withLock { state in
            state.applicants.removeAll { now > $0.heard + Self.applicantNanoseconds }
            return state.applicants.map(\.member).sorted { $0.name < $1.name }
        }
    }

    /// Takes in what a peer says. Returns why the two don't belong together, nil when they do.
    /// - Parameter mayApply: a node that wants to be added is heard, though it is no member. For handshakes only.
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

    /// What a formed cluster makes of a peer's words: a refusal, an applicant, or a member that may have moved or
    /// started anew.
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
        let isUsable = (try? ListenAddress(parsing: view.member.address))?.isDialable == true
        state.moved[known.id] = isElsewhere && isUsable ? view.member.address : nil
        return (nil, isNewRun || state.moved[known.id] != before)
    }

    /// - Returns: whether the start is known to be a copy's from now on.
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
    func formed() async -> FormedCluster? {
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

    /// One sentence about a cluster that has not formed yet, for clients that ask too early.
    var formingSentence: String {
        if isJoining {
            return
                "\(member.name) waits to be added to the cluster; ask one of its members: "
                + "Server cluster add \(member.name)"
        }
        let known = view.members.map(\.name)
        return "the cluster is forming: \(known.count) of \(expected) nodes have been heard of "
            + "(\(known.joined(separator: ", ")))"
    }
}
