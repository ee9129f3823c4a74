// The two threads of the key-value store's background work. One flushes memtables and one compacts, so that a flush
// never waits for a compaction.
import Base
import Cluster
import ReplicatedStore
import Storage
import Synchronization

final class StoreMaintenance: Sendable {
    /// The intervals between checks of the store, in nanoseconds: while entries are being applied, and while idle.
    static let interval: UInt64 = 10_000_000
    static let idleInterval: UInt64 = 50_000_000
    /// Nanoseconds before a thread retries a step that failed on a full disk.
    static let fullDiskInterval: UInt64 = 200_000_000
    /// Nanoseconds before a retry after damage. The replica is out of service meanwhile.
    static let damageInterval: UInt64 = 2_000_000_000
    /// Clients' threads have priority. A maintenance thread that competes with one still gets a quarter of a processor.
    static let niceness: Int32 = 5

    private let inbox: HostInbox
    private let isStopping: Atomic<Bool> = Atomic(false)
    private let flushes: MaintenanceWatch = MaintenanceWatch()
    private let compactions: MaintenanceWatch = MaintenanceWatch()
    /// In an idle store, only the compacting thread polls. It wakes the other when something happens.
    private let flushWakeup: Wakeup = Wakeup()

    init(inbox: HostInbox) { self.inbox = inbox }

    /// Since when a thread has finished nothing although writers wait; nil if none waits.
    var stuckSince: UInt64? { [flushes.stuckSince(), compactions.stuckSince()].compactMap(\.self).min() }

    /// Starts the threads. They end after ``stop()``, or when the store fails.
    func start(_ store: any StorageEngine) -> [WorkerThread] {
        for watch in [flushes, compactions] { watch.begin { store.needsBackpressure } }
        let flusher = WorkerThread(name: "strata-flush", niceness: Self.niceness) { [self] in
            run(store, flushes, flushWakeup, idleInterval: Wakeup.nanosecondsMax) { () throws(StorageError) in
                try store.performFlush()
            }
        }
        let compactor = WorkerThread(name: "strata-compact", niceness: Self.niceness) { [self] in
            let pause = Wakeup()
            var applied = store.applied.index
            run(store, compactions, pause, idleInterval: Self.idleInterval) { () throws(StorageError) in
                let index = store.applied.index
                // A flush that has failed to read pauses for a number of calls, and writers may be waiting for it.
                if exchange(&applied, with: index) != index || store.needsBackpressure { flushWakeup.wake() }
                return try compactAndRest(store, pause)
            }
        }
        return [flusher, compactor]
    }

    func stop() {
        isStopping.store(true, ordering: .sequentiallyConsistent)
        flushWakeup.wake()
    }

    /// - Parameter step: returns false if there was nothing to do.
    private func run(
        _ store: any StorageEngine, _ watch: MaintenanceWatch, _ pause: Wakeup, idleInterval: UInt64,
        _ step: () throws(StorageError) -> Bool
    ) {
        var applied = store.applied.index
        while !isStopping.load(ordering: .relaxed) {
            do throws(StorageError) {
                while !isStopping.load(ordering: .relaxed), try step() { watch.progress() }
                watch.progress()
            } catch {
                if !error.isOnlyLackOfSpace { inbox.noteMaintenanceFailure(error, of: .keyValue) }
                // After a failed read the store may be opened again or replaced, and the next one needs these threads.
                guard error.isOnlyLackOfSpace || error.isFailedRead else { return fail() }
                // Entries wait in memory. The node must stay able to lead, because only deletions can help.
                watch.progress()
                MonotonicClock.sleep(
                    until: MonotonicClock.now() + (error.isFailedRead ? Self.damageInterval : Self.fullDiskInterval))
                continue
            }
            let index = store.applied.index
            pause.sleep(nanoseconds: exchange(&applied, with: index) == index ? idleInterval : Self.interval)
        }
    }

    /// Runs one step of compaction, and then rests so that log writes go first. False if there was nothing to do.
    private func compactAndRest(_ store: any StorageEngine, _ pause: Wakeup) throws(StorageError) -> Bool {
        let (begun, applied) = (MonotonicClock.now(), store.applied.index)
        guard try store.performCompaction() else { return false }
        compactions.progress()
        // The step may have sealed a memtable.
        flushWakeup.wake()
        var rest = MaintenanceRest(afterStepFrom: begun, to: MonotonicClock.now(), applied: applied)
        while let nanoseconds = rest.next(
            now: MonotonicClock.now(), slack: store.maintenanceSlack, applied: store.applied.index)
        {
            pause.sleep(nanoseconds: nanoseconds)
        }
        return true
    }

    private func fail() {
        stop()
        // Nobody waits for a store that is out of service.
        for watch in [flushes, compactions] { watch.begin { false } }
    }
}
