// The storage engine under test, with its background threads and a throttle for writers when they fall behind. It
// must never touch a folder that holds other files.
import Base
import FileIO
import Foundation
import IOBackend
import LabKit
import LoadCore
import Storage
import Synchronization

/// One open store. Any thread may write and read.
final class StorageSubject: Sendable {
    let store: any KeyValueStore
    /// `store` as an `LSMStore`, whose own read methods are faster than the protocol's; nil for other engines.
    let tree: LSMStore?
    /// The store with its write-ahead log around `store`, when the run keeps one.
    private let standalone: StandaloneStore?
    private let log = Mutex(Log())
    private let folder: String
    private let isClosing = Atomic<Bool>(false)
    private let failure = Mutex<StorageError?>(nil)
    /// The number of background threads that have not ended.
    private let running: Atomic<Int> = Atomic(0)
    private let verbCount = Atomic<UInt64>(0)

    private struct Log {
        var position = LogPosition.zero
        /// Write delay that the store has requested and writers have not slept yet.
        var owedNanoseconds: UInt64 = 0
    }

    /// Shorter sleeps overshoot, so delays accumulate until they reach this length.
    private static let sleepNanosecondsMin: UInt64 = 200_000
    /// Polling intervals of the background threads and of blocked writers.
    private static let maintenanceSeconds = 0.001
    private static let pollSeconds = 0.0001
    /// A writer that is blocked for this long gets an error.
    private static let stallSecondsMax = 60.0
    /// A marker file in every folder that this type prepared. This type removes no folder without it.
    private static let marker = "loadgen-storage"

    /// The number of verbs that have finished since the store was opened.
    var verbsDone: UInt64 { verbCount.load(ordering: .relaxed) }

    func countVerb() { verbCount.add(1, ordering: .relaxed) }

    /// Opens the store in `folder`, made by an earlier call, or a new one.
    init(_ plan: StoragePlan, _ backend: IOBackend, folder: String, isFresh: Bool) throws(LoadGenError) {
        try Self.prepare(folder, isFresh: isFresh)
        self.folder = folder
        let other = folder + "/" + Self.name(hasLog: !plan.hasLog)
        if FileManager.default.fileExists(atPath: other) {
            throw LoadGenError.usage(
                "the store in \(folder) was written \(plan.hasLog ? "without" : "with") a write-ahead log: "
                    + "\(plan.hasLog ? "give" : "leave out") --disable-wal")
        }
        do throws(StorageError) {
            let path = folder + "/" + Self.name(hasLog: plan.hasLog)
            if plan.hasLog {
                var settings = StandaloneOptions()
                settings.engine = plan.engine
                settings.store = plan.store
                let opened = try StandaloneStore.open(
                    directory: path, fileSystem: backend.fileSystem, options: settings)
                standalone = opened
                store = opened.engine
            } else {
                standalone = nil
                store = try openStore(
                    kind: plan.engine, directory: path, fileSystem: backend.fileSystem, options: plan.store)
            }
            tree = store as? LSMStore
        } catch {
            throw LoadGenError.failed("the store in \(folder) could not be opened: \(error)")
        }
        log.withLock { $0.position = store.applied }
        // As in a server, one thread flushes and one compacts.
        running.store(2, ordering: .relaxed)
        WorkerThread(name: "flush") { [self] in maintain { () throws(StorageError) in try store.performFlush() } }
        WorkerThread(name: "compact") { [self] in
            maintain { () throws(StorageError) in
                guard let standalone else { return try store.performCompaction() }
                return try standalone.performCompaction()
            }
        }
    }

