// The rules of transactional ids and of held offsets, command by command. Every command goes through its bytes, and
// every state is compared with the one that its records load to.
import SuiteTraits
import Testing

@testable import ConsumerGroups

private struct Desk {
    var ids = TransactionCoordinator()
    var groups = GroupCoordinator(limits: GroupLimits())
    var settings: CoordinatorSettings?
    private var records: [[UInt8]: [UInt8]] = [:]

    @discardableResult
    mutating func apply(_ command: TransactionCommand) -> TransactionAnswer {
        #expect(TransactionCommand(command.encoded[...]) == command)
        var answer = TransactionAnswer.number(0)
        switch command {
        case .holdOffsets(let commit, let transaction, let epoch):
            answer = groups.hold(commit, in: transaction, epoch: epoch)
        case .mark(let transaction, let commits): groups.mark(transaction, commits: commits)
        default: answer = ids.apply(command, under: settings)
        }
        let changes = ids.drainChanges() + groups.drainChanges()
        if answer.reason != nil { #expect(changes.isEmpty) }
        for change in changes { records[change.key] = change.value }
        return answer
    }

    mutating func restart() throws {
        for change in ids.drainChanges() + groups.drainChanges() { records[change.key] = change.value }
        var loaded = TransactionCoordinator()
        for (key, value) in records where TransactionCoordinator.owns(key: key) {
            try loaded.load(key: key, value: value)
        }
        #expect(Set(loaded.all) == Set(ids.all) && loaded.cuts == ids.cuts && loaded.unfinished == ids.unfinished)
        let others = records.filter { !TransactionCoordinator.owns(key: $0.key) }.map { (key: $0.key, value: $0.value) }
        let loadedGroups = try GroupCoordinator(limits: GroupLimits(), records: others)
        #expect(loadedGroups.heldTransactions == groups.heldTransactions)
        (ids, groups) = (loaded, loadedGroups)
    }

    mutating func take(
        _ id: String = "a", after former: TransactionalProducer? = nil, spareID: Int64 = 16
    ) throws -> TransactionalProducer {
        let caller = former ?? TransactionalProducer(id: id, producerID: -1, epoch: -1)
        try #require(apply(.initProducer(caller: caller, timeoutMs: 1000, spareID: spareID, time: 0)).reason == nil)
        return try #require(ids[id]?.producer)
    }

    @discardableResult
    mutating func add(_ producer: TransactionalProducer, marked: UInt64 = 0) -> TransactionAnswer {
        apply(.add([events], to: producer, marked: marked, time: 10))
    }

    @discardableResult
    mutating func hold(_ offset: UInt64, by id: Int64, number: UInt64 = 1) -> TransactionAnswer {
        apply(.holdOffsets(commit(offset), TransactionNumber(producerID: id, number: number), epoch: 0))
    }

    mutating func mark(_ id: Int64, number: UInt64 = 1, commits: Bool) {
        apply(.mark(TransactionNumber(producerID: id, number: number), commits: commits))
    }

    var offset: UInt64? { groups.committedOffset(of: "g", events)?.value.offset }
}

private let events = TopicPartition(topic: 7, partition: 0)

private func commit(_ offset: UInt64) -> OffsetCommit {
    OffsetCommit(group: "g", offsets: [OffsetToCommit(partition: events, topicName: "events", offset: offset)], time: 5)
}

extension TransactionAnswer {
    fileprivate var reason: TransactionRefusal.Reason? { if case .refused(let why) = self { why.reason } else { nil } }
}

@Suite(.shared) struct TransactionCoordinatorTests {
    @Test func aDecisionNeverChangesAndTheNextTransactionWaitsForItsMarkers() throws {
        var desk = Desk()
        let producer = try desk.take()
        #expect(desk.apply(.end(producer, number: 0, commits: true, time: 0)).reason == .invalidState)
        #expect(desk.add(producer) == .number(1))
        #expect(desk.ids.answer(.number(producerID: 16, epoch: 0, events)) == .number(1))
        #expect(desk.apply(.end(producer, number: 1, commits: true, time: 0)) == .number(1))
        try desk.restart()
        #expect(desk.apply(.end(producer, number: 1, commits: true, time: 0)) == .number(1))
        #expect(desk.apply(.end(producer, number: 1, commits: false, time: 0)).reason == .invalidState)
        #expect(desk.ids.answer(.number(producerID: 16, epoch: 0, events)).reason == .invalidState)
        #expect(desk.ids.answer(.awaitsMarker(producerID: 16, epoch: 0, events)) == .number(1))
        #expect(desk.add(producer).reason == .concurrent)
        #expect(desk.add(producer, marked: 1) == .number(2))
        #expect(desk.apply(.end(producer, number: 1, commits: true, time: 0)).reason == .invalidState)
    }

