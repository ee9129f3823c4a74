// The members of a group with server-side assignment, after KIP-848: the group's epoch grows with every change of
// members, subscriptions or topics, and each member reaches it by its own heartbeats. A partition never has two owners.
import Base

struct ConsumerMembership: Hashable, Sendable {
    /// The group epoch. The target is computed in the same step, so this is the target assignment's epoch too.
    private(set) var epoch: Int32
    private(set) var members: MemberTable = MemberTable()
    /// The subscribed topics that exist, by name.
    private(set) var topics: [String: TopicLayout] = [:]
    /// Empty without ``hasMemberRecords``.
    private(set) var patterns: SharedPatterns = SharedPatterns()
    /// Whether each member has a record of its own, so that a command writes only the members that it changes. The
    /// first heartbeat of feature level 10 sets this. It stays, because the next leader may learn of that level late.
    private(set) var hasMemberRecords: Bool = false
    /// Everything that some member owns.
    private var owned: Set<TopicPartition> = []
    private var memberByInstance: [String: String] = [:]

    init(epoch: Int32 = 0) { self.epoch = epoch }

    mutating func raiseEpoch(to lowest: Int32) { epoch = max(epoch, lowest) }

    func member(withInstance id: String) -> ConsumerMember? { memberByInstance[id].flatMap { members[$0] } }

    /// The earliest revocation deadline.
    var deadline: UInt64? { members.values.compactMap(\.revocationDeadline).min() }

    var isReconciled: Bool { members.values.allSatisfy { $0.epoch == epoch && $0.assigned == $0.target } }

    /// The assignor that most members name; `uniform` when nobody names one.
    var assignor: Assignor {
        let votes = members.values.reduce(into: [Assignor: Int]()) { votes, member in
            if let assignor = member.assignor { votes[assignor, default: 0] += 1 }
        }
        return votes[.range, default: 0] > votes[.uniform, default: 0] ? .range : .uniform
    }

    // MARK: Heartbeats

    mutating func heartbeat(_ heartbeat: GroupHeartbeat, limits: GroupLimits) throws(GroupError) {
        if !hasMemberRecords, limits.makesMemberRecords || heartbeat.sharesPatterns {
            hasMemberRecords = true
            members.update { member in
                member.keepAssignmentEpochs()
                return true
            }
        }
        switch heartbeat.memberEpoch {
        case 1...: try proceed(heartbeat, limits: limits)
        case 0: try join(heartbeat, limits: limits)
        case -1:
            let member = try member(of: heartbeat)
            remove([member.id])
        case -2:
            var member = try member(of: heartbeat)
            guard member.instanceID != nil else {
                throw .invalidRequest(
                    "only a member with an instance id may leave temporarily (epoch -2); leave with epoch -1")
            }
            member.goAway()
            replace(members[member.id], with: member)
        default: throw .invalidRequest("there is no member epoch \(heartbeat.memberEpoch)")
        }
    }

    /// Whether applying the heartbeat would change nothing.
    func isKeepAlive(_ heartbeat: GroupHeartbeat, limits: GroupLimits) -> Bool {
        guard heartbeat.memberEpoch > 0, let member = try? verifiedMember(of: heartbeat),
            let updated = try? member.adopting(heartbeat), updated == member,
            news(in: heartbeat, of: member, limits: limits).isEmpty
        else { return false }
        if !heartbeat.matches.isEmpty {
            var grown = patterns
            grown.add(heartbeat.matches, freeBytes: limits.groupBytesMax - subscriptionBytes)
            guard grown == patterns else { return false }
        }
        return reconciled(member, reported: heartbeat.ownedPartitions, by: heartbeat) == member
    }

