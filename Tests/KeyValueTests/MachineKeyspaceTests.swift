// Tests the state machine's rules for keys with revisions: the switch, snapshots, sessions, leases, history and bounds.
import Storage
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster
@testable import KeyValue

private func put(
    _ key: UInt8, bytes: Int = 1, lease: Int64 = 0, expiry: KeyExpiry = .never, returnsPrevious: Bool = false
) -> TransactionStep {
    let value = [UInt8](repeating: 49, count: bytes)
    return .put(KeyPut(key: [key], value: value, expiry: expiry, lease: lease, returnsPrevious: returnsPrevious))
}

private func request(_ steps: TransactionStep...) -> KeyValueCommand.Action {
    .request(.transaction(KeyTransaction(then: steps)))
}

private func isUnavailable(_ answer: Result<UInt64, RequestError>) -> Bool {
    if case .failure(.unavailable) = answer { true } else { false }
}

private let bothEngines: [StorageEngineKind] = [.lsm, .hashlog]

@Suite(.shared) struct MachineKeyspaceTests {
    // MARK: the switch

    @Test(arguments: bothEngines)
    func theSwitchRewritesNothingAndRevisionsGoOn(engine: StorageEngineKind) throws {
        let replica = try KeyspaceReplica(engine)
        _ = try replica.apply(payload: CommandList.encode([KeyValueCommand(action: .openSession)]))
        let last = try replica.apply(payload: WriteBatch(writing: [([1], [52])]).bytes)[0].get()
        #expect(replica.machine.status.marker == nil && replica.machine.status.state == nil)
        try replica.apply(.maintenance(.tick))
        #expect(try replica.store.get([1]) == [52])
        #expect(try replica.records().map(\.modRevision) == [last])
        // Entries of a leader that does not know of the switch yet.
        #expect(try replica.apply(payload: WriteBatch(writing: [([2], [2])]).bytes) == [.success(last + 1)])
        let increment = CommandList.encode([KeyValueCommand(action: .increment(key: [1], by: 1))])
        #expect(try replica.apply(payload: increment) == [.success(5)])
        #expect(try replica.records().map(\.modRevision) == [last + 2, last + 1])
    }

    @Test func theLeaderStampsByWhatItKnowsOfTheStore() throws {
        let replica = try KeyspaceReplica()
        let batch = try WriteBatch(writing: [([1], [1])]).bytes
        let list = CommandList.encode([KeyValueCommand(action: .openSession)])
        func stamped(_ payload: [UInt8]) -> [UInt8] {
            var payload = payload
            replica.machine.stamp(&payload, baseOffset: 0, term: 1)
            return payload
        }
        #expect(stamped(batch) == batch && stamped(list) == list)
        try replica.apply(.maintenance(.tick))
        #expect(stamped(batch) == batch)
        #expect(CommandList.decode(stamped(list)[...])?.stamp.keyspace?.unixMilliseconds == 77)
        try replica.perform(.setHistory(isOn: true))
        #expect(CommandList.usesKeyspace(stamped(batch)))
        #expect(try replica.apply(payload: stamped(batch)) == [.success(2)])
    }

    @Test func aListOfTheFirstFormCannotHoldNewCommandsAndDamageNeverTraps() throws {
        let replica = try KeyspaceReplica(.hashlog)
        let list = replica.payload(
            [
                request(put(1)), .maintenance(.expire([DueKey(key: [1], deadline: 5)])),
                .maintenance(.expireLease(id: 1, renewal: 2)),
                .expiringWrite(try WriteBatch(writing: [([2], [2])]), milliseconds: 9),
            ].map { KeyValueCommand(action: $0) })
        #expect(CommandList.decode(list[...])?.commands.count == 4)
        #expect(CommandList.decode(([1] + list[1..<20] + list[36...])[...]) == nil)
        for place in list.indices {
            #expect(CommandList.decode(list[..<place]) == nil)
            var damaged = list
            damaged[place] ^= 0xFF
            _ = try replica.apply(payload: damaged)
        }
        try KeyValueMachine.check(replica.store)
    }

