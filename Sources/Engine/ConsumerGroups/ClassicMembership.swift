// The members of a classic group (Kafka's JoinGroup and SyncGroup): all members join, the leader assigns partitions,
// and each member fetches its assignment. The phase is replicated, so another coordinator can continue a rebalance.
import Base

struct ClassicMember: Hashable, Sendable {
    let id: String
    let instanceID: String?
    let clientID: String
    let clientHost: String
    let sessionTimeoutMs: UInt32
    let rebalanceTimeoutMs: UInt32
    let protocols: [ClassicProtocol]
    fileprivate(set) var assignment: [UInt8]
    fileprivate(set) var progress: Progress

    /// The member's progress in the current rebalance.
    enum Progress: UInt8 {
        /// It has to join again.
        case missing
        /// It has joined and not yet asked for its assignment.
        case joined
        /// It has asked for its assignment.
        case synced
    }

    fileprivate var bytes: Int { protocols.reduce(assignment.count) { $0 + $1.metadata.count + $1.name.utf8.count } }
}

struct ClassicMembership: Hashable, Sendable {
    enum Phase: UInt8 { case empty, preparing, completing, stable }

    private(set) var generation: Int32
    private(set) var phase = Phase.empty
    /// When the group stops waiting: for members that join again, or for those that ask for their assignments.
    private(set) var deadline: UInt64?
    /// The latest end of the initial rebalance delay. Each new member extends `deadline`, but not beyond this time.
    private var initialDelayEnd: UInt64?
    private(set) var protocolType = ""
    private(set) var protocolName = ""
    private(set) var leader: String?
    private(set) var members: [String: ClassicMember] = [:]

    init(generation: Int32 = 0) { self.generation = generation }

    mutating func raiseGeneration(to lowest: Int32) { generation = max(generation, lowest) }

    // MARK: Commands

    mutating func join(_ join: ClassicJoin, limits: GroupLimits) throws(GroupError) {
        let old = try predecessor(of: join)
        guard old != nil || members.count < limits.membersPerGroupMax else {
            throw .groupFull(group: join.group, membersMax: limits.membersPerGroupMax)
        }
        try checkProtocols(of: join, replacing: old)
        let member = ClassicMember(
            id: join.memberID, instanceID: join.instanceID, clientID: join.clientID, clientHost: join.clientHost,
            sessionTimeoutMs: join.sessionTimeoutMs,
            rebalanceTimeoutMs: min(join.rebalanceTimeoutMs, limits.rebalanceTimeoutMsMax), protocols: join.protocols,
            assignment: old?.assignment ?? [], progress: old?.progress == .joined ? .joined : .synced)
        guard members.values.reduce(member.bytes - (old?.bytes ?? 0), { $0 + $1.bytes }) <= limits.groupBytesMax else {
            throw .limitExceeded("bytes of all members of a group", max: limits.groupBytesMax)
        }
        let wasLeader = old != nil && leader == old?.id
        if let old { members[old.id] = nil }
        members[member.id] = member
        if wasLeader { leader = member.id }
        protocolType = join.protocolType

        let isRestart = old.map { $0.id != member.id } ?? false
        let isSame = old?.protocols == member.protocols
        switch phase {
        case .empty:
            phase = .preparing
            members[member.id]?.progress = .joined
            if limits.initialRebalanceDelayMs > 0 { initialDelayEnd = join.time.after(member.rebalanceTimeoutMs) }
            waitForMore(join.time, limits: limits)
            completeJoinIfAllAreHere(time: join.time)
        case .preparing:
            members[member.id]?.progress = .joined
            if old == nil { waitForMore(join.time, limits: limits) }
            completeJoinIfAllAreHere(time: join.time)
        // The leader has been told the members' ids already.
        case .completing: if !isSame || isRestart { prepare(joined: member.id, time: join.time) }
        // A restarted static member keeps its assignment. A leader that rejoins asks for a rebalance.
        case .stable:
            let goesOn = isRestart ? chosenProtocol == protocolName : isSame && !wasLeader
            if !goesOn { prepare(joined: member.id, time: join.time) }
        }
    }

    /// The existing member that this join replaces, by member id or instance id; nil for a new member.
    private func predecessor(of join: ClassicJoin) throws(GroupError) -> ClassicMember? {
        let holder = join.instanceID.flatMap { self.holder(of: $0) }
        if join.isNew, let holder { return holder }
        if let instance = join.instanceID, let holder, holder.id != join.memberID {
            throw .fencedInstanceID(instance: instance, member: holder.id)
        }
        guard let present = members[join.memberID] else {
            if join.isNew { return nil }
            throw .unknownMember(group: join.group, member: join.memberID)
        }
        guard present.instanceID == join.instanceID else {
            throw .unreleasedInstanceID(member: present.id, instance: join.instanceID ?? "(none)")
        }
        return present
    }