    private mutating func join(_ heartbeat: GroupHeartbeat, limits: GroupLimits) throws(GroupError) {
        guard heartbeat.ownedPartitions?.isEmpty != false else {
            throw .invalidRequest("a member must own no partitions when it joins; give them up first")
        }
        guard heartbeat.subscribedTopics != nil else {
            throw .invalidRequest("a member must name the topics that it reads when it joins")
        }
        if let present = members[heartbeat.memberID], present.instanceID != heartbeat.instanceID {
            throw .unreleasedInstanceID(member: present.id, instance: heartbeat.instanceID ?? "(none)")
        }
        // A static member's new process takes the place of the old one, which is fenced if it still lives.
        let holder = heartbeat.instanceID.flatMap { memberByInstance[$0] } ?? heartbeat.memberID
        let old = members[holder]
        if heartbeat.kafka != nil, let old, let instance = old.instanceID, old.id != heartbeat.memberID, !old.isAway {
            throw .instanceInUse(instance: instance, member: old.id)
        }
        guard old != nil || members.count < limits.membersPerGroupMax else {
            throw .groupFull(group: heartbeat.group, membersMax: limits.membersPerGroupMax)
        }
        var member = old ?? ConsumerMember(id: heartbeat.memberID, instanceID: heartbeat.instanceID)
        if hasMemberRecords { member.keepAssignmentEpochs() }
        member = try member.adopting(heartbeat)
        member.comeBack()
        try store(member, insteadOf: old, heartbeat, limits: limits)
        settle(member.id, reported: [], by: heartbeat)
    }

    private mutating func proceed(_ heartbeat: GroupHeartbeat, limits: GroupLimits) throws(GroupError) {
        let old = try verifiedMember(of: heartbeat)
        try store(old.adopting(heartbeat), insteadOf: old, heartbeat, limits: limits)
        settle(old.id, reported: heartbeat.ownedPartitions, by: heartbeat)
    }

    /// Stores a member, and computes a new target if its subscription, assignor or topics changed.
    private mutating func store(
        _ member: ConsumerMember, insteadOf old: ConsumerMember?, _ heartbeat: GroupHeartbeat, limits: GroupLimits
    ) throws(GroupError) {
        let isNewSubscription = old.map { !$0.wantsTheSame(as: member) } ?? true
        var member = member
        let isResized = isNewSubscription || member.kafka != old?.kafka
        if isResized { member.shareSubscription(with: members.values) }
        replace(old, with: member)
        let tooLarge = GroupError.limitExceeded("bytes of all subscriptions of a group", max: limits.groupBytesMax)
        if isResized, subscriptionBytes > limits.groupBytesMax { throw tooLarge }

        // Only the member that brings a pattern is refused for its matches. Later matches wait until they fit.
        let pattern = member.subscription.pattern
        let brought = pattern.flatMap { $0.text == old?.kafka?.pattern || patterns.has(text: $0.text) ? nil : $0 }
        let before = patterns
        if let pattern, !patterns.has(pattern) { patterns.insert(pattern) }
        if !heartbeat.matches.isEmpty,
            !patterns.add(heartbeat.matches, freeBytes: limits.groupBytesMax - subscriptionBytes), brought != nil
        {
            throw tooLarge
        }
        let news = news(in: heartbeat, of: member, limits: limits)
        for layout in news { topics[layout.name] = layout }
        let required = patterns.topics(of: brought)
        for layout in heartbeat.topics
        where isNewSubscription && (member.subscribes(to: layout.name) || required.containsSorted(layout.name)) {
            let wanted = min(Int(layout.partitions), limits.partitionsPerTopicMax)
            guard let known = topics[layout.name], known.partitions >= wanted else {
                throw .limitExceeded("partitions that a group reads", max: limits.partitionsPerGroupMax)
            }
        }
        if isNewSubscription || !news.isEmpty || patterns != before { retarget() }
    }

    private var subscriptionBytes: Int { members.values.reduce(patterns.byteCount) { $0 + $1.subscriptionBytes } }

    private func member(of heartbeat: GroupHeartbeat) throws(GroupError) -> ConsumerMember {
        if let instance = heartbeat.instanceID, let holder = memberByInstance[instance], holder != heartbeat.memberID {
            throw .fencedInstanceID(instance: instance, member: holder)
        }
        guard let member = members[heartbeat.memberID] else {
            throw .unknownMember(group: heartbeat.group, member: heartbeat.memberID)
        }
        return member
    }

    /// Returns the member if the heartbeat has its current epoch (or one that it may not have left yet) and reports
    /// only partitions that it owns.
    private func verifiedMember(of heartbeat: GroupHeartbeat) throws(GroupError) -> ConsumerMember {
        let member = try member(of: heartbeat)
        let epoch = heartbeat.memberEpoch
        guard !member.isAway, member.mayName(epoch),
            heartbeat.ownedPartitions.map({ PartitionSet($0).isSubset(of: member.owned) }) ?? true
        else { throw .fencedMemberEpoch(member: member.id, epoch: epoch) }
        return member
    }