    /// Writes a batch after all earlier ones.
    /// - Parameter isSynced: whether the batch is durable on return. Otherwise it is in the page cache, or only in
    ///   memory if there is no log.
    func write(_ batch: WriteBatch, isSynced: Bool) throws(StorageError) {
        if store.needsBackpressure { try waitForBackpressureToEnd() }
        if let standalone { try standalone.write(batch, durability: isSynced ? .power : .process) }
        let wait = try log.withLock { (log) throws(StorageError) -> UInt64 in
            if standalone == nil {
                log.position = LogPosition(index: log.position.index + 1, term: 1)
                _ = try store.apply(batch, at: log.position)
            }
            log.owedNanoseconds += tree?.writeDelayNanoseconds(bytes: batch.bytes.count) ?? 0
            guard log.owedNanoseconds >= Self.sleepNanosecondsMin else { return 0 }
            defer { log.owedNanoseconds = 0 }
            return log.owedNanoseconds
        }
        if wait > 0 { MonotonicClock.sleep(seconds: Double(wait) / 1e9) }
    }

    /// Runs maintenance until the store has no step to run now.
    func settle() throws(StorageError) {
        if let standalone {
            while try standalone.performMaintenance() {}
        } else {
            while try store.performMaintenance() {}
        }
    }

    /// Stops the threads and closes the store. A store without a log is flushed first, or it would lose data.
    func close() throws(StorageError) {
        defer {
            isClosing.store(true, ordering: .releasing)
            while running.load(ordering: .acquiring) > 0 { MonotonicClock.sleep(seconds: Self.pollSeconds) }
            if let standalone { standalone.close() } else { store.close() }
        }
        if let failure = failure.withLock({ $0 }) { throw failure }
        if standalone == nil { try store.flush() }
    }

    private func maintain(_ step: () throws(StorageError) -> Bool) {
        defer { running.subtract(1, ordering: .releasing) }
        while !isClosing.load(ordering: .acquiring) {
            do throws(StorageError) {
                if try step() { continue }
            } catch {
                failure.withLock { $0 = error }
                return
            }
            MonotonicClock.sleep(seconds: Self.maintenanceSeconds)
        }
    }

    private func waitForBackpressureToEnd() throws(StorageError) {
        let deadline = MonotonicClock.now() + UInt64(Self.stallSecondsMax * 1e9)
        while store.needsBackpressure {
            if let failure = failure.withLock({ $0 }) { throw failure }
            guard MonotonicClock.now() < deadline else {
                // The other cases add advice for a node's operator to their text.
                throw .exhausted("a write waited \(Int(Self.stallSecondsMax)) s for flushes or compactions to catch up")
            }
            MonotonicClock.sleep(seconds: Self.pollSeconds)
        }
    }

    /// Whether the engine keeps keys in order. Other engines sort all keys for each scan.
    var isOrdered: Bool { tree != nil }

    /// Writes the store's files back and asks the kernel to forget their pages.
    func dropPageCache() { PageCache.evict(below: folder, syncing: true) }

    /// The two kinds of store have different folders, so that one is never opened as the other.
    private static func name(hasLog: Bool) -> String { hasLog ? "standalone" : "store" }

    /// Leaves `folder` with the marker in it, and without a store when it has to be fresh.
    private static func prepare(_ folder: String, isFresh: Bool) throws(LoadGenError) {
        let files = FileManager.default
        let mark = folder + "/" + marker
        do {
            if files.fileExists(atPath: folder), !files.fileExists(atPath: mark) {
                guard try files.contentsOfDirectory(atPath: folder).isEmpty else {
                    throw LoadGenError.usage(
                        "\(folder) holds files that this command did not write; give --db an empty folder or a new one")
                }
            }
            for store in [true, false].map({ folder + "/" + name(hasLog: $0) }) {
                if isFresh, files.fileExists(atPath: store) { try files.removeItem(atPath: store) }
            }
            try files.createDirectory(atPath: folder, withIntermediateDirectories: true)
            try Data().write(to: URL(fileURLWithPath: mark))
        } catch let error as LoadGenError {
            throw error
        } catch {
            throw LoadGenError.failed("can't prepare \(folder): \(error.localizedDescription); choose another --db")
        }
    }

    /// Removes a folder that `init` made.
    static func remove(_ folder: String) {
        guard FileManager.default.fileExists(atPath: folder + "/" + marker) else { return }
        // Only space is lost if this fails, and the person sees the folder.
        try? FileManager.default.removeItem(atPath: folder)
    }
}
