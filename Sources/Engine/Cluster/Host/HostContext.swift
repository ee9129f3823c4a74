// The state that all parts and groups of a host share: the time of the turn, the members, the inbox and the outbox.
import Raft
import Synchronization

final class HostContext {
    let member: Member
    let members: MembershipTable
    let desired: DesiredMembership
    let callbacks: HostCallbacks = HostCallbacks()
    let inbox: HostInbox
    let settings: ClusterHost.Settings
    let environment: any HostEnvironment
    let outbox: Outbox
    let windows: SendWindows
    let copyPace: CopyPace = CopyPace()
    let logMemory: LogMemory
    let replayReads: ReplayReads
    let schedule = GroupSchedule()
    let counters: HostCounters
    let snapshotCounters = SnapshotCounters()
    let diagnostics: Diagnostics
    let diskBudget: DiskBudget
    let timer: (any WriteTimer)?
    /// The members whose disks were nearly full at the last tick.
    private(set) var lowMembers: Set<NodeID> = []
    /// The ids of the cluster's other members and of its voters. Heartbeats read them without the lock of `members`.
    private(set) var otherMembers: [NodeID] = []
    private(set) var voters: [NodeID] = []
    /// The time of the current turn on the host's clock, in nanoseconds.
    private(set) var now: UInt64 = 0
    /// Gets each applied entry of the keys while forwarded writes are open; see ``ForwardSession``.
    private(set) var keysObserver: ((AppliedEntry) -> Void)?
    private var delayed: [(due: UInt64, body: () -> Void)] = []
    private var repairRequests: [(group: GroupID, request: RepairRequest)] = []

    init(
        member: Member, members: MembershipTable, founders: [Member], settings: ClusterHost.Settings,
        environment: any HostEnvironment, inbox: HostInbox
    ) {
        (self.member, self.members, desired) = (member, members, DesiredMembership(founders: founders))
        self.settings = settings
        self.environment = environment
        outbox = Outbox(environment: environment, memory: inbox.memory)
        windows = SendWindows(outbox: outbox, memory: inbox.memory, peerCount: members.current.members.count - 1)
        logMemory = LogMemory(inbox.memory)
        replayReads = ReplayReads(environment: environment, memory: inbox.memory)
        self.inbox = inbox
        counters = inbox.counters
        diagnostics = inbox.diagnostics
        diskBudget = inbox.diskBudget
        timer = inbox.timer
        copyMembers()
    }

    /// See ``MembershipTable/take(_:)``.
    func adopt(_ membership: ClusterMembership) {
        members.take(membership)
        copyMembers()
    }

    private func copyMembers() {
        let current = members.current
        (otherMembers, voters) = (current.members.map(\.member.id).filter { $0 != member.id }, current.voters)
    }

    func wasRemoved(_ id: NodeID) -> Bool { members.current.removed.contains { $0.id == id } }

    func member(_ id: NodeID?) -> Member? { id.flatMap { members.current.member($0)?.member } }

    /// See ``HostInbox/isDiskLow``.
    var isDiskLow: Bool { inbox.isDiskLow.load(ordering: .relaxed) }

    /// See ``HostInbox/shortOfProcessorsUntil``.
    var isShortOfProcessors: Bool { now < inbox.shortOfProcessorsUntil.load(ordering: .relaxed) }

    /// The most bytes of a received snapshot. It may use the reserve, because it replaces the state and the log.
    var snapshotBytesMax: UInt64 {
        max(inbox.followerRoom.load(ordering: .relaxed), inbox.followerReserve.load(ordering: .relaxed))
    }

    func note(lowMembers: Set<NodeID>) {
        self.lowMembers = lowMembers
        diskBudget.note(isAnyMemberLow: !lowMembers.isEmpty)
    }

    /// See ``HostInbox/holdsKeysAlone``.
    func setHoldsKeysAlone(_ isAlone: Bool) { inbox.holdsKeysAlone.store(isAlone, ordering: .sequentiallyConsistent) }

    /// See ``HostInbox/lagsAnswers``.
    func setLagsAnswers(_ lags: Bool) { inbox.lagsAnswers.store(lags, ordering: .sequentiallyConsistent) }

    func observeKeys(with observer: ((AppliedEntry) -> Void)?) { keysObserver = observer }

    func beginTurn(at time: UInt64) { now = time }

    /// Leaves a request for the next tick, unless the same one waits.
    func request(_ request: RepairRequest, for group: GroupID) {
        if !repairRequests.contains(where: { $0 == (group, request) }) { repairRequests.append((group, request)) }
    }

    func drainRepairRequests() -> [(group: GroupID, request: RepairRequest)] { exchange(&repairRequests, with: []) }

    var hasDelayedCalls: Bool { !delayed.isEmpty }

    /// Calls `body` with the first tick after a delay.
    func after(_ nanoseconds: UInt64, _ body: @escaping () -> Void) { delayed.append((now + nanoseconds, body)) }

    /// Makes the delayed calls whose time has come, in the order in which they were added.
    func runDelayedCalls() {
        guard delayed.contains(where: { $0.due <= now }) else { return }
        let due = delayed.filter { $0.due <= now }
        delayed.removeAll { $0.due <= now }
        for call in due { call.body() }
    }
}

/// A part of a host. The protocol only gives short names to what the parts share.
protocol HostPart: AnyObject {
    var context: HostContext { get }
}

extension HostPart {
    var now: UInt64 { context.now }
    var member: Member { context.member }
    var desired: DesiredMembership { context.desired }
    var inbox: HostInbox { context.inbox }
    var settings: ClusterHost.Settings { context.settings }
    var environment: any HostEnvironment { context.environment }
    var outbox: Outbox { context.outbox }
    var schedule: GroupSchedule { context.schedule }
}