    // MARK: Topics

    private func news(in heartbeat: GroupHeartbeat, of member: ConsumerMember, limits: GroupLimits) -> [TopicLayout] {
        news(in: heartbeat.topics, limits: limits) { member.subscribes(to: $0) || patterns.isMatched($0) }
    }

    /// Returns the subscribed layouts that differ from the known ones, capped to the limits. A topic never shrinks, so
    /// the larger of two layouts with the same id is newer.
    private func news(
        in layouts: [TopicLayout], limits: GroupLimits, isRead: (String) -> Bool
    ) -> [TopicLayout] {
        guard layouts.contains(where: { topics[$0.name] != $0 }) else { return [] }
        var total = topics.values.reduce(0) { $0 + Int($1.partitions) }
        return layouts.compactMap { layout in
            guard isRead(layout.name) else { return nil }
            var layout = layout
            let known = topics[layout.name]
            let capacity = limits.partitionsPerGroupMax - total + Int(known?.partitions ?? 0)
            layout.partitions = min(layout.partitions, UInt32(clamping: min(limits.partitionsPerTopicMax, capacity)))
            if let known, known.id == layout.id { layout.partitions = max(layout.partitions, known.partitions) }
            guard known != layout else { return nil }
            total += Int(layout.partitions) - Int(known?.partitions ?? 0)
            return layout
        }
    }

    /// The sorted names that a subscription stands for.
    func topics(of subscription: Subscription) -> [String] {
        let matched = patterns.topics(of: subscription.pattern)
        if subscription.topics.isEmpty { return matched }
        return matched.isEmpty ? subscription.topics : Set(subscription.topics + matched).sorted()
    }

    /// Applies created, grown and deleted topics. Returns whether the group is affected.
    mutating func topicsChanged(_ change: TopicsChange, limits: GroupLimits) -> Bool {
        var isChanged = false
        for name in topics.keys.sorted() {
            guard let id = topics[name]?.id, change.deleted.contains(id) else { continue }
            topics[name] = nil
            isChanged = true
        }
        let present = change.topics.filter { !change.deleted.contains($0.id) }
        let news = news(in: present, limits: limits) { name in
            patterns.isMatched(name) || members.values.contains { $0.subscribes(to: name) }
        }
        for layout in news {
            topics[layout.name] = layout
            isChanged = true
        }
        if isChanged { retarget() }
        return isChanged
    }

    // MARK: Members and their partitions

    /// Removes the given members, if present, and frees their partitions.
    @discardableResult
    mutating func remove(_ ids: [String]) -> Bool {
        let gone = ids.compactMap { members[$0] }
        for member in gone { replace(member, with: nil) }
        if !gone.isEmpty { retarget() }
        return !gone.isEmpty
    }

    /// Removes the members that have not given up their partitions in time.
    mutating func fenceLateMembers(at time: UInt64) -> Bool {
        remove(members.values.filter { $0.revocationDeadline.map { $0 <= time } ?? false }.map(\.id).sorted())
    }

    private mutating func settle(_ id: String, reported: [TopicPartition]?, by heartbeat: GroupHeartbeat) {
        guard let member = members[id] else { return }
        let next = reconciled(member, reported: reported, by: heartbeat)
        assert(next.assigned.isSubset(of: next.target), "a member reads only partitions of its target")
        assert(
            next.epoch == (next.revoking.isEmpty ? epoch : member.epoch),
            "a member reaches the group's epoch when it has nothing to give up")
        assert(
            next.revoking.isEmpty || next.owned.isSubset(of: member.owned),
            "a member gives partitions up before it gets others")
        assert(next.revoking.isEmpty == (next.revocationDeadline == nil), "each revocation has a deadline")
        replace(member, with: next)
    }

    private func reconciled(
        _ member: ConsumerMember, reported: [TopicPartition]?, by heartbeat: GroupHeartbeat
    ) -> ConsumerMember {
        member.reconciled(
            groupEpoch: epoch, reported: reported.map { PartitionSet($0) }, named: heartbeat.memberEpoch,
            time: heartbeat.time
        ) { !owned.contains($0) }
    }

