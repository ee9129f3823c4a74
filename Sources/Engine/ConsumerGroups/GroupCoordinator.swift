// The replicated state of consumer groups. All replicas apply the same commands in the same order and come to the same
// state: nothing here reads a clock, a random number or the order of a hash table. A refused command changes nothing.
import Base

/// What an applied command answers.
package enum GroupResult: Hashable, Sendable {
    /// The command was applied.
    case done
    /// The answer to a heartbeat.
    case heartbeat(HeartbeatAnswer)
}

/// The consumer groups of one Raft group.
///
/// Apply every committed ``GroupCommand`` in order and write ``drainChanges()`` to the store together with the entry's
/// index. Every replica must have the same ``GroupLimits``.
package struct GroupCoordinator: Sendable {
    /// The bounds that commands are checked against.
    package private(set) var limits: GroupLimits
    /// The limits of a command without settings.
    package let fixedLimits: GroupLimits
    private var settings: CoordinatorSettings?
    private(set) var groups: [String: ConsumerGroup] = [:]
    private(set) var held: HeldOffsets = HeldOffsets()
    package private(set) var archive: GroupArchive = GroupArchive()
    private var changes: [GroupChange] = []

    /// A coordinator without groups.
    package init(limits: GroupLimits) { (self.limits, fixedLimits) = (limits, limits) }

    /// Adopts a leader's settings as the limits for the next command. Call it before each command, with those of that
    /// command.
    package mutating func adopt(_ new: CoordinatorSettings?) {
        if new != settings { (settings, limits) = (new, new.map(fixedLimits.applying) ?? fixedLimits) }
    }

    /// Loads the stored records, in any order.
    ///
    /// - Parameters:
    ///   - limits: the bounds for new commands.
    ///   - records: all keys and values that ``GroupCoordinator/drainChanges()`` left in the store.
    /// - Throws: ``GroupError/corruptRecord(_:)`` with the record that can't be read.
    package init(
        limits: GroupLimits, records: some Sequence<(key: [UInt8], value: [UInt8])>
    ) throws(GroupError) {
        self.init(limits: limits)
        var offsets: [(group: String, offset: CommittedOffset)] = []
        var members: [(group: String, id: String, record: [UInt8])] = []
        for (key, value) in records {
            switch GroupKey(key) {
            case .group(let name):
                guard let group = ConsumerGroup(name: name, record: value) else {
                    throw .corruptRecord("group \(name)")
                }
                groups[name] = group
            case .member(let name, let id): members.append((name, id, value))
            case .offset(let name, let partition):
                var reader = ByteReader(value[...])
                guard let offset = CommittedOffset(from: &reader), reader.isAtEnd, offset.value.partition == partition
                else { throw .corruptRecord("offset of group \(name)") }
                offsets.append((name, offset))
            case nil:
                guard key.first == HeldOffsets.keyPrefix, held.load(value) else {
                    throw .corruptRecord("a key of \(key.count) bytes")
                }
            }
        }
        for (name, id, record) in members where groups[name]?.load(member: id, record: record) != true {
            throw .corruptRecord("member \(id) of group \(name)")
        }
        for (name, offset) in offsets {
            guard groups[name] != nil else { throw .corruptRecord("offset without its group \(name)") }
            groups[name]?.store(offset)
        }
    }

    /// Returns the store changes since the last call. If a key appears twice, the later change wins.
    package mutating func drainChanges() -> [GroupChange] {
        defer { changes = [] }
        return changes + held.drainChanges()
    }

    /// Applies one committed command.
    package mutating func apply(_ command: GroupCommand) -> Result<GroupResult, GroupError> {
        do throws(GroupError) {
            switch command {
            case .heartbeat(let heartbeat): return .success(try apply(heartbeat))
            case .commitOffsets(let commit): try apply(commit, byAdministrator: false)
            case .setOffsets(let commit): try apply(commit, byAdministrator: true)
            case .tick(let tick): apply(tick)
            case .topicsChanged(let change): apply(change)
            case .deleteGroup(let name):
                try existingGroup(name).requireNoMembers()
                // A transaction that holds offsets of the group counts as a member.
                if held.holds(group: name) { throw .groupNotEmpty(group: name, members: 1) }
                removeGroup(name)
            case .deleteOffsets(let name, let partitions):
                if readsAny(of: partitions, in: name) { try existingGroup(name).requireNoMembers() }
                removeOffsets(partitions, of: name)
                overtakeHeldOffsets(partitions, of: name)
            case .classicJoin(let join): try apply(join)
            case .classicSync(let sync):
                let limits = limits
                try update(sync.group, member: sync.memberID) { group throws(GroupError) in
                    try group.sync(sync, limits: limits)
                }
            case .classicLeave(let leave):
                let limits = limits
                try update(leave.group, member: leave.memberID) { group throws(GroupError) in
                    try group.leave(leave, limits: limits)
                }
            }
            return .success(.done)
        } catch {
            return .failure(error)
        }
    }

    // MARK: Members

    private mutating func apply(_ heartbeat: GroupHeartbeat) throws(GroupError) -> GroupResult {
        let heartbeat = bounded(heartbeat)
        let limits = limits
        try limits.check(group: heartbeat.group)
        if heartbeat.memberEpoch >= 0 { try check(heartbeat) }
        let time = heartbeat.memberEpoch == 0 ? heartbeat.time : nil
        try update(heartbeat.group, member: heartbeat.memberID, creatingAt: time) { group throws(GroupError) in
            try group.heartbeat(heartbeat, limits: limits)
        }
        if heartbeat.memberEpoch < 0 {
            let answer = HeartbeatAnswer(
                memberID: heartbeat.memberID, memberEpoch: heartbeat.memberEpoch, assignment: [], heartbeatIntervalMs: 0
            )
            return .heartbeat(answer)
        }
        return .heartbeat(try heartbeatAnswer(group: heartbeat.group, member: heartbeat.memberID))
    }

    private mutating func apply(_ join: ClassicJoin) throws(GroupError) {
        let limits = limits
        try limits.check(join)
        try update(join.group, member: join.memberID, creatingAt: join.time) { group throws(GroupError) in
            try group.join(join, limits: limits)
        }
    }

    /// The heartbeat with a rebalance time-out that is within the limits.
    private func bounded(_ heartbeat: GroupHeartbeat) -> GroupHeartbeat {
        var heartbeat = heartbeat
        heartbeat.rebalanceTimeoutMs = min(heartbeat.rebalanceTimeoutMs, limits.rebalanceTimeoutMsMax)
        return heartbeat
    }

    private func check(_ heartbeat: GroupHeartbeat) throws(GroupError) {
        try limits.check(member: heartbeat.memberID, instance: heartbeat.instanceID)
        try limits.check(names: heartbeat.clientID, heartbeat.clientHost)
        try limits.check(sessionTimeoutMs: heartbeat.sessionTimeoutMs)
        try limits.check(names: heartbeat.kafka?.rack)
        // A pattern may match all topics of the cluster.
        let named = heartbeat.kafka?.pattern == nil ? heartbeat.subscribedTopics : heartbeat.kafka?.namedTopics
        guard let topics = named else { return }
        guard topics.count <= limits.subscribedTopicsMax else {
            throw .limitExceeded("subscribed topics of a member", max: limits.subscribedTopicsMax)
        }
        for topic in topics { try limits.check(names: topic) }
    }

    /// Whether applying the heartbeat would change nothing, so that the leader can answer it without a log entry.
    package func isKeepAlive(_ heartbeat: GroupHeartbeat) -> Bool {
        guard let group = groups[heartbeat.group], (try? check(heartbeat)) != nil else { return false }
        return group.consumer.isKeepAlive(bounded(heartbeat), limits: limits)
    }

    // MARK: Time and topics

    private mutating func apply(_ tick: GroupTick) {
        var silent: [String: [String]] = [:]
        for name in tick.silent { silent[name.group, default: []].append(name.member) }
        let limits = limits
        let due = groups.values.filter { group in
            silent[group.name] != nil || group.deadline(limits: limits).map { $0 <= tick.time } ?? false
        }
        for name in due.map(\.name).sorted() {
            guard var group = groups[name] else { continue }
            if group.tick(tick.time, silent: silent[name] ?? [], limits: limits) { store(group) }
            if group.isExpired(at: tick.time, limits: limits), !held.holds(group: name) { removeGroup(name) }
        }
    }

    private mutating func apply(_ change: TopicsChange) {
        let deleted = Set(change.deleted)
        held.drop(topics: deleted)
        for name in groups.keys.sorted() {
            guard var group = groups[name] else { continue }
            if group.topicsChanged(change, limits: limits) { store(group) }
            if !deleted.isEmpty {
                removeOffsets(group.offsets.entries.keys.filter { deleted.contains($0.topic) }.sorted(), of: name)
            }
        }
    }

    // MARK: Offsets

    private mutating func apply(_ commit: OffsetCommit, byAdministrator: Bool) throws(GroupError) {
        try limits.check(group: commit.group)
        // Check and change the group in place: a copy would cost more than the commit.
        let known = groups.index(forKey: commit.group)
        if let known {
            if byAdministrator {
                try groups.values[known].requireNoMembers()
            } else {
                try groups.values[known].check(commit)
            }
        } else if let member = commit.memberID, !byAdministrator {
            throw .unknownMember(group: commit.group, member: member)
        } else {
            try checkCapacityForGroup()
        }
        try check(commit.offsets, beside: known.map { groups.values[$0].offsets.entries } ?? [:])
        if known == nil { store(ConsumerGroup(name: commit.group, time: commit.time)) }
        guard let place = known ?? groups.index(forKey: commit.group) else { return }
        let name = groups.values[place].name
        let end = commit.time.after(commit.retentionMs ?? limits.retentionMs)
        for value in commit.offsets {
            store(CommittedOffset(value: value, commitTime: commit.time, expiresAt: end), at: place)
        }
        if held.holds(group: name) { overtakeHeldOffsets(commit.offsets.map(\.partition), of: name) }
    }

    private mutating func store(_ offset: CommittedOffset, at place: Dictionary<String, ConsumerGroup>.Index) {
        groups.values[place].store(offset)
        var writer = ByteWriter()
        writer.put(offset)
        let key = GroupKey.offset(group: groups.values[place].name, offset.value.partition)
        changes.append(GroupChange(key: key.bytes, value: writer.bytes))
    }

    /// Whether the group may still read one of these partitions. It is false only if the group exists, and no member
    /// subscribes to the topic of any of these offsets (KIP-496).
    private func readsAny(of partitions: [TopicPartition], in name: String) -> Bool {
        guard settings != nil, let offsets = groups[name]?.offsets.entries, let described = group(name),
            described.protocolType == ConsumerProtocol.type
        else { return true }
        // Commands from before feature level 10 saw only the first topics of a classic member.
        let subscribed =
            described.type == .classic && settings?.archivesGroups != true
            ? Set(described.members.flatMap { $0.subscribedTopics.prefix(limits.subscribedTopicsMax) })
            : described.subscribedTopics
        return partitions.contains { offsets[$0].map { subscribed.contains($0.value.topicName) } ?? false }
    }

    private mutating func overtakeHeldOffsets(_ partitions: [TopicPartition], of group: String) {
        held.drop(before: Dictionary(partitions.map { ($0, .max) }) { $1 }, of: group)
    }

    // MARK: Offsets in transactions

    /// Applies ``TransactionCommand/holdOffsets(_:_:epoch:)``. It makes the group if there is none.
    package mutating func hold(_ commit: OffsetCommit, in transaction: TransactionNumber, epoch: Int16)
        -> TransactionAnswer
    {
        let group = groups[commit.group] ?? ConsumerGroup(name: commit.group, time: commit.time)
        do throws(GroupError) {
            try limits.check(group: commit.group)
            try group.check(inTransaction: commit)
            if groups[commit.group] == nil { try checkCapacityForGroup() }
            try check(commit.offsets, beside: group.offsets.entries)
        } catch {
            return .refusedByGroup(error)
        }
        let end = commit.time.after(limits.retentionMs)
        let offsets = commit.offsets.map { CommittedOffset(value: $0, commitTime: commit.time, expiresAt: end) }
        if let refusal = held.hold(offsets, of: group.name, in: transaction, epoch: epoch) {
            return .refused(refusal)
        }
        if groups[commit.group] == nil { store(group) }
        return .number(0)
    }

    /// Applies a transaction's marker.
    package mutating func mark(_ transaction: TransactionNumber, commits: Bool) {
        let offsets = held.end(transaction)
        guard commits else { return }
        var serials: [String: [TopicPartition: UInt64]] = [:]
        for one in offsets {
            // A group stays while a transaction holds offsets of it.
            guard let place = groups.index(forKey: one.group) else { continue }
            store(one.offset, at: place)
            if held.holds(group: one.group) {
                serials[one.group, default: [:]][one.offset.value.partition] = one.serial
            }
        }
        for (group, serials) in serials.sorted(by: { $0.key < $1.key }) {
            held.drop(before: serials, of: group)
        }
    }

    // MARK: Checks and repairs of offsets

    private func check(
        _ offsets: [OffsetToCommit], beside known: [TopicPartition: CommittedOffset]
    ) throws(GroupError) {
        for offset in offsets {
            try limits.check(names: offset.topicName)
            let bytes = offset.metadata.utf8.count
            guard bytes <= limits.offsetMetadataBytesMax else {
                throw .offsetMetadataTooLarge(bytes: bytes, bytesMax: limits.offsetMetadataBytesMax)
            }
        }
        guard known.count + offsets.count > limits.offsetsPerGroupMax else { return }
        let new = Set(offsets.map(\.partition)).filter { known[$0] == nil }
        guard known.count + new.count <= limits.offsetsPerGroupMax else {
            throw .limitExceeded("offsets of a group", max: limits.offsetsPerGroupMax)
        }
    }

    /// Moves each offset that lies beyond its partition's end back to that end, after the partition has lost records.
    /// This is no command: it is only for a coordinator that has no other replica.
    /// - Parameter end: returns nil to leave a partition's offsets alone.
    package mutating func lowerOffsets(to end: (TopicPartition) -> UInt64?) {
        for group in groups.values.sorted(by: { $0.name < $1.name }) {
            for old in group.offsets.sorted where !old.value.isCleared {
                var value = old.value
                guard let end = end(value.partition), end < value.offset else { continue }
                value.offset = end
                guard let place = groups.index(forKey: group.name) else { continue }
                store(CommittedOffset(value: value, commitTime: old.commitTime, expiresAt: old.expiresAt), at: place)
            }
        }
    }

    /// Makes the epochs of all groups jump. Like ``lowerOffsets(to:)``, this is no command.
    package mutating func raiseEpochs(to lowest: Int32) {
        for var group in groups.values.sorted(by: { $0.name < $1.name }) {
            group.raiseEpoch(to: lowest)
            store(group)
        }
    }

    private mutating func removeOffsets(_ partitions: [TopicPartition], of name: String) {
        // Equal Unicode strings may differ in their bytes. The keys use the bytes that the group was created with.
        let name = groups[name]?.name ?? name
        for partition in groups[name]?.removeOffsets(partitions) ?? [] {
            changes.append(GroupChange(key: GroupKey.offset(group: name, partition).bytes, value: nil))
        }
    }

    // MARK: Groups

    private func existingGroup(_ name: String) throws(GroupError) -> ConsumerGroup {
        guard let group = groups[name] else { throw .groupNotFound(name) }
        return group
    }

    private func checkCapacityForGroup() throws(GroupError) {
        guard groups.count < limits.groupsMax || settings != nil && groups.values.contains(where: isEvictable) else {
            throw .limitExceeded("consumer groups", max: limits.groupsMax)
        }
    }

    private func isIdle(_ group: ConsumerGroup) -> Bool { group.memberCount == 0 && !held.holds(group: group.name) }

    private func isEvictable(_ group: ConsumerGroup) -> Bool {
        isIdle(group) && (settings?.archivesGroups != true || ArchivedGroup.fits(group))
    }

    /// Evicts the idle groups that would expire first. It takes a hundredth of the limit, so that few new groups pay
    /// for the search. Below feature level 10 they are deleted, so those without offsets go first.
    private mutating func evictIdleGroups() {
        let archives = settings?.archivesGroups == true
        let idle = groups.values.filter(isIdle)
        let bare = archives ? [] : idle.filter(\.offsets.entries.isEmpty)
        let order = (bare.isEmpty ? idle : bare).map { ($0.deadline(limits: limits) ?? 0, $0.name) }.sorted(by: <)
        var count = 0
        for (_, name) in order where count < max(limits.groupsMax / 100, 1) {
            guard let group = groups[name], isEvictable(group) else { continue }
            removeGroup(name)
            if archives { changes += archive.add(ArchivedGroup(group, limits: limits)) }
            count += 1
        }
        Eviction.consumerGroup.count(count)
    }

    /// Changes a copy of the group and keeps it when nothing was refused. Without a time the group must exist.
    private mutating func update(
        _ name: String, member: String, creatingAt time: UInt64? = nil,
        _ body: (inout ConsumerGroup) throws(GroupError) -> Void
    ) throws(GroupError) {
        if groups[name] == nil {
            guard time != nil else { throw .unknownMember(group: name, member: member) }
            try checkCapacityForGroup()
        }
        var group = groups[name] ?? ConsumerGroup(name: name, time: time ?? 0)
        try body(&group)
        store(group)
    }

    private mutating func store(_ group: ConsumerGroup) {
        guard groups[group.name] != group else { return }
        if settings != nil, groups.count >= limits.groupsMax, groups[group.name] == nil { evictIdleGroups() }
        changes += group.changes(since: groups.updateValue(group, forKey: group.name))
    }

    private mutating func removeGroup(_ name: String) {
        guard let group = groups[name] else { return }
        assert(isIdle(group), "a group stays while it has members or held offsets")
        removeOffsets(group.offsets.entries.keys.sorted(), of: group.name)
        groups[name] = nil
        changes.append(GroupChange(key: GroupKey.group(group.name).bytes, value: nil))
    }
}

