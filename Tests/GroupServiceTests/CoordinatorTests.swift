// A coordinator can reload its state from its store. Its leader never confirms a member's heartbeat while a tick that
// removes the member is in flight.
import Cluster
import ConsumerGroups
import FileIO
import SegmentedLog
import SimulatedIO
import Storage
import SuiteTraits
import Synchronization
import Testing

@testable import GroupService

private final class TestClock: Sendable {
    private let time = Mutex<UInt64>(1_000_000_000)
    var nanoseconds: UInt64 { time.withLock { $0 } }
    func advance(milliseconds: UInt64) { time.withLock { $0 += milliseconds * 1_000_000 } }
}

/// A coordinator on a simulated disk, fed entry by entry.
private final class Bench {
    let disk = SimulatedFileSystem(seed: 1)
    let store: any StorageEngine
    let coordinator: Coordinator
    let machine: GroupsMachine
    private(set) var index: UInt64 = 0
    let clock = TestClock()

    init(kind: StorageEngineKind = .lsm, groupsMax: Int = GroupLimits().groupsMax) throws {
        var options = StoreOptions()
        options.lsm.memtableBytes = 64 << 10
        store = try openStore(kind: kind, directory: "groups", fileSystem: disk, options: options)
        let clock = clock
        var limits = GroupLimits()
        limits.groupsMax = groupsMax
        coordinator = try Coordinator(number: 3, group: GroupID(rawValue: 20), store: store, limits: limits) {
            clock.nanoseconds
        }
        machine = GroupsMachine(coordinator: coordinator)
    }

    @discardableResult
    func apply(_ payload: [UInt8], term: UInt64 = 1) throws -> Result<UInt64, RequestError> {
        index += 1
        let header = FrameHeader(
            kind: .command, payloadCount: UInt32(payload.count), recordCount: 0, index: index, term: term,
            baseOffset: 0)
        return try machine.apply(CommittedEntry(header: header, payload: payload[...]))
    }

    @discardableResult
    func apply(_ command: GroupCommand, term: UInt64 = 1) throws -> Result<UInt64, RequestError> {
        try apply(command.encoded, term: term)
    }

    func join(_ member: String, time: UInt64) throws {
        var heartbeat = GroupHeartbeat(group: "g", memberID: member, memberEpoch: 0, time: time)
        heartbeat.subscribedTopics = ["events"]
        heartbeat.topics = [TopicLayout(name: "events", id: 7, partitions: 4)]
        #expect(try apply(.heartbeat(heartbeat)) == .success(index))
    }

    func commit(_ offset: UInt64, partition: UInt32 = 0, group: String = "simple", time: UInt64) throws {
        let place = OffsetToCommit(
            partition: TopicPartition(topic: 7, partition: partition), topicName: "events", offset: offset)
        #expect(
            try apply(.commitOffsets(OffsetCommit(group: group, offsets: [place], time: time))) == .success(index))
    }
}

extension Bench {
    static let week: UInt64 = TransactionLimits.idRetentionMs

    func encoded(_ command: TransactionCommand) -> [UInt8] {
        var settings = CoordinatorSettings()
        settings.archivesIDs = true
        return settings.encoded(before: command.encoded)
    }

    /// The reason of a refusal; nil after a success.
    @discardableResult
    func refusal(of command: TransactionCommand) throws -> TransactionRefusal.Reason? {
        guard case .failure(let error) = try apply(encoded(command)) else { return nil }
        let reason: TransactionRefusal.Reason = try #require(error.transactionRefusal)
        return reason
    }

    func taking(_ id: String, as producerID: Int64, time: UInt64) -> TransactionCommand {
        .initProducer(
            caller: TransactionalProducer(id: id, producerID: -1, epoch: -1), timeoutMs: 60_000, spareID: producerID,
            time: time)
    }