    @Test func aNewInstanceFencesTheOldOneAndARepeatedCallGetsTheSameEpoch() throws {
        var desk = Desk()
        let first = try desk.take()
        desk.add(first)
        let second = try desk.take(after: first)
        #expect(second.epoch == 1 && desk.ids["a"]?.decision?.epoch == 1 && desk.ids["a"]?.decision?.commits == false)
        #expect(try desk.take(after: first) == second)
        #expect(desk.add(first).reason == .fenced)
        _ = try desk.take()
        #expect(desk.apply(.initProducer(caller: first, timeoutMs: 1, spareID: -1, time: 0)).reason == .fenced)
        #expect(desk.apply(.initProducer(caller: second, timeoutMs: 1, spareID: -1, time: 0)).reason == .fenced)
    }

    @Test func theLastEpochGivesANewProducerIDAndTheOldOneStillGetsItsMarkers() throws {
        var desk = Desk()
        var producer = try desk.take()
        while producer.epoch < .max - 1 {
            _ = desk.ids.apply(.initProducer(caller: producer, timeoutMs: 1, spareID: -1, time: 0))
            producer = try #require(desk.ids["a"]?.producer)
        }
        desk.add(producer)
        #expect(desk.apply(.initProducer(caller: producer, timeoutMs: 1, spareID: -1, time: 0)).reason == .concurrent)
        let next = try desk.take(after: producer, spareID: 32)
        #expect(next.producerID == 32 && next.epoch == 0)
        try desk.restart()
        #expect(desk.ids["a"]?.decision?.transaction == TransactionNumber(producerID: 16, number: 1))
        #expect(desk.ids.answer(.awaitsMarker(producerID: 16, epoch: producer.epoch, events)) == .number(1))
        #expect(try desk.take(after: producer, spareID: 48) == next)
    }

    @Test func aTimeoutAbortsAndAnUnusedIDIsForgotten() throws {
        var desk = Desk()
        let producer = try desk.take()
        desk.add(producer)
        desk.apply(.tick(time: 1009, marked: [], expiresIDs: false))
        #expect(desk.ids["a"]?.isOpen == true)
        let week = TransactionLimits.idRetentionMs + 10
        desk.apply(.tick(time: week, marked: [], expiresIDs: true))
        #expect(desk.ids["a"]?.state(isMarked: false) == .aborting && desk.ids.timeoutCount == 1)
        #expect(desk.apply(.end(producer, number: 1, commits: true, time: 0)).reason == .fenced)
        desk.apply(.tick(time: week, marked: [TransactionNumber(producerID: 16, number: 1)], expiresIDs: true))
        try desk.restart()
        #expect(desk.add(producer).reason == .unknownProducer)
    }

