// Watches that are behind share their reading, of the ring and of a real machine's history, and count their memory.
import Cluster
import Storage
import SuiteTraits
import Synchronization
import Testing

@testable import KeyValue

private final class QueuedTasks: BlockingExecutor {
    private let tasks = Mutex<[@Sendable () -> Void]>([])

    func run(_ work: @escaping @Sendable () -> Void) { tasks.withLock { $0.append(work) } }

    @discardableResult func runOne() -> Bool {
        let task = tasks.withLock { $0.isEmpty ? nil : $0.removeFirst() }
        task?()
        return task != nil
    }

    func runAll() { while runOne() {} }
}

/// A store's history in chunks of 100 changes. It counts the rows that it walks.
private final class CountedHistory: WatchHistory {
    let store: any StorageEngine
    let index: ChangeIndex
    let revision: UInt64
    let visited = Atomic(0)

    init(_ replica: KeyspaceReplica, index: ChangeIndex) throws {
        (store, self.index, revision) = (replica.store, index, try replica.keys().revision)
    }

    func bounds() -> (revision: UInt64, oldestRevision: UInt64?) { (revision, 0) }

    func replay(_ query: WatchQuery, from revision: UInt64) throws(KeyspaceError) -> WatchBatch {
        let rows = CountedRows(store)
        defer { visited.add(rows.visited, ordering: .relaxed) }
        guard let keys = try StoredKeyspace(rows: rows) else { throw .refused(.historyIsOff) }
        return try keys.events(
            in: query.range, from: revision, withPrevious: false, bytesMax: 1000, changesMax: 100, sharing: index)
    }
}

/// Asks for events until the watch waits.
private final class Reader: Sendable {
    let query: WatchQuery
    let events = Mutex<[KeyEvent]>([])
    private let watcher = Mutex<Watcher?>(nil)

    init(_ query: WatchQuery, at hub: WatchHub) {
        self.query = query
        hub.open(query) { result in
            self.watcher.withLock { $0 = try? result.get() }
            self.ask()
        }
    }

    func close() { watcher.withLock { $0.take() }?.close() }

    private func ask() {
        watcher.withLock { $0 }?.next { result in
            guard let batch = try? result.get() else { return }
            self.events.withLock { $0 += batch.events }
            self.ask()
        }
    }
}

@Suite(.shared) struct SharedCatchUpTests {
    private static let quietCount = 100
    private let tasks = QueuedTasks()
    private let replica: KeyspaceReplica
    private let first: UInt64

    /// 100 revisions of 20 busy keys, and then one for each quiet key.
    init() throws {
        replica = try KeyspaceReplica()
        try replica.perform(.setHistory(isOn: true))
        first = try replica.keys().revision + 1
        for round in 0..<100 { try replica.run((0..<20).map { .putting("busy/\(round % 5)/\($0)", "v") }) }
        for number in 0..<Self.quietCount { try replica.run([.putting("quiet/\(number)", "v")]) }
    }

    private func quiet(_ number: Int, from revision: UInt64) -> WatchQuery {
        WatchQuery("quiet/\(number)".asRange, from: revision)
    }

    /// A hub whose ring is empty.
    private func hubOfHistory(memory: MemoryBudget = .unlimited) throws -> (WatchHub, CountedHistory) {
        let ring = ChangeRing(memory: memory)
        let history = try CountedHistory(replica, index: ring.index)
        ring.reset(to: history.revision)
        return (WatchHub(ring: ring, history: history, blocking: tasks), history)
    }

    private func finish(_ readers: [Reader]) throws {
        tasks.runAll()
        let all = try #require(replica.events(from: first)).map { KeyEvent($0.kind, $0.record) }
        for reader in readers {
            let expected = all.filter {
                $0.record.modRevision >= reader.query.from ?? 0 && reader.query.range.contains($0.record.key)
            }
            #expect(!expected.isEmpty && reader.events.withLock { $0 } == expected)
            reader.close()
        }
        tasks.runAll()
    }

    @Test(arguments: [false, true], [false, true])
    func manyWatchesCostAFewPasses(areInRing: Bool, arriveTogether: Bool) throws {
        var (hub, history) = try hubOfHistory()
        if areInRing { hub = WatchHub(ring: replica.machine.changes, history: history, blocking: tasks) }
        var readers: [Reader] = []
        for number in 0..<Self.quietCount {
            readers.append(Reader(quiet(number, from: first + UInt64(number * 37 % 50)), at: hub))
            if !arriveTogether { tasks.runAll() }
        }
        try finish(readers)
        #expect(history.visited.load(ordering: .relaxed) <= (areInRing ? 0 : 2 * 200))
        #expect(hub.catchUpBytes <= 5 * replica.machine.changes.byteCount)
    }

    @Test func watchesMeetWhenTheIndexHoldsLittleOfTheHistory() throws {
        let memory = MemoryBudget(totalBytes: 2 << 20)
        let (hub, history) = try hubOfHistory(memory: memory)
        let readers = (0..<Self.quietCount).map { Reader(quiet($0, from: first + UInt64($0 * 37 % 100)), at: hub) }
        try finish(readers)
        #expect(history.visited.load(ordering: .relaxed) <= 4 * 200)
        #expect((1...memory.shareBytes(of: .changes) / 4).contains(memory.usedBytes(of: .changes)))
    }