    @Test func onlyWritesThatNeedNoDiskStayOnTheHostsThread() throws {
        let replica = try KeyspaceReplica()
        try replica.apply(.maintenance(.tick))
        let (puts, deletes) = (
            try WriteBatch(writing: [([1], [1])]), try WriteBatch(writing: [([1], [1]), ([1], nil)])
        )
        func staysOnHost(_ payload: [UInt8]) -> Bool {
            replica.machine.appliesInMemory(replica.entry(payload, at: 99), after: 0)
        }
        func list(_ action: KeyValueCommand.Action) -> [UInt8] { replica.payload([KeyValueCommand(action: action)]) }
        let blind = [
            puts.bytes, list(.write(puts)), list(.expiringWrite(puts, milliseconds: 1)), list(.maintenance(.tick)),
            list(request(put(1, expiry: .after(milliseconds: 5)))),
        ]
        let named = [
            list(.write(try WriteBatch(writing: [([3], nil)]))), list(.increment(key: [3], by: 1)),
            list(request(.append(key: [3], suffix: [2]))),
        ]
        let increments = (0...KeyValueMachine.readingCommandsMax).map { _ in
            KeyValueCommand(action: .increment(key: [1], by: 1))
        }
        let long = [
            deletes.bytes, list(request(put(1, lease: 1))), list(.maintenance(.expire([]))),
            list(request(.range(RangeQuery(.span(from: [1], to: nil))))), replica.payload(increments),
            list(request(.overwrite(key: [1], offset: 1 << 20, bytes: [1]))),
            list(request(.append(key: [2], suffix: [2]))),
        ]
        // The large value ends a table's first block, which opening the store reads.
        try replica.run([put(1), put(2, bytes: 300 << 10), put(3)])
        #expect((blind + named).allSatisfy(staysOnHost))
        #expect(!long.contains(where: staysOnHost))
        try replica.restart(flush: true)
        try replica.run([put(4)])
        #expect(blind.allSatisfy(staysOnHost) && !named.contains(where: staysOnHost), "the key is in a table")
        try replica.perform(.setHistory(isOn: true))
        #expect(!(blind + named).contains(where: staysOnHost))
    }

    @Test func smallEditsOfALargeValueShareTheBytesOfOneTurn() throws {
        let replica = try KeyspaceReplica()
        try replica.run([put(1, bytes: 100 << 10)])
        let edit = replica.payload([KeyValueCommand(action: request(.append(key: [1], suffix: [2])))])
        let stays = [0, 100, 200, 0].map { replica.machine.appliesInMemory(replica.entry(edit, at: 99), after: $0) }
        #expect(stays == [true, true, false, true])
    }

