// Keys with revisions on a whole node: the way of requests, reads past a deadline, and the maintenance.
import Cluster
import KeyCalls
import KeyValue
import SteppedNodes
import Storage
import SuiteTraits
import Synchronization
import Testing

@Suite(.shared) struct KeyspaceServiceTests {
    private static let engines: [StorageEngineKind] = [.lsm, .hashlog]

    private func put(_ number: Int, milliseconds: Int64? = nil, lease: Int64 = 0) -> TransactionStep {
        let expiry: KeyExpiry = milliseconds.map { .after(milliseconds: $0) } ?? .never
        return .put(KeyPut(key: key(number), value: [7], expiry: expiry, lease: lease))
    }

    private func key(_ number: Int) -> [UInt8] { Array("k\(number)".utf8) }

    private func reading(_ range: KeyRange) -> KeyspaceRequest {
        .transaction(KeyTransaction(then: [.range(RangeQuery(range))]))
    }

    private func values(_ answer: KeyspaceAnswer?) -> [[UInt8]]? {
        guard case .transaction(_, let results)? = answer?.outcome, case .range(let page)? = results.first else {
            return nil
        }
        return page.records.map(\.value)
    }

    @Test func belowTheLevelNewCommandsAreRefusedAndOldOnesWork() throws {
        let node = try SteppedNode(level: 5, history: true)
        _ = try node.answer { node.keys.put(key: key(1), value: [1], completion: $0) }
        let before = node.lastIndex
        for request in [.transaction(KeyTransaction(then: [put(1)])), reading(.all), .listLeases] {
            let error = #expect(throws: RequestError.self) { try node.perform(request) }
            guard case .unavailable(let why)? = error else { throw error ?? .unknown("it was served") }
            #expect(why.contains("feature level 9"))
        }
        node.run(milliseconds: 2000)
        #expect(node.lastIndex == before)
        #expect(try node.get(key(1)) == [1])
    }

    @Test(arguments: engines)
    func theFirstReadBeginsRevisionsAndGetsShowNoHeader(engine: StorageEngineKind) throws {
        let node = try SteppedNode(engine: engine)
        let old = try node.answer { node.keys.put(key: key(1), value: [1], completion: $0) }
        #expect(node.keys.statistics.state == nil)
        #expect(values(try node.perform(reading(.key(key(1))))) == [[1]])
        #expect(try node.answer { node.keys.put(key: key(2), value: [2], completion: $0) } == old + 1)
        #expect(try node.keys.store?.get(key(2)) != [2])
        #expect(try [node.get(key(1)), node.get(key(2))] == [[1], [2]])
    }

    @Test func requestsOfOnePassShareProposalsAndKeepTheirOrder() throws {
        let node = try SteppedNode()
        var writes = KeyValueWrites()
        let append = KeyspaceRequest.transaction(KeyTransaction(then: [.append(key: key(1), suffix: [2])]))
        try writes.append(.write(.put(key: key(1), value: [1]), session: nil))
        for _ in 0..<3 { try writes.append(.keyspace(append, session: nil, consistency: .linearizable)) }
        for number in 2...5 {
            try key(number).withUnsafeBytes { try writes.append(BorrowedPut(key: $0, value: $0, milliseconds: 60_000)) }
        }
        let runs = writes.drain()
        #expect(runs.map(\.count) == [1, 3, 4])
        let received = Received<Result<RunAnswer, RequestError>>()
        node.keys.propose(runs) { received.add($1) }
        node.run(milliseconds: 20)
        let revisions: [[UInt64]] = try received.all.map { result in
            switch try result.get() {
            case .first(let revision): [revision]
            case .each(let answers): try answers.map { try $0.keyspaceAnswer.get().revision }
            }
        }
        #expect(revisions == [[1], [2, 3, 4], [5]])
        #expect(try [node.get(key(1)), node.get(key(5))] == [[1, 2, 2, 2], key(5)])
    }

