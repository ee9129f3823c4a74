// Watches over a ring and a history that the test fills, on an executor that it runs by hand.
import Base
import Cluster
import SuiteTraits
import Synchronization
import Testing

@testable import KeyValue

private final class HeldTasks: BlockingExecutor {
    let tasks = Mutex<[@Sendable () -> Void]>([])
    var count: Int { tasks.withLock { $0.count } }

    func run(_ work: @escaping @Sendable () -> Void) { tasks.withLock { $0.append(work) } }

    func runOne(_ choice: Int = 0) { tasks.withLock { $0.isEmpty ? nil : $0.remove(at: choice % $0.count) }?() }

    func runAll() { while count > 0 { runOne() } }
}

/// Every change that was ever made.
private final class AllChanges: WatchHistory {
    struct State {
        var events: [KeyEvent] = []
        var records: [[UInt8]: KeyRecord] = [:]
        var revision: UInt64 = 0
        var oldestRevision: UInt64?
    }

    let state = Mutex(State())
    let index: ChangeIndex

    init(index: ChangeIndex) { self.index = index }

    func events(_ query: WatchQuery, from: UInt64, through: UInt64) -> [KeyEvent] {
        state.withLock { $0.events }
            .filter { $0.record.modRevision >= from && $0.record.modRevision <= through }
            .filter { query.range.contains($0.record.key) }
            .map { query.returnsPrevious ? $0 : KeyEvent($0.kind, $0.record) }
    }

    func bounds() -> (revision: UInt64, oldestRevision: UInt64?) { state.withLock { ($0.revision, $0.oldestRevision) } }

    func replay(_ query: WatchQuery, from revision: UInt64) throws(KeyspaceError) -> WatchBatch {
        guard let oldestRevision = bounds().oldestRevision else { throw .refused(.historyIsOff) }
        guard revision >= oldestRevision else { throw .refused(.compacted(oldestRevision: oldestRevision)) }
        let last = min(revision + 6, bounds().revision)
        var chunk = ChangeChunk.Builder()
        for event in events(WatchQuery(.all), from: revision, through: last) {
            chunk.add(event.kind, key: event.record.key, revision: event.record.modRevision)
        }
        if revision <= last { index.insert(chunk.finish(revision...last)) }
        return WatchBatch(events: events(query, from: revision, through: last), revision: last)
    }
}

/// Keeps what one watcher was told.
private final class Listener: Sendable {
    struct State {
        var watcher: Watcher?
        var batches: [WatchBatch] = []
        var end: WatchEnd?
        var isAsking = false
    }

    let query: WatchQuery
    let state = Mutex(State())

    init(_ query: WatchQuery, at hub: WatchHub) {
        self.query = query
        hub.open(query) { result in
            self.state.withLock {
                switch result {
                case .success(let watcher): $0.watcher = watcher
                case .failure(let end): $0.end = end
                }
            }
        }
    }

    var seen: State { state.withLock { $0 } }
    var revisions: [UInt64] { seen.batches.flatMap(\.events).map(\.record.modRevision) }

    @discardableResult func ask() -> Bool {
        guard let watcher = seen.watcher, seen.end == nil, !seen.isAsking else { return false }
        state.withLock { $0.isAsking = true }
        watcher.next { result in
            self.state.withLock {
                $0.isAsking = false
                switch result {
                case .success(let batch): $0.batches.append(batch)
                case .failure(let end): $0.end = end
                }
            }
        }
        return true
    }
}

private struct Replica {
    let tasks = HeldTasks()
    let all: AllChanges
    let hub: WatchHub

    init(ringBytes: Int = 1 << 24, hasHistory: Bool = false) {
        let ring = ChangeRing(bytesMax: ringBytes)
        all = AllChanges(index: ring.index)
        hub = WatchHub(ring: ring, history: all, blocking: tasks)
        all.state.withLock { $0.oldestRevision = hasHistory ? 0 : nil }
    }

    var revision: UInt64 { all.bounds().revision }