    /// The only place that changes ids or partitions of members, so that the two indexes always fit them.
    private mutating func replace(_ old: ConsumerMember?, with new: ConsumerMember?) {
        if let old, old.id != new?.id { members[old.id] = nil }
        if let instance = old?.instanceID, instance != new?.instanceID { memberByInstance[instance] = nil }
        if let new {
            members[new.id] = new
            // Equal Unicode strings may differ in their bytes.
            if let instance = new.instanceID, memberByInstance[instance]?.utf8.elementsEqual(new.id.utf8) != true {
                memberByInstance[instance] = new.id
            }
        }
        let before = old?.owned ?? PartitionSet()
        let after = new?.owned ?? PartitionSet()
        guard before != after else { return }
        owned.subtract(before.elements)
        assert(owned.isDisjoint(with: after.elements), "a partition never has two owners")
        owned.formUnion(after.elements)
    }

    /// Begins a new epoch with a new target.
    private mutating func retarget() {
        let oldEpoch = epoch
        epoch = oldEpoch.nextEpoch
        var sorted = Array(members.values)
        if !memberByInstance.isEmpty { sorted.sort { ($0.lastingName, $0.id) < ($1.lastingName, $1.id) } }
        var used: [SharedPattern?] = []
        for member in sorted where used.last != .some(member.kafka?.sharedPattern) {
            used.append(member.kafka?.sharedPattern)
        }
        patterns.keep(Set(used.compactMap(\.self))) { [topics] in topics[$0] != nil }
        var layouts: [TopicLayout] = []
        for layout in topics.values.sorted(by: { ($0.id, $0.name) < ($1.id, $1.name) })
        where layouts.last?.id != layout.id { layouts.append(layout) }
        let subscribers = subscribers(of: layouts, among: sorted)
        for (layout, members) in zip(layouts, subscribers) where members.isEmpty { topics[layout.name] = nil }
        let task = AssignmentTask(topics: layouts, subscribers: subscribers, previous: sorted.map(\.target))
        let targets = task.assign(assignor)
        let changed = sorted.indices.filter { sorted[$0].target != targets[$0] || sorted[$0].isAway }
        members.update { [epoch] in $0.follow(from: oldEpoch, to: epoch) }
        // These keep their epoch until their next heartbeat.
        for place in changed {
            var next = sorted[place]
            next.target = targets[place]
            if next.isAway { next.goAway() }
            replace(sorted[place], with: next)
        }
    }

    /// Returns each topic's subscribers as places in `sorted`. Topics with the same subscribers share one array, so the
    /// work grows with the distinct subscriptions, not with members times topics.
    private func subscribers(of layouts: [TopicLayout], among sorted: [ConsumerMember]) -> [[Int]] {
        let numbers = Dictionary(uniqueKeysWithValues: layouts.enumerated().map { ($1.name, $0) })
        var cohortNumbers: [Subscription: Int] = [:]
        var cohorts: [[Int]] = []
        var cohortsByTopic = [[Int]](repeating: [], count: layouts.count)
        var cohort = 0
        for (place, member) in sorted.enumerated() {
            let subscription = member.subscription
            if place == 0 || subscription != sorted[place - 1].subscription {
                cohort = cohortNumbers[subscription] ?? cohorts.count
            }
            if cohort == cohorts.count {
                cohortNumbers[subscription] = cohort
                cohorts.append([])
                for topic in topics(of: subscription).compactMap({ numbers[$0] }) {
                    cohortsByTopic[topic].append(cohort)
                }
            }
            cohorts[cohort].append(place)
        }
        var merged: [[Int]: [Int]] = [:]
        return cohortsByTopic.map { readers in
            let places = merged[readers] ?? readers.flatMap { cohorts[$0] }.sorted()
            merged[readers] = places
            return places
        }
    }
}

extension ConsumerMember {
    fileprivate var subscriptionBytes: Int { subscribed.reduce(kafka?.byteCount ?? 0) { $0 + $1.utf8.count + 4 } }
}