    /// A group that was empty gives others time to join after each newcomer.
    private mutating func waitForMore(_ time: UInt64, limits: GroupLimits) {
        guard let initialDelayEnd else { return }
        deadline = min(time.after(limits.initialRebalanceDelayMs), initialDelayEnd)
    }

    mutating func sync(_ sync: ClassicSync, limits: GroupLimits) throws(GroupError) {
        let member = try member(
            sync.memberID, instance: sync.instanceID, generation: sync.generation, group: sync.group)
        if phase == .preparing { throw .rebalanceInProgress(group: sync.group) }
        members[member.id]?.progress = .synced
        if phase == .completing, member.id == leader {
            let bytes = sync.assignments.reduce(members.values.reduce(0) { $0 + $1.bytes }) { $0 + $1.assignment.count }
            guard bytes <= limits.groupBytesMax else {
                throw .limitExceeded("bytes of all members of a group", max: limits.groupBytesMax)
            }
            for part in sync.assignments { members[part.memberID]?.assignment = part.assignment }
            phase = .stable
        }
        if phase == .stable, !members.values.contains(where: { $0.progress == .joined }) { deadline = nil }
    }

    mutating func leave(_ leave: ClassicLeave) throws(GroupError) {
        let member = leave.instanceID.map { holder(of: $0) } ?? members[leave.memberID]
        if let member, let instance = leave.instanceID, !leave.memberID.isEmpty, member.id != leave.memberID {
            throw .fencedInstanceID(instance: instance, member: member.id)
        }
        guard let member else {
            throw .unknownMember(group: leave.group, member: leave.memberID)
        }
        remove([member.id], time: leave.time)
    }

    /// Removes the given members, if present. The others must rejoin.
    @discardableResult
    mutating func remove(_ ids: [String], time: UInt64) -> Bool {
        let gone = ids.filter { members.removeValue(forKey: $0) != nil }
        guard !gone.isEmpty else { return false }
        if let leader, members[leader] == nil { self.leader = nil }
        if members.isEmpty {
            becomeEmpty()
        } else if phase == .preparing {
            completeJoinIfAllAreHere(time: time)
        } else {
            prepare(joined: nil, time: time)
        }
        return true
    }

    /// Ends the present phase when its time is over.
    mutating func endLatePhase(at time: UInt64) -> Bool {
        guard let deadline, deadline <= time else { return false }
        switch phase {
        case .preparing: completeJoin(time: time)
        case .completing, .stable:
            // Nobody would read the partitions of a member that never syncs.
            self.deadline = nil
            remove(members.values.filter { $0.progress == .joined }.map(\.id).sorted(), time: time)
        case .empty: self.deadline = nil
        }
        return true
    }

    // MARK: Phases

    private mutating func becomeEmpty() {
        assert(members.isEmpty, "only a group without members becomes empty")
        let type = protocolType
        self = Self(generation: generation.nextEpoch)
        protocolType = type
    }

    mutating func forgetProtocolType() { protocolType = "" }

    /// Asks everybody to join again.
    private mutating func prepare(joined: String?, time: UInt64) {
        assert(!members.isEmpty, "a rebalance has members")
        for id in members.keys { members[id]?.progress = id == joined ? .joined : .missing }
        phase = .preparing
        initialDelayEnd = nil
        deadline = time.after(longestRebalanceMs)
        completeJoinIfAllAreHere(time: time)
    }

    private var longestRebalanceMs: UInt32 { members.values.map(\.rebalanceTimeoutMs).max() ?? 0 }

    private mutating func completeJoinIfAllAreHere(time: UInt64) {
        if initialDelayEnd == nil, members.values.allSatisfy({ $0.progress == .joined }) { completeJoin(time: time) }
    }

    /// Begins a generation of those that have joined. Static members that are late stay until their sessions end.
    private mutating func completeJoin(time: UInt64) {
        assert(phase == .preparing, "a generation begins only after a rebalance")
        members = members.filter { $0.value.progress == .joined || $0.value.instanceID != nil }
        guard !members.isEmpty else { return becomeEmpty() }
        initialDelayEnd = nil
        deadline = time.after(longestRebalanceMs)
        guard let first = members.values.filter({ $0.progress == .joined }).map(\.id).min() else { return }
        if leader.flatMap({ members[$0] })?.progress != .joined { leader = first }
        generation = generation.nextEpoch
        protocolName = chosenProtocol
        phase = .completing
        assert(leader.flatMap { members[$0] }?.progress == .joined, "a generation's leader has joined it")
        for id in members.keys { members[id]?.assignment = [] }
    }