    /// Applies one entry, with one revision for each list of keys. It deletes keys that exist if `toggles` is set.
    func apply(_ revisions: [[[UInt8]]], value: [UInt8] = [7], toggles: Bool = false, asSnapshot: Bool = false) {
        var list = ChangeList(after: revision, reserving: 0)
        all.state.withLock { state in
            for keys in revisions {
                state.revision += 1
                for key in keys {
                    let previous = state.oldestRevision == nil ? nil : state.records[key]
                    var record = KeyRecord(key: key, modRevision: state.revision)
                    if toggles, state.records.removeValue(forKey: key) != nil {
                        list.delete(key: key, revision: state.revision, previous: previous)
                        state.events.append(KeyEvent(.delete, record, previous: previous))
                        continue
                    }
                    record.value = value
                    if state.oldestRevision != nil {
                        record.createRevision = previous?.createRevision ?? state.revision
                        record.version = (previous?.version ?? 0) + 1
                    }
                    if state.revision.isMultiple(of: 3) { (record.lease, record.deadline) = (-5, .min) }
                    list.put(record, previous: previous)
                    state.records[key] = record
                    state.events.append(KeyEvent(.put, record, previous: previous))
                }
            }
        }
        if asSnapshot { hub.ring.reset(to: revision) } else { hub.ring.append(list, through: revision) }
    }

    func open(_ range: KeyRange, from: UInt64? = nil, returnsPrevious: Bool = false) -> Listener {
        let listener = Listener(WatchQuery(range, from: from, returnsPrevious: returnsPrevious), at: hub)
        tasks.runAll()
        return listener
    }

    /// Reads until the listener waits or has ended.
    func drain(_ listener: Listener) {
        repeat { tasks.runAll() } while listener.ask()
    }
}

private func anyKey(_ random: inout SeededRandom) -> [UInt8] {
    (0..<Int.random(in: 1...3, using: &random)).map { _ in [0, 1, 255][Int.random(in: 0..<3, using: &random)] }
}

private func anyRange(_ random: inout SeededRandom) -> KeyRange {
    switch Int.random(in: 0..<8, using: &random) {
    case 0: .all
    case 1: .span(from: anyKey(&random), to: nil)
    case 2, 3: .prefix(anyKey(&random))
    case 4, 5: .span(from: anyKey(&random), to: anyKey(&random))
    default: .key(anyKey(&random))
    }
}