// MARK: - The archive

extension GroupCoordinator {
    /// A coordinator that has only this group, for queries.
    package init(limits: GroupLimits, showing archived: ArchivedGroup) {
        self.init(limits: limits)
        groups[archived.group.name] = archived.group
    }

    package mutating func load(_ stored: GroupArchive) { archive = stored }

    /// The newest change of a key that the store does not have yet.
    package func unwrittenChange(of key: [UInt8]) -> GroupChange? { changes.last { $0.key == key } }

    /// Takes a group out of the archive, before a command about it.
    /// - Returns: the refusal of that command, if no other group can be evicted for this one.
    package mutating func recall(_ archived: ArchivedGroup) -> GroupError? {
        assert(groups[archived.group.name] == nil, "a group is in memory or in the archive")
        do throws(GroupError) { try checkCapacityForGroup() } catch { return error }
        changes += archive.remove(archived)
        store(archived.group)
        guard let place = groups.index(forKey: archived.group.name) else { return nil }
        for offset in archived.group.offsets.sorted { store(offset, at: place) }
        return nil
    }

    /// Deletes archived groups whose deadline has come. One that a longer retention now keeps gets a later deadline.
    /// - Parameters:
    ///   - due: the first keys in the order of deadlines. A salvaged store may lack their groups.
    ///   - nextDeadline: that of the first key after them.
    package mutating func sweepArchive(
        _ due: [(deadlineKey: [UInt8], group: ArchivedGroup?)], nextDeadline: UInt64, at time: UInt64
    ) {
        archive = GroupArchive(earliestDeadline: nextDeadline)
        for (deadlineKey, archived) in due {
            changes.append(GroupChange(key: deadlineKey, value: nil))
            guard let archived, archived.deadlineKey == deadlineKey else { continue }
            let isExpired = archived.group.isExpired(at: time, limits: limits)
            changes += isExpired ? archive.remove(archived) : archive.add(ArchivedGroup(archived.group, limits: limits))
        }
    }

    /// Does to an archived group what ``lowerOffsets(to:)`` and ``raiseEpochs(to:)`` do to those in memory.
    package mutating func reconcile(_ archived: ArchivedGroup, ends end: (TopicPartition) -> UInt64?, epoch: Int32) {
        var alone = GroupCoordinator(limits: limits, showing: archived)
        alone.lowerOffsets(to: end)
        alone.raiseEpochs(to: epoch)
        guard let group = alone.groups[archived.group.name], group != archived.group else { return }
        changes += archive.remove(archived)
        changes += archive.add(ArchivedGroup(group, limits: limits))
    }
}