    @Test(arguments: engines, [true, false])
    func aReadDeletesAKeyThatIsPastItsDeadline(engine: StorageEngineKind, isPlain: Bool) throws {
        let node = try SteppedNode(engine: engine)
        node.pollsKeeper = false
        try node.perform([put(1, milliseconds: 100)])
        #expect(try node.get(key(1)) == [7])
        node.run(milliseconds: 200)
        #expect(try node.storedKeyCount() == 1)
        #expect(!key(1).withUnsafeBytes { node.keys.withValueInMemory(of: $0) { _ in Issue.record("it is served") } })
        #expect(node.keys.answerInMemory(reading(.key(key(1)))) == nil)
        if isPlain {
            #expect(try node.get(key(1)) == nil)
        } else {
            #expect(values(try node.perform(reading(.key(key(1))))) == [])
        }
        #expect(try node.storedKeyCount() == 0)
    }

    @Test func fewKeysAreReadInPlaceAndNoReadWaitsForAScan() throws {
        let node = try SteppedNode()
        try node.perform([put(1), put(2)])
        #expect(values(node.keys.answerInMemory(reading(.key(key(1))))) == [[7]])
        #expect(node.keys.answerInMemory(reading(.all)) == nil)
        node.holdsScans = true
        let scanned = Received<Result<KeyspaceAnswer, RequestError>>()
        node.keys.perform(reading(.all)) { scanned.add($0) }
        #expect(try node.get(key(2)) == [7])
        #expect(values(try node.perform(reading(.key(key(2))))) == [[7]])
        #expect(scanned.all.isEmpty)
        node.scans.finish()
        #expect(values(try scanned.all.first?.get()) == [[7], [7]])
    }

    @Test func theHashLogRefusesRangesWithoutAnEntry() throws {
        let node = try SteppedNode(engine: .hashlog)
        let before = node.lastIndex
        #expect(try node.perform([.delete(.prefix([1]))]).outcome == .refused(.needsOrder))
        #expect(node.lastIndex == before)
    }

    @Test(arguments: engines)
    func keysThatNobodyReadsExpireAndThenTheLogRests(engine: StorageEngineKind) throws {
        let node = try SteppedNode(engine: engine)
        try node.perform((0..<3000).map { put($0, milliseconds: 3000) })
        try node.perform([put(0)])
        let written = node.lastIndex
        node.run(milliseconds: 2900)
        // The hash log keeps deadlines in memory, so one entry drops that of the rewritten key.
        #expect(node.lastIndex == written + (engine == .hashlog ? 1 : 0))
        node.run(milliseconds: 500)
        #expect(try node.storedKeyCount() == 1)
        #expect(node.keys.statistics.expiryDelayMilliseconds == 0)
        let expired = node.lastIndex
        node.run(milliseconds: 3000)
        #expect(node.lastIndex == expired)
    }

    @Test func theLogTicksOnlyWhileALeaseExists() throws {
        let node = try SteppedNode()
        try node.perform(.grantLease(id: 9, seconds: 5))
        try node.perform([put(1, lease: 9)])
        let granted = node.lastIndex
        node.run(milliseconds: 4500)
        #expect((4...5).contains(node.lastIndex - granted))
        #expect(try node.get(key(1)) == [7])
        #expect(try node.perform(.listLeases).outcome == .leases([9]))
        node.run(milliseconds: 700)
        #expect(try node.get(key(1)) == nil)
        let ended = node.lastIndex
        node.run(milliseconds: 3000)
        #expect(node.lastIndex == ended)
    }

    @Test func aNearlyFullDiskStillTakesDeletionsAndUpkeep() throws {
        let node = try SteppedNode()
        try node.perform([put(1), put(2, milliseconds: 500)])
        node.inbox.isDiskLow.store(true, ordering: .relaxed)
        var writes = KeyValueWrites()
        for step in [put(3), .delete(.key(key(1)))] {
            try writes.append(
                .keyspace(.transaction(KeyTransaction(then: [step])), session: nil, consistency: .linearizable))
        }
        let applied = Received<Bool>()
        node.keys.propose(writes.drain()) { applied.add((try? $1.get()) != nil) }
        node.run(milliseconds: 1000)
        #expect(applied.all == [false, true])
        #expect(try node.storedKeyCount() == 0)
    }

    @Test(arguments: [true, false, nil])
    func theLeaderFollowsItsHistorySetting(history: Bool?) throws {
        let node = try SteppedNode(history: history)
        #expect(node.keys.statistics.state?.hasHistory == (history == true ? true : nil))
        try node.perform(.setHistory(isOn: history != true))
        node.run(milliseconds: 1500)
        #expect(node.keys.statistics.state?.hasHistory == (history ?? true))
    }
}