    @Test func aSnapshotBringsTheMarkerAtOnceAndTheRestWithoutAnEntry() throws {
        let (leader, follower) = (try KeyspaceReplica(), try KeyspaceReplica())
        try leader.perform(.grantLease(id: 7, seconds: 1))
        try leader.run([put(1, lease: 7)])
        try follower.receive(from: leader) { #expect(follower.machine.status.marker == KeyspaceReplica.marker) }
        #expect(follower.machine.status.state == leader.machine.status.state)
        #expect(follower.machine.status.leaseMaintenance(at: 1001, limit: 9) == [.expireLease(id: 7, renewal: 1)])
        #expect(follower.events(from: 1) == nil)
        #expect(try follower.apply(payload: WriteBatch(writing: [([2], [2])]).bytes) == [.success(2)])
    }

    @Test func aLeaderThatStampedBeforeItCaughtUpKeepsItsClockRunning() {
        let nanoseconds = Mutex<UInt64>(0)
        let status = KeyspaceStatus { nanoseconds.withLock { $0 } }
        #expect(status.clusterTime(term: 2) == 0)
        status.saw(time: 3_600_000)
        #expect(status.clusterTime(term: 2) == 3_600_000)
        nanoseconds.withLock { $0 = 5_000_000 }
        #expect(status.clusterTime(term: 2) == 3_600_005)
    }

    // MARK: refusals and expiry

    @Test(arguments: bothEngines)
    func aKeyWhoseExpiryARefusalToldOfNeverReturns(engine: StorageEngineKind) throws {
        let replica = try KeyspaceReplica(engine)
        try replica.run([put(1, expiry: .after(milliseconds: 10))])
        replica.now += 11
        #expect(try replica.run([put(2), .put(KeyPut(key: [1], value: nil))]) == .refused(.keyNotFound))
        #expect(try replica.records().isEmpty)
    }

    @Test(arguments: bothEngines, [false, true])
    func aKeyThatIsRewrittenBlindlyHasFewDueRowsAndEndsOnTime(engine: StorageEngineKind, asRequest: Bool) throws {
        let replica = try KeyspaceReplica(engine)
        let life: Int64 = 3_600_000
        let write =
            asRequest
            ? request(put(1, expiry: .after(milliseconds: life)))
            : .expiringWrite(try WriteBatch(writing: [([1], [1])]), milliseconds: life)
        // Twenty times the time to live.
        for round in 0..<4000 {
            replica.now += 18_001
            try replica.apply(write)
            try replica.keepUp()
            if round.isMultiple(of: 500) { try #require(try replica.rowCount("due/") <= 20) }
        }
        let revision = try replica.keys().revision
        replica.now += life
        try replica.keepUp()
        #expect(try replica.records().count == 1)
        replica.now += 1
        try replica.keepUp()
        #expect(replica.events(from: revision + 1)?.map(\.kind) == [.delete])
        #expect(try replica.rowCount("due/") == 0)
    }

    @Test func aRoundedDueRowStandsForItsDeadline() {
        var times: Set<Int64> = []
        for key in UInt8.min...UInt8.max {
            for life: Int64 in [60_001, 86_400_000, .max - 5] {
                let rounded = DuePosition([key], deadline: 5 + life).rounded(at: 5)
                #expect((0...life / 8).contains(5 + life - rounded.deadline))
                #expect(rounded.deadline == 5 + life || rounded.mayStand(for: 5 + life))
                if life == 86_400_000 { times.insert(rounded.deadline) }
            }
        }
        #expect(times.count > 200)
    }

    @Test func theLongestKeysHaveDeadlinesLeasesAndHistory() throws {
        let replica = try KeyspaceReplica()
        let key = [UInt8](repeating: 0, count: KeyValueLimits.keyBytesMax)
        try replica.apply(.request(.setHistory(isOn: true)), .request(.grantLease(id: 1, seconds: 1)))
        for value: UInt8 in [1, 2] {
            try replica.run([.put(KeyPut(key: key, value: [value], expiry: .after(milliseconds: 5), lease: 1))])
        }
        replica.now += 6
        try replica.keepUp()
        #expect(try replica.records().isEmpty)
        #expect(try replica.records(at: 2).map(\.value) == [[1]])
    }

    @Test func aCrowdedEntryTurnsAwayOnlyLargeRequests() throws {
        var limits = ApplyLimits()
        (limits.entry.bytesWritten, limits.smallRequest.bytesWritten, limits.request.bytesWritten) = (5000, 500, 9000)
        let replica = try KeyspaceReplica(limits: limits)
        let answers = try replica.apply(
            request(put(1), put(2, bytes: 10_000)), request(put(3, bytes: 6000)), request(put(4), put(5, bytes: 6000)),
            request(put(6)))
        guard case .refused(.tooLarge) = try replica.answer(0).outcome else {
            Issue.record("the first request is beyond its own limit")
            return
        }
        #expect(answers.map(isUnavailable) == [false, false, true, false])
        #expect(try replica.records().map(\.key) == [[3], [6]])
    }

    @Test func anAnswerWithoutRoomUndoesItsRequest() throws {
        var limits = ApplyLimits()
        limits.answerBytes = 15_000
        let replica = try KeyspaceReplica(limits: limits)
        try replica.run([put(1, bytes: 10_000), put(2, bytes: 10_000), put(3, bytes: 10)])
        let answers = try replica.apply(
            request(put(1, returnsPrevious: true)), request(put(2, returnsPrevious: true)),
            request(put(3, returnsPrevious: true)))
        #expect(answers.map(isUnavailable) == [false, true, false])
        #expect(try replica.records().map(\.value.count) == [1, 10_000, 1])
    }

    // MARK: sessions

    @Test(arguments: bothEngines)
    func aSessionKeepsAnAnswersBytesUntilTheyAreAcknowledged(engine: StorageEngineKind) throws {
        let replica = try KeyspaceReplica(engine)
        let client = try replica.apply(.openSession)[0].get()
        func send(_ sequence: UInt64, acknowledged: UInt64 = 0) throws -> KeyspaceAnswer {
            let command = KeyValueCommand(
                action: request(.append(key: [1], suffix: [9])),
                session: WriteSequence(client: client, sequence: sequence, acknowledged: acknowledged))
            _ = try replica.apply(payload: replica.payload([command, command]))
            #expect(try replica.answer(0) == replica.answer(1))
            return try replica.answer()
        }
        let first = try send(1)
        _ = try send(2)
        try replica.restart(flush: true)
        replica.now += 5
        #expect(try send(1) == first)
        #expect(try replica.records().map(\.value) == [[9, 9]])
        _ = try send(3, acknowledged: 1)
        #expect(try replica.rowCount("answer/") == 2)
        try replica.apply(.closeSession(client: client))
        #expect(try replica.rowCount("answer/") == 0)
    }

    @Test func aSessionForgetsItsOldestAnswersWhenTheyAreTooLarge() {
        var session = ClientSession(client: 1, index: 1, time: 0)
        let size = ClientSession.answerBytesMax / 2
        let dropped = (1...3).map { session.keep(KeptAnswer(sequence: $0, .inRow, value: size), atMost: 64) }
        #expect(dropped == [[], [], [1]])
        #expect(session.forgottenThrough == 1)
    }

    // MARK: leases

    @Test func anExpiryIsVoidAfterARenewalOrBeforeItsTime() throws {
        let replica = try KeyspaceReplica()
        try replica.perform(.grantLease(id: 7, seconds: 1))
        try replica.run([put(1, lease: 7)])
        let expiry = try #require(replica.machine.status.leaseMaintenance(at: 1001, limit: 1).first)
        replica.now += 1_000_000
        try replica.apply(.maintenance(expiry))
        replica.time = 1001
        try replica.perform(.renewLease(id: 7))
        replica.time = 5000
        try replica.apply(.maintenance(expiry))
        #expect(try replica.records().count == 1)
        try replica.keepUp()
        #expect(try replica.records().isEmpty)
        #expect(!replica.machine.status.hasLeases)
    }

    @Test(arguments: bothEngines)
    func aLeaseWithTooManyKeysEndsInSeveralSteps(engine: StorageEngineKind) throws {
        var limits = ApplyLimits()
        limits.deletionStep.rowsRead = 10
        let replica = try KeyspaceReplica(engine, limits: limits)
        try replica.perform(.grantLease(id: 7, seconds: 100))
        try replica.run((1...40).map { put($0, lease: 7) })
        try replica.run((1...12).map { put($0) })
        guard case .refused(.tooLarge) = try replica.perform(.revokeLease(id: 7, within: [.prefix([13])])) else {
            Issue.record("its keys can't all be checked")
            return
        }
        #expect(try replica.perform(.revokeLease(id: 7)) == .done)
        #expect(try replica.perform(.renewLease(id: 7)) == .refused(.leaseNotFound))
        #expect(try replica.run([put(99, lease: 7)]) == .refused(.leaseNotFound))
        #expect(try replica.apply(.increment(key: [40], by: 1)) == [.success(2)])
        try replica.restart(flush: true)
        try replica.keepUp()
        #expect(try replica.records().map(\.key) == (1...12).map { [$0] })
        #expect(try replica.rowCount("attached/") + replica.rowCount("lease/") == 0)
    }

    @Test func leasesAreBoundedAndRevokedOnlyWithinPermissions() throws {
        var limits = ApplyLimits()
        limits.leases = 1
        let replica = try KeyspaceReplica(limits: limits)
        guard case .lease(let lease) = try replica.perform(.grantLease(id: 0, seconds: 5)),
            case .refused(.exhausted) = try replica.perform(.grantLease(id: 0, seconds: 5))
        else {
            Issue.record("one lease fits")
            return
        }
        #expect(try replica.perform(.grantLease(id: lease.id, seconds: 5)) == .refused(.leaseExists))
        try replica.run([put(1, lease: lease.id), put(2, lease: lease.id)])
        #expect(try replica.perform(.revokeLease(id: lease.id, within: [.key([1])])) == .refused(.leaseNotPermitted))
        #expect(
            try replica.keys().describeLease(lease.id, withKeys: true, at: 2000)
                == .lease(.init(id: lease.id, grantedSeconds: 5, remainingMilliseconds: 3000, keys: [[1], [2]])))
        #expect(try replica.perform(.revokeLease(id: lease.id, within: [.key([1]), .key([2])])) == .done)
        #expect(try replica.keys().listLeases() == .leases([]))
    }

    // MARK: history

    @Test func compactionRaisesTheFloorAndSweepsDeleteTheRows() throws {
        let replica = try KeyspaceReplica()
        #expect(try replica.perform(.compact(revision: 1)) == .refused(.historyIsOff))
        try replica.perform(.setHistory(isOn: true))
        for size in 2...6 { try replica.run([put(1, bytes: size)]) }
        #expect(try replica.perform(.compact(revision: 7)) == .refused(.futureRevision))
        #expect(try replica.perform(.compact(revision: 5)) == .done)
        #expect(try replica.perform(.compact(revision: 5)) == .refused(.compacted(oldestRevision: 5)))
        try replica.keepUp()
        #expect(try ["old/", "changes/"].map(replica.rowCount) == [2, 2])
        #expect(try replica.records(at: 5).map(\.value.count) == [5])
    }

    @Test func historyIsBoundedBySize() throws {
        var limits = ApplyLimits()
        limits.historyBytes = 10_000
        let replica = try KeyspaceReplica(limits: limits)
        try replica.perform(.setHistory(isOn: true))
        for _ in 0..<40 { try replica.run([put(1, bytes: 1000)]) }
        try replica.keepUp()
        #expect(try (8...11).contains(replica.rowCount("old/")))
        #expect(try replica.records(at: replica.keys().oldestRevision).count == 1)
    }

    @Test func aStateThatWasTheNewestAMomentAgoSurvivesTheAgeLimit() throws {
        let replica = try KeyspaceReplica()
        try replica.perform(.setHistory(isOn: true))
        for size in 2...3 { try replica.run([put(1, bytes: size)]) }
        replica.time = 10 * ApplyLimits().historyMilliseconds
        try replica.run([put(1, bytes: 4)])
        try replica.keepUp()
        #expect(try replica.keys().oldestRevision == 3)
        #expect(try replica.records(at: 3).map(\.value.count) == [3])
    }

    @Test func aLeaderOfTwoTermsGoesOnFromItsLastEntry() {
        let nanoseconds = Mutex<UInt64>(0)
        let status = KeyspaceStatus { nanoseconds.withLock { $0 } }
        #expect(status.clusterTime(term: 1) == 0)
        nanoseconds.withLock { $0 = 3_600_000_000_000 }
        status.saw(time: status.clusterTime(term: 1))
        #expect(status.clusterTime(term: 2) == 3_600_000)
    }

    @Test func hugeDecimalsCountAgainstTheWorkOfARequest() throws {
        var limits = ApplyLimits()
        limits.request.rowsRead = 2000
        let replica = try KeyspaceReplica(limits: limits)
        func add(_ amount: String) throws -> Bool {
            let steps = [TransactionStep](repeating: .incrementDecimal(key: [1], by: Array(amount.utf8)), count: 3)
            if case .refused(.tooLarge) = try replica.run(steps) { return false } else { return true }
        }
        #expect(try ["0.25", "1e-4900", "1E4900"].map(add) == [true, false, false])
    }

    @Test func aCountingDeleteBeyondAnEntrysHistoryRaisesTheFloor() throws {
        var limits = ApplyLimits()
        limits.historyBatchBytes = 2500
        let replica = try KeyspaceReplica(limits: limits)
        try replica.perform(.setHistory(isOn: true))
        for key: UInt8 in 1...5 { try replica.run([put(key, bytes: 1000)]) }
        #expect(try replica.apply(.deleteCounting(keys: (1...5).map { [$0] })) == [.success(5)])
        #expect(try replica.keys().oldestRevision == 8)
        #expect(try replica.records().isEmpty)
    }

    @Test func plainWritesBeyondAnEntrysHistoryRaiseTheFloor() throws {
        var limits = ApplyLimits()
        limits.historyBatchBytes = 2500
        let replica = try KeyspaceReplica(limits: limits)
        try replica.perform(.setHistory(isOn: true))
        for key: UInt8 in 1...5 { try replica.run([put(key, bytes: 1000)]) }
        let answers = try replica.apply(.write(WriteBatch(writing: (1...5).map { ([$0], [0]) })))
        #expect(answers == (7...11).map { .success($0) })
        #expect(try replica.keys().oldestRevision == 12)
        #expect(replica.events(from: 11) == nil)
        try replica.keepUp()
        #expect(try ["old/", "changes/"].map(replica.rowCount) == [0, 0])
    }

    @Test(arguments: bothEngines)
    func deletingTooManyKeysForEventsEndsWatchesAndHistory(engine: StorageEngineKind) throws {
        var limits = ApplyLimits()
        limits.deletionStep.rowsRead = 5
        let replica = try KeyspaceReplica(engine, limits: limits)
        try replica.apply(.request(.setHistory(isOn: true)), .request(.grantLease(id: 1, seconds: 9)))
        try replica.run((0...20).map { put($0 * 12, lease: 1, expiry: .after(milliseconds: 5)) } + [put(255)])
        try replica.apply(
            request(put(1)), request(put(2), .deleteAll, put(3)), request(put(4), .range(RangeQuery(.all))))
        guard case .transaction(_, let results) = try replica.answer(2).outcome, case .range(let page) = results[1]
        else {
            Issue.record("the range was not read")
            return
        }
        #expect(page.records.map(\.key) == [[3], [4]])
        #expect(try replica.records() == page.records)
        #expect(try replica.keys().oldestRevision == 5)
        #expect(try replica.keys().lastDeletion(of: [12]) == 4)
        #expect(replica.events(from: 4) == nil)
        #expect(replica.events(from: 5)?.map(\.record.key) == [[4]])
        #expect(try ["due/", "attached/", "old/", "lease/"].map(replica.rowCount) == [0, 0, 0, 1])
    }
}