    /// Commits a transaction of the id "job" at time 20, and takes so many other ids that it leaves memory.
    /// - Parameter last: a command for the end of the entry that evicts it.
    func commitAndEvict(before last: TransactionCommand? = nil) throws -> TransactionalProducer {
        let producer = TransactionalProducer(id: "job", producerID: 3, epoch: 0)
        try refusal(of: taking("job", as: 3, time: 1))
        try refusal(of: .add([TopicPartition(topic: 7, partition: 0)], to: producer, marked: 0, time: 10))
        try refusal(of: .end(producer, number: 1, commits: true, time: 20))
        try refusal(of: .tick(time: 21, marked: [TransactionNumber(producerID: 3, number: 1)], expiresIDs: false))
        let others = (1...TransactionLimits.idsMax).map { taking("\($0)", as: Int64(16 * $0 + 3), time: 100) }
        try apply(JoinedCommands.join((others + [last].compactMap(\.self)).map(encoded)))
        try #require(coordinator.desk.withLock { $0.transactions["job"] == nil } == (last == nil))
        return producer
    }

    var archivedRecords: Int {
        get throws { try store.scan(from: IDArchive.keys.from, to: IDArchive.keys.to, limit: .max).count }
    }
}

@Suite(.shared) struct ArchivedIDTests {
    @Test(arguments: StorageEngineKind.allCases)
    func anOutcomeIsKnownAfterItsIDHasLeftMemory(kind: StorageEngineKind) throws {
        let bench = try Bench(kind: kind)
        let producer = try bench.commitAndEvict()
        bench.coordinator.outdate()
        #expect(try bench.coordinator.transactionalID("job")?.state(isMarked: true) == .committed)
        #expect(bench.coordinator.desk.withLock { $0.transactions.idCount } <= TransactionLimits.idsMax)
        #expect(try bench.refusal(of: .end(producer, number: 0, commits: true, time: Bench.week + 19)) == nil)
        #expect(try bench.refusal(of: .end(producer, number: 0, commits: false, time: 0)) == .invalidState)
        #expect(try bench.archivedRecords == 2 * (TransactionLimits.evictedIDs - 1))
    }

    @Test(arguments: StorageEngineKind.allCases)
    func archivedIDsAreListedOrRefused(kind: StorageEngineKind) throws {
        let bench = try Bench(kind: kind)
        _ = try bench.commitAndEvict()
        let (coordinator, archived) = (bench.coordinator, TransactionLimits.evictedIDs)
        let all = try coordinator.transactionalIDs(limit: archived) { _ in true }
        #expect(all?.count == TransactionLimits.idsMax + 1)
        #expect(try coordinator.transactionalIDs(limit: archived - 1) { _ in true }?.count == nil)
        let one = try coordinator.transactionalIDs(limit: 1) { $0.producer.producerID == 3 }
        #expect(one?.map(\.producer.id) == ["job"])
    }

    @Test func aNewInstanceFencesTheArchivedOne() throws {
        let bench = try Bench()
        let producer = try bench.commitAndEvict()
        #expect(try bench.apply(bench.encoded(bench.taking("job", as: 1 << 30, time: 200))) == .success(1))
        #expect(try bench.refusal(of: .add([], to: producer, marked: 0, time: 201)) == .fenced)
    }

    @Test func theEntryThatEvictsAnIDCanAskForIt() throws {
        let bench = try Bench()
        let producer = TransactionalProducer(id: "job", producerID: 3, epoch: 0)
        _ = try bench.commitAndEvict(before: .end(producer, number: 0, commits: true, time: 100))
        #expect(bench.machine.answers.last == .success(1))
    }

    @Test func archivedIDsExpireAndLeaveTheDisk() throws {
        let bench = try Bench()
        let producer = try bench.commitAndEvict()
        bench.coordinator.outdate()
        #expect(
            try bench.refusal(of: .end(producer, number: 0, commits: true, time: Bench.week + 20)) == .unknownProducer)
        #expect(try bench.archivedRecords == 2 * (TransactionLimits.evictedIDs - 1))
        try bench.refusal(of: .tick(time: Bench.week + 100, marked: [], expiresIDs: false))
        #expect(try bench.archivedRecords == 0)
        #expect(bench.coordinator.desk.withLock { !$0.transactions.archive.needsSweep(at: .max) })
    }

    @Test func aRestoreMakesArchivedIDsVoid() throws {
        let bench = try Bench()
        let producer = try bench.commitAndEvict()
        let position = LogPosition(index: bench.index + 1, term: 1)
        #expect(try bench.coordinator.reconcile(ends: { _ in nil }, epoch: 1000, at: position))
        let loaded = try Coordinator(number: 3, group: GroupID(rawValue: 20), store: bench.store) { 0 }
        #expect(try loaded.transactionalID(producer.id) == nil)
    }
}