    @Test func eachBoundIsRefusedAtOnce() throws {
        var desk = Desk()
        func caller(_ id: String) -> TransactionalProducer { TransactionalProducer(id: id, producerID: -1, epoch: -1) }
        for (id, timeout, reason) in [
            ("", 1, TransactionRefusal.Reason.invalidRequest), (String(repeating: "a", count: 513), 1, .invalidRequest),
            ("a", 0, .invalidTimeout), ("a", Int32(900_001), .invalidTimeout),
        ] {
            #expect(
                desk.apply(.initProducer(caller: caller(id), timeoutMs: timeout, spareID: 0, time: 0)).reason == reason)
        }
        let all = try (0..<TransactionLimits.idsMax).map { try desk.take("\($0)", spareID: Int64($0) * 16) }
        #expect(
            desk.apply(.initProducer(caller: caller("a"), timeoutMs: 1, spareID: 1, time: 0)).reason == .policyViolation
        )
        let many = (0...UInt32(TransactionLimits.participantsMax)).map { TopicPartition(topic: 1, partition: $0) }
        #expect(desk.apply(.add(many, to: all[0], marked: 0, time: 0)).reason == .policyViolation)
        for producer in all.prefix(TransactionLimits.openMax) { #expect(desk.add(producer) == .number(1)) }
        #expect(desk.add(all[TransactionLimits.openMax]).reason == .policyViolation)
        #expect(desk.add(all[0]) == .number(1))
    }