    // MARK: Protocols

    /// The protocol names that all members except `old` offer; nil if there are no others.
    private func commonProtocols(without old: ClassicMember?) -> Set<String>? {
        members.values.reduce(nil as Set<String>?) { common, member in
            if member.id == old?.id { return common }
            let names = Set(member.protocols.map(\.name))
            return common?.intersection(names) ?? names
        }
    }

    private func checkProtocols(of join: ClassicJoin, replacing old: ClassicMember?) throws(GroupError) {
        guard let common = commonProtocols(without: old) else { return }
        guard join.protocolType == protocolType else {
            throw .inconsistentProtocol(
                group: join.group, reason: "its members use protocol type \(protocolType), not \(join.protocolType)")
        }
        guard join.protocols.contains(where: { common.contains($0.name) }) else {
            throw .inconsistentProtocol(
                group: join.group,
                reason: "it offers none of the protocols that all members support: "
                    + "\(common.sorted().joined(separator: ", "))")
        }
    }

    /// Every member votes for the first of its protocols that all know.
    private var chosenProtocol: String {
        let common = commonProtocols(without: nil) ?? []
        var votes: [String: Int] = [:]
        for member in members.values {
            if let vote = member.protocols.first(where: { common.contains($0.name) }) {
                votes[vote.name, default: 0] += 1
            }
        }
        return votes.max { ($0.value, $1.key) < ($1.value, $0.key) }?.key ?? ""
    }

    // MARK: Questions

    private func holder(of instance: String) -> ClassicMember? {
        members.values.first { $0.instanceID == instance }
    }

    /// Throws if the instance id belongs to another member.
    func checkInstance(_ instance: String?, of id: String) throws(GroupError) {
        if let instance, let holder = holder(of: instance), holder.id != id {
            throw .fencedInstanceID(instance: instance, member: holder.id)
        }
    }

    /// Returns the member if its request carries the current generation.
    func member(
        _ id: String, instance: String?, generation: Int32, group: String
    ) throws(GroupError) -> ClassicMember {
        try checkInstance(instance, of: id)
        guard let member = members[id] else { throw .unknownMember(group: group, member: id) }
        guard generation == self.generation else {
            throw .illegalGeneration(group: group, generation: generation, current: self.generation)
        }
        return member
    }
}

extension ClassicMember: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.put(id, instanceID, clientID, clientHost, sessionTimeoutMs, rebalanceTimeoutMs, protocols)
        writer.write(progress.rawValue)
        writer.write(counted: assignment)
    }

    init?(from reader: inout ByteReader) {
        guard let id = String(from: &reader), let instanceID = String?(from: &reader),
            let clientID = String(from: &reader), let clientHost = String(from: &reader),
            let sessionTimeoutMs = UInt32(from: &reader), let rebalanceTimeoutMs = UInt32(from: &reader),
            let protocols = [ClassicProtocol](from: &reader),
            let progress = reader.read(UInt8.self).flatMap({ Progress(rawValue: $0) }),
            let assignment = reader.readCounted()
        else { return nil }
        self.init(
            id: id, instanceID: instanceID, clientID: clientID, clientHost: clientHost,
            sessionTimeoutMs: sessionTimeoutMs, rebalanceTimeoutMs: rebalanceTimeoutMs, protocols: protocols,
            assignment: Array(assignment), progress: progress)
    }
}

extension ClassicMembership: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.write(phase.rawValue)
        writer.put(generation, deadline, initialDelayEnd, protocolType, protocolName, leader)
        writer.put(members.values.sorted { $0.id < $1.id })
    }

    init?(from reader: inout ByteReader) {
        guard let phase = reader.read(UInt8.self).flatMap({ Phase(rawValue: $0) }),
            let generation = Int32(from: &reader), let deadline = UInt64?(from: &reader),
            let initialDelayEnd = UInt64?(from: &reader), let protocolType = String(from: &reader),
            let protocolName = String(from: &reader), let leader = String?(from: &reader),
            let members = [ClassicMember](from: &reader)
        else { return nil }
        self.init(generation: generation)
        self.phase = phase
        self.deadline = deadline
        self.initialDelayEnd = initialDelayEnd
        self.protocolType = protocolType
        self.protocolName = protocolName
        self.leader = leader
        for member in members {
            guard self.members.updateValue(member, forKey: member.id) == nil else { return nil }
        }
    }
}