extension ConsumerMembership: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.put(epoch, topics.values.sorted { $0.name < $1.name }, UInt32(members.count))
        var previous: ConsumerMember?
        for member in members.values {
            member.write(to: &writer, after: previous)
            previous = member
        }
    }

    var hasKafkaMembers: Bool { members.values.contains { $0.kafka != nil } }

    /// Writes the members' Kafka fields, in the order of the members. Version 2 of a group's record has them after the
    /// members.
    func writeKafkaMembers(to writer: inout ByteWriter) {
        for member in members.values { writer.put(member.kafka, member.gained) }
    }

    mutating func readKafkaMembers(from reader: inout ByteReader) -> Bool {
        for id in members.values.map(\.id) {
            guard let (member, gained) = reader.take(KafkaMember?.self, PartitionSet.self) else { return false }
            members[id]?.kafka = member
            members[id]?.gained = gained
        }
        return true
    }

    /// Refuses members that own the same partition.
    init?(from reader: inout ByteReader) {
        guard let epoch = Int32(from: &reader), let topics = [TopicLayout](from: &reader),
            let count = UInt32(from: &reader)
        else { return nil }
        self.init(epoch: epoch)
        for layout in topics { self.topics[layout.name] = layout }
        var previous: ConsumerMember?
        for _ in 0..<count {
            guard let member = ConsumerMember(from: &reader, after: previous), members[member.id] == nil,
                owned.isDisjoint(with: member.owned.elements)
            else { return nil }
            replace(nil, with: member)
            previous = member
        }
    }
}

// MARK: - A record for each member

extension ConsumerMembership {
    /// Writes all but the members, for version 3 of a group's record.
    func writeWithoutMembers(to writer: inout ByteWriter) {
        writer.put(epoch, topics.values.sorted { $0.name < $1.name }, patterns)
    }

    init?(withoutMembersFrom reader: inout ByteReader) {
        guard let (epoch, topics, patterns) = reader.take(Int32.self, [TopicLayout].self, SharedPatterns.self) else {
            return nil
        }
        self.init(epoch: epoch)
        for layout in topics { self.topics[layout.name] = layout }
        (self.patterns, hasMemberRecords) = (patterns, true)
    }

    /// Whether both have member records, and differ at most in those.
    func differsOnlyInMembers(from other: Self) -> Bool {
        hasMemberRecords && other.hasMemberRecords && epoch == other.epoch && topics == other.topics
            && patterns == other.patterns
    }

    /// Adds a member from its record. Returns false if the record is malformed, or does not fit the other members.
    mutating func load(member id: String, record: [UInt8]) -> Bool {
        guard hasMemberRecords, var member = ConsumerMember(record: record, groupEpoch: epoch), member.id == id,
            members[id] == nil, member.instanceID.flatMap({ memberByInstance[$0] }) == nil,
            owned.isDisjoint(with: member.owned.elements)
        else { return false }
        member.shareSubscription(with: members.values)
        replace(nil, with: member)
        return true
    }

    /// Whether each partition is in one member's target. It may not be after a salvage has lost a member's record.
    var hasWholeTarget: Bool {
        let targets = members.values.flatMap(\.target.elements)
        return Set(targets).count == targets.count
            && targets.count == topics.values.reduce(0) { $0 + Int($1.partitions) }
    }

    /// The records of the members that differ from those of `old`, by id. Nil deletes a record.
    func memberRecords(changedSince old: Self) -> [(id: String, record: [UInt8]?)] {
        guard hasMemberRecords else { return [] }
        var changes: [(id: String, record: [UInt8]?)] = []
        let before = old.hasMemberRecords ? old.members : MemberTable()
        // A record depends on the group's epoch too.
        members.compare(with: before, all: epoch != old.epoch) { was, now in
            var earlier = was?.stored(groupEpoch: old.epoch)
            // Equal Unicode strings may differ in their bytes, and so in their keys.
            if let was, now?.id.utf8.elementsEqual(was.id.utf8) != true {
                changes.append((was.id, nil))
                earlier = nil
            }
            if let now = now?.stored(groupEpoch: epoch), now != earlier { changes.append((now.id, now.record)) }
        }
        return changes.sorted { $0.id.utf8.lexicographicallyPrecedes($1.id.utf8) }
    }
}