    @Test func watchesMeetWhenTheIndexHoldsLittleOfTheRing() throws {
        let (hub, history) = try hubOfHistory(memory: MemoryBudget(totalBytes: 256 << 20))
        let (first, count) = (history.revision + 1, 100)
        for revision in first...first + 100 {
            var list = ChangeList(after: revision - 1, reserving: 24_000)
            let prefix = revision < first + 100 ? String(repeating: "busy", count: 50) : "quiet/"
            for number in 0..<count {
                list.put(KeyRecord(key: "\(prefix)\(number)".asKey, modRevision: revision), previous: nil)
            }
            hub.ring.append(list, through: revision)
        }
        try #require(hub.ring.bounds.start < first && hub.ring.byteCount > 2 * hub.ring.index.bytesMax)
        let readers = (0..<count).map { Reader(quiet($0, from: first), at: hub) }
        tasks.runAll()
        #expect(readers.allSatisfy { $0.events.withLock { $0.count } == 1 })
        #expect(hub.catchUpBytes <= 10 * hub.ring.byteCount)
        for reader in readers { reader.close() }
        tasks.runAll()
    }

    @Test(arguments: [false, true]) func everyKindOfRangeGetsItsEventsFromTheIndex(isInRing: Bool) throws {
        var (hub, history) = try hubOfHistory()
        if isInRing { hub = WatchHub(ring: replica.machine.changes, history: history, blocking: tasks) }
        try finish((0..<4).map { Reader(quiet(99 - $0, from: first), at: hub) })
        #expect(hub.ring.index.chunk(with: first + 1) != nil)
        let ranges: [KeyRange] = [
            .all, .prefix("busy/3/".asKey), "busy/1/7".asRange, .span(from: "busy/4/9".asKey, to: "quiet/2".asKey),
        ]
        try finish((ranges + ranges).map { Reader(WatchQuery($0, from: first + 3), at: hub) })
    }

    @Test func aWatchThatIsFarBehindHoldsUpNoOther() throws {
        let (hub, history) = try hubOfHistory()
        let far = Reader(quiet(99, from: first), at: hub)
        let near = Reader(quiet(98, from: first + 150), at: hub)
        while near.events.withLock({ $0.isEmpty }), tasks.runOne() {}
        #expect(history.visited.load(ordering: .relaxed) < 100)
        try finish([far, near])
    }

    @Test func theRingTheBatchesAndTheWatchesAreCountedAndGivenBack() throws {
        let memory = MemoryBudget(totalBytes: 64 << 20)
        let (hub, history) = try hubOfHistory(memory: memory)
        let share = memory.shareBytes(of: .changes)
        let held = Mutex<(watcher: Watcher?, batch: WatchBatch?)>((nil, nil))
        hub.open(WatchQuery("large".asRange)) { result in held.withLock { $0.watcher = try? result.get() } }
        tasks.runAll()
        #expect(memory.usedBytes(of: .connections) >= WatchLimits.bytesPerWatch)
        var revision = history.revision
        func append(_ key: String) {
            var list = ChangeList(after: revision, reserving: 50_100)
            revision += 1
            let value = [UInt8](repeating: 1, count: 50_000)
            list.put(KeyRecord(key: key.asKey, value: value, modRevision: revision), previous: nil)
            hub.ring.append(list, through: revision)
        }
        while hub.ring.byteCount <= share { append("other") }
        tasks.runAll()
        #expect(memory.usedBytes(of: .changes) <= share)
        held.withLock { $0.watcher }?.next { result in held.withLock { $0.batch = try? result.get() } }
        append("large")
        tasks.runAll()
        #expect(memory.usedBytes(of: .changes) > hub.ring.byteCount + 45_000)
        held.withLock { $0.batch = nil }
        #expect((hub.ring.byteCount - 4096...hub.ring.byteCount).contains(memory.usedBytes(of: .changes)))
        for _ in 0..<100 { append("other") }
        #expect(memory.usedBytes(of: .changes) <= memory.ceilingBytes(of: .changes))
        held.withLock { $0.watcher.take() }?.close()
        tasks.runAll()
        #expect(memory.usedBytes(of: .connections) == 0 && memory.usedBytes(of: .changes) <= share)
    }

    @Test func oneWriteBeyondTheBudgetWaitsForTheMatching() {
        let memory = MemoryBudget(totalBytes: 2 << 20)
        let ring = ChangeRing(memory: memory)
        func append(_ bytes: Int) {
            let revision = ring.bounds.newest + 1
            var list = ChangeList(after: revision - 1, reserving: 0)
            let value = [UInt8](repeating: 1, count: bytes)
            list.put(KeyRecord(key: "k".asKey, value: value, modRevision: revision), previous: nil)
            ring.append(list, through: revision)
        }
        ring.hold(after: 0)
        for bytes in [1, 4 * memory.ceilingBytes(of: .changes), 1] { append(bytes) }
        #expect(ring.bounds.start == 0)
        ring.hold(after: 3)
        append(1)
        #expect(ring.bounds.start == 2 && ring.byteCount <= memory.shareBytes(of: .changes))
    }
}