@Suite(.shared) struct ArchivedGroupTests {
    private static func encoded(_ command: GroupCommand, retentionMs: UInt64 = 1000) -> [UInt8] {
        var settings = CoordinatorSettings()
        (settings.archivesGroups, settings.retentionMs) = (true, retentionMs)
        return settings.encoded(before: command.encoded)
    }

    private static func commit(_ group: String, _ offset: UInt64, partition: UInt32 = 0, time: UInt64) -> [UInt8] {
        let place = TopicPartition(topic: 7, partition: partition)
        let offsets = [OffsetToCommit(partition: place, topicName: "events", offset: offset)]
        return encoded(.commitOffsets(OffsetCommit(group: group, offsets: offsets, time: time)))
    }

    private static func offsets(of group: String, _ bench: Bench) throws -> [UInt64] {
        try bench.coordinator.read(about: group) { $0.committedOffsets(of: group).map(\.value.offset) }
    }

    private static func names(_ bench: Bench) throws -> [String] {
        try bench.coordinator.describeAll().map(\.name).sorted()
    }

    /// The groups "a" to "d" have committed the offset 40 at the times 1 to 4. Only "c" and "d" are in memory.
    private static func crowded() throws -> Bench {
        let bench = try Bench(groupsMax: 2)
        for (place, name) in ["a", "b", "c", "d"].enumerated() {
            try bench.apply(commit(name, 40, time: UInt64(place + 1)))
        }
        bench.coordinator.outdate()
        let inMemory = try bench.coordinator.read { $0.groupNames }
        try #require(inMemory == ["c", "d"])
        return bench
    }

    @Test func anEvictedGroupKeepsItsOffsets() throws {
        let bench = try Self.crowded()
        #expect(try Self.offsets(of: "a", bench) == [40])
        try bench.apply(Self.commit("a", 7, partition: 1, time: 5))
        bench.coordinator.outdate()
        #expect(try Self.offsets(of: "a", bench) == [40, 7])
        #expect(try Self.offsets(of: "c", bench) == [40])
        #expect(try Self.names(bench) == ["a", "b", "c", "d"])
    }

    @Test func theEntryThatEvictsAGroupCanAskForIt() throws {
        let bench = try Self.crowded()
        try bench.apply(
            JoinedCommands.join([Self.commit("e", 1, time: 5), Self.commit("c", 7, partition: 1, time: 6)]))
        #expect(try Self.offsets(of: "c", bench) == [40, 7])
        #expect(try Self.names(bench) == ["a", "b", "c", "d", "e"])
    }

    @Test func anArchivedGroupCanBeDeleted() throws {
        let bench = try Self.crowded()
        #expect(try bench.apply(Self.encoded(.deleteGroup("a"))) == .success(5))
        #expect(try Self.offsets(of: "a", bench).isEmpty)
        #expect(try Self.names(bench) == ["b", "c", "d"])
    }

    @Test func archivedGroupsExpireByThePresentRetention() throws {
        let bench = try Self.crowded()
        #expect(try bench.coordinator.read { $0.nextDeadline } == 1001)
        try bench.apply(Self.encoded(.tick(GroupTick(time: 1001))))
        #expect(try Self.names(bench) == ["b", "c", "d"])
        try bench.apply(Self.encoded(.tick(GroupTick(time: 1500)), retentionMs: 2000))
        #expect(try Self.offsets(of: "b", bench) == [40])
        try bench.apply(Self.encoded(.tick(GroupTick(time: 2004)), retentionMs: 2000))
        #expect(try bench.store.scan(from: [], to: nil, limit: 10).map(\.key) == [[UInt8(ascii: "t")]])
    }

    @Test func aRestoreLowersArchivedOffsets() throws {
        let bench = try Self.crowded()
        #expect(try bench.coordinator.reconcile(ends: { _ in 30 }, epoch: 0, at: LogPosition(index: 5, term: 1)))
        #expect(try Self.offsets(of: "a", bench) == [30])
    }

