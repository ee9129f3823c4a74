// State shared by all groups of a host: the turn's time, the outbox, the environment and the counters.
import Raft
import Synchronization

final class HostContext {
    let member: Member
    let settings: ClusterHost.Settings
    let environment: any HostEnvironment
    let outbox: Outbox
    let schedule = GroupSchedule()
    let counters: HostCounters
    let snapshotCounters = SnapshotCounters()
    let diagnostics: Diagnostics
    let diskBudget: DiskBudget
    let timer: (any WriteTimer)?
    /// The members whose disks were nearly full at the last tick.
    private(set) var lowMembers: Set<NodeID> = []
    private let inbox: HostInbox
    /// The time of the current turn on the host's clock, in nanoseconds.
    private(set) var now: UInt64 = 0

    init(member: Member, settings: ClusterHost.Settings, environment: any HostEnvironment, inbox: HostInbox) {
        self.member = member
        self.settings = settings
        self.environment = environment
        outbox = Outbox(environment: environment)
        self.inbox = inbox
        counters = inbox.counters
        diagnostics = inbox.diagnostics
        diskBudget = inbox.diskBudget
        timer = inbox.timer
    }

    /// See ``HostInbox/isDiskLow``.
    var isDiskLow: Bool { inbox.isDiskLow.load(ordering: .relaxed) }

    var memory: MemoryPlan { inbox.memory }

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

    /// See ``HostInbox/hasAnsweredEarly``.
    func setHasAnsweredEarly(_ has: Bool) { inbox.hasAnsweredEarly.store(has, ordering: .sequentiallyConsistent) }

    func beginTurn(at time: UInt64) { now = time }
}