@Suite(.shared) struct WatchHubTests {
    @Test(arguments: 0..<40 as Range<UInt64>) func eachChangeComesOnceAndInOrder(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let (hasHistory, losesChanges) = (seed % 2 == 0, seed % 4 >= 2)
        let replica = Replica(ringBytes: hasHistory || losesChanges ? 1_000 : 1 << 24, hasHistory: hasHistory)
        var listeners: [Listener] = []
        for _ in 0..<600 {
            let someone = listeners.randomElement(using: &random)
            switch Int.random(in: 0..<100, using: &random) {
            case 0..<20:
                let entry = (0..<Int.random(in: 1...4, using: &random)).map { _ in
                    Set((0..<Int.random(in: 0...3, using: &random)).map { _ in anyKey(&random) })
                        .sorted { $0.lexicographicallyPrecedes($1) }
                }
                let asSnapshot = (hasHistory || losesChanges) && Int.random(in: 0..<20, using: &random) == 0
                replica.apply(entry, toggles: Bool.random(using: &random), asSnapshot: asSnapshot)
            case 20..<24:
                let from = UInt64.random(in: 1...replica.revision + 9, using: &random)
                let query = WatchQuery(
                    anyRange(&random), from: Bool.random(using: &random) ? from : nil,
                    returnsPrevious: hasHistory && Bool.random(using: &random))
                listeners.append(Listener(query, at: replica.hub))
            case 24: someone?.seen.watcher?.close()
            case 25 where hasHistory && losesChanges: replica.all.state.withLock { $0.oldestRevision = $0.revision / 2 }
            case 26..<30: someone?.seen.watcher?.requestProgress()
            case 30..<70: someone?.ask()
            default: replica.tasks.runOne(Int.random(in: 0..<9, using: &random))
            }
        }
        for listener in listeners {
            replica.drain(listener)
            listener.seen.watcher?.requestProgress()
            replica.drain(listener)
            let seen = listener.seen
            if let end = seen.end, end != .closed {
                guard case .refused(.compacted) = end, losesChanges else { throw end }
            }
            guard let watcher = seen.watcher else { continue }
            var next = listener.query.from ?? watcher.revision + 1
            for batch in seen.batches {
                #expect(batch.events == replica.all.events(listener.query, from: next, through: batch.revision))
                #expect(batch.revision + 1 >= next)
                next = batch.revision + 1
            }
            if seen.end == nil { #expect(next > replica.revision) }
            watcher.close()
        }
        replica.tasks.runAll()
        #expect(replica.hub.watchCount == 0 && listeners.contains { !$0.revisions.isEmpty })
    }

    @Test func anIdleWatcherMovesWithTheRingAndOneThatNeverReadsFallsOff() {
        let replica = Replica(ringBytes: 4_000)
        let (idle, deaf) = (replica.open(.prefix([1])), replica.open(.key([2])))
        for _ in 0..<1_000 {
            replica.apply([[[2]]])
            replica.tasks.runAll()
        }
        #expect(replica.hub.ring.byteCount <= 4_000)
        replica.apply([[[1, 1]]])
        for listener in [idle, deaf] { replica.drain(listener) }
        #expect(idle.revisions == [1_001] && idle.seen.end == nil)
        let oldestRevision = replica.hub.ring.bounds.start + 1
        #expect(deaf.revisions.isEmpty && deaf.seen.end == .refused(.compacted(oldestRevision: oldestRevision)))
        #expect(
            replica.open(.all, from: oldestRevision - 1).seen.end
                == .refused(.compacted(oldestRevision: oldestRevision)))
        let resumed = replica.open(.all, from: oldestRevision)
        replica.drain(resumed)
        #expect(resumed.revisions == Array(oldestRevision...1_001))
    }