    @Test func aGroupStaysArchivedWhileAllInMemoryHaveMembers() throws {
        let bench = try Self.crowded()
        for group in ["c", "d"] {
            let heartbeat = GroupHeartbeat(
                group: group, memberID: "m", memberEpoch: 0, time: 5, subscribedTopics: ["events"])
            try bench.apply(Self.encoded(.heartbeat(heartbeat)))
        }
        let refusal = RequestError(GroupError.limitExceeded("consumer groups", max: 2))
        #expect(try bench.apply(Self.commit("a", 41, time: 6)) == .failure(refusal))
        #expect(try Self.offsets(of: "a", bench) == [40])
    }
}

extension Coordinator {
    fileprivate var description: [GroupDescription] { get throws { try read { $0.allGroups } } }
}

@Suite(.shared) struct CoordinatorTests {
    @Test(arguments: StorageEngineKind.allCases)
    func theStateSurvivesInTheStore(kind: StorageEngineKind) throws {
        let bench = try Bench(kind: kind)
        try bench.join("a", time: 10)
        try bench.join("b", time: 20)
        for offset in UInt64(1)...5_000 {
            try bench.commit(offset, partition: UInt32(offset % 4_500), time: 30 + offset)
        }
        try bench.store.flush()
        bench.store.close()
        let again = try openStore(kind: kind, directory: "groups", fileSystem: bench.disk)
        let loaded = try Coordinator(number: 3, group: GroupID(rawValue: 20), store: again) { 0 }
        #expect(again.applied.index == bench.index)
        #expect(try loaded.description == bench.coordinator.description)
        #expect(try loaded.read { $0.committedOffsets(of: "simple").count } == 4_500)
        // Time goes on from the newest entry, not from 0.
        loaded.note(term: 9)
        #expect(try loaded.lead(term: 9) { $1.time } == 5_030)
    }

    @Test func aRefusalAndAnUnreadableCommandChangeNothing() throws {
        let bench = try Bench()
        try bench.join("a", time: 10)
        let before = try bench.coordinator.description
        guard case .failure(.invalid(let kind, _)) = try bench.apply(.deleteGroup("g")) else {
            Issue.record("a group with members was deleted")
            return
        }
        #expect(kind.groupErrorCode == 68)
        #expect(throws: RequestError.self) { try bench.apply([77, 1, 2]).get() }
        #expect(bench.machine.validate([77, 1, 2]) != nil)
        #expect(try bench.coordinator.description == before)
        #expect(bench.store.applied.index == bench.index)
    }