    @Test func aNewIDEvictsTheOldestIdleOnesAndNoOpenOne() throws {
        var desk = Desk()
        desk.settings = CoordinatorSettings()
        let open = try desk.take("open", spareID: 0)
        desk.add(open)
        for number in 1...TransactionLimits.idsMax {
            let caller = TransactionalProducer(id: "\(number)", producerID: -1, epoch: -1)
            let time = UInt64(100 + number)
            try #require(
                desk.apply(.initProducer(caller: caller, timeoutMs: 1, spareID: Int64(number), time: time)).reason
                    == nil)
        }
        try desk.restart()
        let last = TransactionLimits.evictedIDs
        #expect(desk.ids["open"]?.isOpen == true && desk.ids["\(last)"] == nil && desk.ids["\(last + 1)"] != nil)
        #expect(desk.ids.all.count == TransactionLimits.idsMax - last + 1)
    }

    @Test func aLeadersSettingsHaveTheseBytes() {
        let bytes = CoordinatorSettings().encoded(before: [9])
        #expect(bytes == [12, 0x40, 0x77, 0x1b, 0, 0xa0, 0xbb, 0x0d, 0, 0, 0x84, 0x0c, 0x24, 0, 0, 0, 0, 9])
        var (whole, cut) = (bytes[...], bytes[..<16])
        #expect(CoordinatorSettings(removingFrom: &whole) == CoordinatorSettings() && whole == [9])
        #expect(CoordinatorSettings(removingFrom: &cut) == nil)
    }

    @Test func aNewGroupEvictsTheIdleOneThatWouldExpireFirst() {
        var limits = GroupLimits()
        limits.groupsMax = 2
        var groups = GroupCoordinator(limits: limits)
        func isTaken(_ name: String, at time: UInt64) -> Bool {
            let offsets = [OffsetToCommit(partition: events, topicName: "events", offset: 1)]
            return (try? groups.apply(.commitOffsets(OffsetCommit(group: name, offsets: offsets, time: time))).get())
                != nil
        }
        let before = [isTaken("b", at: 1), isTaken("a", at: 2), isTaken("c", at: 3)]
        groups.adopt(CoordinatorSettings())
        let after = isTaken("c", at: 3)
        #expect(before == [true, true, false] && after && groups.groups.keys.sorted() == ["a", "c"])
    }

    @Test func twoSpellingsAreTwoIDs() throws {
        var desk = Desk()
        let (one, other) = (try desk.take("\u{e9}"), try desk.take("e\u{301}", spareID: 32))
        #expect([one.producerID, other.producerID] == [16, 32] && other.epoch == 0)
    }

    @Test func aCutHoldsCommitsAndLaterOnesNameIt() throws {
        var desk = Desk()
        let producer = try desk.take()
        desk.add(producer)
        desk.apply(.cut(.hold, number: 9))
        #expect(desk.apply(.cut(.hold, number: 8)).reason == .invalidState)
        #expect(desk.apply(.end(producer, number: 1, commits: true, time: 0)).reason == .concurrent)
        #expect(desk.ids.answer(.commitsUnderWay(cut: 9)) == .number(0))
        desk.apply(.cut(.keep, number: 9))
        try desk.restart()
        desk.apply(.end(producer, number: 1, commits: true, time: 0))
        #expect(desk.ids["a"]?.decision?.cut == 9)
        #expect(
            desk.ids.answer(.hasCut(through: 9)).reason == nil && desk.ids.answer(.hasCut(through: 8)).reason != nil)
        desk.apply(.cut(.release, number: 9))
        #expect(desk.apply(.cut(.keep, number: 9)).reason == .invalidState)
        #expect(desk.apply(.cut(.hold, number: 9)).reason == .invalidState)
    }

    @Test func aRestoreKeepsOnlyTheCommitsThatLackMarkers() throws {
        var desk = Desk()
        let (committing, open) = (try desk.take("a"), try desk.take("b", spareID: 32))
        for producer in [committing, open] { desk.add(producer) }
        desk.apply(.end(committing, number: 1, commits: true, time: 0))
        desk.apply(.cut(.hold, number: 9))
        desk.ids.forget()
        try desk.restart()
        #expect(desk.ids.cuts.isEmpty && desk.ids.answer(.awaitsMarker(producerID: 32, epoch: 0, events)).reason != nil)
        #expect(desk.ids["a"]?.decision?.commits == true && desk.add(committing, marked: 1).reason == .fenced)
        #expect(try desk.take("a", spareID: 48).producerID == 48)
    }

    @Test func heldOffsetsCountOnlyAfterTheirCommit() throws {
        var desk = Desk()
        desk.hold(5, by: 16)
        try desk.restart()
        #expect(desk.offset == nil && desk.groups.heldOffsets(of: "g").map(\.offset) == [5])
        #expect(desk.groups.apply(.deleteGroup("g")) == .failure(.groupNotEmpty(group: "g", members: 1)))
        _ = desk.groups.apply(.tick(GroupTick(time: .max)))
        desk.mark(16, commits: true)
        #expect(desk.offset == 5 && desk.groups.heldOffsets(of: "g").isEmpty)
        desk.hold(9, by: 16, number: 2)
        desk.mark(16, number: 1, commits: true)
        #expect(desk.offset == 5, "a repeated marker does not end the next transaction")
        desk.mark(16, number: 2, commits: false)
        desk.mark(16, number: 3, commits: false)
        try desk.restart()
        for number: UInt64 in [2, 3] { #expect(desk.hold(9, by: 16, number: number).reason == .fenced) }
        #expect(desk.offset == 5 && desk.groups.heldTransactions.isEmpty)
    }

    @Test(arguments: [[16, 32], [32, 16]] as [[Int64]]) func theLaterCommitWins(order: [Int64]) throws {
        var desk = Desk()
        desk.hold(5, by: 16)
        try desk.restart()
        desk.hold(6, by: 32)
        for id in order { desk.mark(id, commits: true) }
        #expect(desk.offset == 6)
        desk.hold(7, by: 16, number: 2)
        _ = desk.groups.apply(.commitOffsets(commit(8)))
        desk.mark(16, number: 2, commits: true)
        #expect(desk.offset == 8)
    }

    @Test func commandsHaveTheirDocumentedBytesAndNoPrefixIsOne() {
        let producer = TransactionalProducer(id: "a", producerID: 16, epoch: 2)
        let bytes = TransactionCommand.end(producer, number: 3, commits: true, time: 4).encoded
        func word(_ value: UInt8) -> [UInt8] { [value, 0, 0, 0, 0, 0, 0, 0] }
        #expect(bytes == [[34, 1, 0, 0, 0, 97], word(16), [2, 0], word(3), [1], word(4)].flatMap { $0 })
        for count in 0..<bytes.count { #expect(TransactionCommand(bytes[..<count]) == nil) }
        #expect(TransactionCommand((bytes + [0])[...]) == nil)
        let question = TransactionQuestion.awaitsMarker(producerID: 16, epoch: 2, events)
        #expect(TransactionQuestion(question.encoded[...]) == question)
    }
}