    @Test func theRingWaitsForTheMatchingButNotWithoutBound() {
        let replica = Replica(ringBytes: 4_000)
        let idle = replica.open(.key([1]))
        while replica.hub.ring.byteCount < 12_000, replica.revision < 1_000 { replica.apply([[[2]]]) }
        replica.drain(idle)
        #expect(idle.seen.end == nil && replica.revision < 1_000)
        for _ in 0..<1_000 { replica.apply([[[2]]]) }
        #expect(replica.hub.ring.byteCount < 4_100 * WatchLimits.ringGrowthMax)
        let oldestRevision = replica.hub.ring.bounds.start + 1
        replica.drain(idle)
        #expect(
            idle.seen.end == .refused(.compacted(oldestRevision: oldestRevision)) && replica.hub.ring.byteCount <= 4_000
        )
    }

    @Test func writesStartOneTaskAtMostAndNoneWithoutWatchers() {
        let replica = Replica()
        replica.apply([[[1]]])
        #expect(replica.tasks.count == 0)
        let listener = replica.open(.all)
        for _ in 0..<10 { replica.apply([[[1]]]) }
        #expect(replica.tasks.count == 1)
        // Releasing a watcher closes it.
        _ = listener.state.withLock { $0.watcher.take() }
        replica.tasks.runAll()
        replica.apply([[[1]]])
        #expect(replica.tasks.count == 0 && replica.hub.watchCount == 0)
    }

    @Test func batchesAreBoundedAndNeverSplitARevision() {
        let replica = Replica()
        let listener = replica.open(.all)
        listener.ask()
        let value = [UInt8](repeating: 1, count: WatchLimits.batchBytes / 2)
        replica.apply([[[1]], [[1], [2], [3]], [[4]], [[5]], [[6]]], value: value)
        replica.drain(listener)
        #expect(listener.seen.batches.map { $0.events.map(\.record.modRevision) } == [[1, 2, 2, 2], [3, 4], [5]])
    }

    @Test func progressFollowsAllEventsAndIsNeverBeforeTheStart() {
        let replica = Replica()
        let (near, far) = (replica.open(.key([1])), replica.open(.key([1]), from: 100))
        replica.apply([[[1]], [[2]], []])
        for listener in [near, far] {
            listener.seen.watcher?.requestProgress()
            replica.drain(listener)
        }
        #expect(near.seen.batches.map(\.events.count) == [1, 0] && near.seen.batches.map(\.revision) == [3, 3])
        #expect(far.seen.batches == [WatchBatch(events: [], revision: 99)])
    }

    @Test func theFloorHoldsAlsoForChangesThatTheRingHas() {
        let replica = Replica(hasHistory: true)
        replica.apply([[[1]], [[1]], [[1]]])
        replica.all.state.withLock { $0.oldestRevision = 2 }
        #expect(replica.open(.all, from: 1).seen.end == .refused(.compacted(oldestRevision: 2)))
        let listener = replica.open(.all, from: 2)
        replica.drain(listener)
        #expect(listener.revisions == [2, 3])
    }

    @Test func previousRecordsNeedHistoryAsLongAsTheWatchRuns() {
        let replica = Replica(hasHistory: true)
        let listener = replica.open(.all, returnsPrevious: true)
        replica.all.state.withLock { $0.oldestRevision = nil }
        replica.apply([[[1]]])
        replica.drain(listener)
        #expect(listener.seen.end == .refused(.historyIsOff))
        #expect(replica.open(.all, returnsPrevious: true).seen.end == .refused(.historyIsOff))
    }

    @Test func changesThatAreNotToldEndWatches() {
        let replica = Replica()
        let listener = replica.open(.all)
        var list = ChangeList(after: 0, reserving: 0)
        list.put(KeyRecord(key: [1], value: [1], modRevision: 1, deadline: 9), previous: nil)
        replica.hub.ring.append(list, through: 1)
        replica.drain(listener)
        list = ChangeList(after: 1, reserving: 0)
        list.interrupt(at: 2)
        replica.hub.ring.append(list, through: 3)
        replica.drain(listener)
        let put = KeyEvent(.put, KeyRecord(key: [1], value: [1], modRevision: 1, deadline: 9))
        #expect(listener.seen.batches == [WatchBatch(events: [put], revision: 1)])
        #expect(listener.seen.end == .refused(.compacted(oldestRevision: 3)))
    }

    @Test func watchesBeyondTheLimitAreRefusedAtOnceAndAStopEndsTheRest() {
        let replica = Replica()
        let key = [UInt8](repeating: 1, count: KeyValueLimits.keyBytesMax)
        let listeners = (0..<WatchLimits.rangeBytesMax / key.count).map { _ in replica.open(.key(key)) }
        let refused = Listener(WatchQuery(.key([1])), at: replica.hub)
        if case .refused(.exhausted)? = refused.seen.end {} else { Issue.record("one more watch was opened") }
        listeners[0].seen.watcher?.close()
        #expect(replica.open(.key([1])).seen.watcher != nil)
        listeners[1].ask()
        replica.hub.stop()
        replica.tasks.runAll()
        #expect(listeners[1].seen.end == WatchHub.outOfService && replica.open(.all).seen.end == WatchHub.outOfService)
    }

    @Test(arguments: 0..<5 as Range<UInt64>) func theIndexFindsExactlyTheRangesOfAKey(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var (index, ranges) = (WatchIndex(), [(id: UInt64, range: KeyRange)]())
        for id in 0..<600 as Range<UInt64> {
            if !ranges.isEmpty, Int.random(in: 0..<600, using: &random) < id {
                let gone = ranges.remove(at: Int.random(in: ranges.indices, using: &random))
                index.remove(gone.id, of: gone.range)
            } else {
                ranges.append((id, anyRange(&random)))
                index.add(id, of: ranges[ranges.count - 1].range)
            }
            let key = anyKey(&random)
            var list = ChangeList(after: 0, reserving: 0)
            list.delete(key: key, revision: 1, previous: nil)
            let found = index.matches(in: ChangeRing.Slice(lists: [list], through: 1), after: 0).flatMap(\.watchers)
            try #require(found.sorted() == ranges.filter { $0.range.contains(key) }.map(\.id))
        }
    }
}