    /// Docs/Formats/consumer-groups.md, tag 11.
    @Test func commandsThatCameTogetherAreAnsweredOneByOne() throws {
        let (bench, alone) = (try Bench(), try Bench())
        try bench.join("a", time: 10)
        try alone.join("a", time: 10)
        let offset = OffsetToCommit(partition: TopicPartition(topic: 7, partition: 0), topicName: "events", offset: 3)
        let commands: [GroupCommand] = [
            .commitOffsets(OffsetCommit(group: "g", memberID: "a", epoch: 1, offsets: [offset], time: 20)),
            .deleteGroup("g"),
            .commitOffsets(OffsetCommit(group: "other", offsets: [offset], time: 15)),
        ]
        let joined = try #require(bench.machine.join(commands.map(\.encoded)))
        #expect(joined.prefix(5) == [11, 3, 0, 0, 0])
        try bench.apply(joined)
        let answers = try commands.map { try alone.apply($0) }
        #expect(bench.machine.answers.map { (try? $0.get()) != nil } == answers.map { (try? $0.get()) != nil })
        #expect(bench.machine.answers.map { (try? $0.get()) != nil } == [true, false, true])
        #expect(try bench.coordinator.description == alone.coordinator.description)
        for group in ["g", "other"] {
            let read = { (bench: Bench) in try bench.coordinator.read { $0.committedOffsets(of: group) } }
            #expect(try read(bench) == read(alone))
        }
        // An unreadable command in a joined entry changes nothing. Neither does a truncated entry.
        try bench.apply(try #require(bench.machine.join([[77], commands[0].encoded])))
        #expect(bench.machine.answers.map { (try? $0.get()) != nil } == [false, true])
        #expect(throws: RequestError.self) { try bench.apply(Array(joined.dropLast())).get() }
    }

    @Test func aReceivedStoreTakesThePlaceOfTheState() throws {
        let (sender, receiver) = (try Bench(), try Bench())
        try sender.join("a", time: 10)
        try receiver.join("old", time: 10)
        let switchable = SwitchableStore(receiver.store)
        let coordinator = try Coordinator(number: 3, group: GroupID(rawValue: 20), store: switchable) { 0 }
        let machine = GroupsMachine(coordinator: coordinator)
        try switchable.replace { () throws(StorageError) in sender.store }
        #expect(try coordinator.read { $0.group("g")?.members.map(\.id) } == ["old"])
        machine.didInstallSnapshot(through: 1)
        #expect(try coordinator.read { $0.group("g")?.members.map(\.id) } == ["a"])
    }

    @Test func aLeaderWaitsForItsOwnEntry() throws {
        let bench = try Bench()
        try bench.join("a", time: 10)
        #expect(try bench.coordinator.lead(term: 2) { _, _ in true } == nil)
        bench.coordinator.note(term: 2)
        #expect(try bench.coordinator.lead(term: 2) { _, _ in true } == true)
    }

    @Test func aSilentMemberIsEndedByATick() throws {
        let bench = try Bench()
        let name = GroupMemberName(group: "g", member: "a")
        try bench.join("a", time: 10)
        try bench.join("b", time: 10)
        #expect(try bench.coordinator.lead(term: 1) { $1.dueTick(in: $0) } == .some(nil))
        bench.clock.advance(milliseconds: 6_000)
        _ = try bench.coordinator.lead(term: 1) { _, leadership in
            leadership.noteContact(GroupMemberName(group: "g", member: "b"), sessionTimeoutMs: 10_000)
        }
        bench.clock.advance(milliseconds: 5_000)
        let tick = try #require(try bench.coordinator.lead(term: 1) { $1.dueTick(in: $0) } ?? nil)
        #expect(tick.silent == [name])
        // The member counts as ending until the outcome of the tick is known.
        #expect(try bench.coordinator.lead(term: 1) { $1.isEnding(name) } == true)
        _ = try bench.coordinator.lead(term: 1) { $1.tickEnded(.failure(.unknown("no quorum"))) }
        #expect(try bench.coordinator.lead(term: 1) { $1.isEnding(name) } == true)
        // The refusal of a second tick says nothing about the first.
        bench.clock.advance(milliseconds: 100)
        _ = try bench.coordinator.lead(term: 1) { $1.dueTick(in: $0) }
        _ = try bench.coordinator.lead(term: 1) { $1.tickEnded(.failure(.unavailable("busy"))) }
        #expect(try bench.coordinator.lead(term: 1) { $1.isEnding(name) } == true)
        bench.clock.advance(milliseconds: 200)
        let repeated = try #require(try bench.coordinator.lead(term: 1) { $1.dueTick(in: $0) } ?? nil)
        #expect(repeated.silent == [name])
        try bench.apply(.tick(repeated))
        _ = try bench.coordinator.lead(term: 1) { $1.tickEnded(.success(1)) }
        #expect(try bench.coordinator.lead(term: 1) { $1.isEnding(name) } == false)
        #expect(try bench.coordinator.read { $0.group("g")?.members.map(\.id) } == ["b"])
    }

    @Test func aNewLeaderGivesEverybodyFullTime() throws {
        let bench = try Bench()
        try bench.join("a", time: 10)
        _ = try bench.coordinator.lead(term: 1) { _, _ in }
        bench.clock.advance(milliseconds: 9_000)
        bench.coordinator.note(term: 2)
        _ = try bench.coordinator.lead(term: 2) { _, _ in }
        bench.clock.advance(milliseconds: 9_000)
        #expect(try bench.coordinator.lead(term: 2) { $1.dueTick(in: $0) } == .some(nil))
        bench.clock.advance(milliseconds: 2_000)
        #expect(try bench.coordinator.lead(term: 2) { $1.dueTick(in: $0) } ?? nil != nil)
    }

    /// The mapping of groups to coordinators must never change. See Docs/Formats/consumer-groups.md.
    @Test func groupsKeepTheirPlaces() {
        #expect(["", "billing", "a"].map { Coordinator.number(for: $0, among: 16) } == [1, 14, 0])
        let places = Set((0..<1_000).map { Coordinator.number(for: "group-\($0)", among: 16) })
        #expect(places.count == 16)
    }
}
