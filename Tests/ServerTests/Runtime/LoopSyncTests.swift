// When the thread of a loop performs a log writer's turn, and when it leaves the turn to the writer's thread.
import Base
import FileIO
import Glibc
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster
@testable import ServerRuntime

@Suite(.exclusive) struct LoopSyncTests {
    /// A real log writer with one log.
    private final class Rig: Sendable {
        /// The thread of each write.
        final class Writes: Sendable {
            let threads: Mutex<[pthread_t]> = Mutex([])
        }

        let writes: Writes = Writes()
        let progress: ShortWriteWait
        let inbox: HostInbox
        let writer: StorageThread
        let files: LogFiles
        private let lastIndex: Atomic<UInt64> = Atomic(0)

        /// - Parameter during: runs after each write, before it is reported.
        init(limit: UInt64 = 3_600_000_000_000, during: @escaping @Sendable () -> Void = {}) throws {
            let disk = SimulatedFileSystem(seed: 1)
            try disk.createDirectory("data")
            files = LogFiles(
                try SegmentedLog.open(directory: "data/log", fileSystem: disk, options: SegmentedLog.Options()),
                try HardStateFile.open(path: "data/state", fileSystem: disk))
            progress = ShortWriteWait(limit: limit)
            inbox = HostInbox(diagnostics: Diagnostics(), writes: progress, wake: {}, takeTurn: {})
            writer = StorageThread(name: "test-log", inbox: inbox, progress: progress, batches: false) {
                [writes] _, _ in
                writes.threads.withLock { $0.append(pthread_self()) }
                during()
            }
        }

        func submit(bytes: Int = 3, group: GroupID = .keyValue) {
            let index = lastIndex.add(1, ordering: .relaxed).newValue
            var batch = FrameBatch()
            batch.append(
                kind: .records, index: index, term: 1, baseOffset: index - 1, recordCount: 1,
                payload: [UInt8](repeating: 7, count: bytes))
            var request = StorageRequest(group: group, sequence: index, files: files, durability: .power)
            request.append(batch)
            writer.submit([request]) { _ in true }
        }

        /// Ends the writer, and returns for each write whether this thread has performed it.
        func stop() -> [Bool] {
            writer.stop()
            return writes.threads.withLock { $0 }.map { $0 == pthread_self() }
        }
    }

    @Test(arguments: [true, false]) func onlyALoopThatMaySyncWritesItself(maySync: Bool) throws {
        let rig = try Rig()
        // The writer's thread may take a write while it starts.
        let ranHere = (0..<(maySync ? 30_000 : 20)).contains { _ in
            usleep(1000)
            rig.inbox.finishShortWrite(maySync: maySync) { rig.submit() }
            return rig.writes.threads.withLock { $0.last } == pthread_self()
        }
        #expect(ranHere == maySync)
        let writes = rig.stop()
        #expect(rig.inbox.drain().control.count == writes.count && rig.files.log.durableIndex > 0)
    }

    @Test(arguments: [(LogJournal.appendBytesMax, GroupID.keyValue), (3, GroupID.controller)])
    func otherWritesAreLeftToTheWriter(bytes: Int, group: GroupID) throws {
        let rig = try Rig()
        #expect(!rig.progress.perform { rig.submit(bytes: bytes, group: group) })
        for _ in 0..<30_000 where rig.files.log.durableIndex == 0 { usleep(1000) }
        #expect(rig.files.log.durableIndex == 1 && rig.stop() == [false])
    }

    @Test func afterASlowWriteNoLoopWritesUntilWritesAreFast() throws {
        // Each real write takes more than this limit.
        let rig = try Rig(limit: 16)
        func report(fastWrites count: Int) {
            for _ in 0..<count {
                rig.progress.noteSubmitted()
                rig.progress.noteReported(after: 0)
            }
        }
        func writesOnceFast() -> Bool {
            (0..<30_000).contains { _ in
                usleep(1000)
                report(fastWrites: 20)
                return rig.progress.perform { rig.submit() }
            }
        }
        #expect(writesOnceFast())
        report(fastWrites: 1)
        #expect(!rig.progress.perform { rig.submit() })
        #expect(writesOnceFast())
        _ = rig.stop()
    }

    @Test func aWriteThatComesDuringALoopsWriteFollowsItAndHoldsNoSecondLoop() throws {
        let (isHeld, mayGoOn) = (Occurrence(), Occurrence())
        let loopThread = Rig.Writes()
        let rig = try Rig {
            guard loopThread.threads.withLock({ $0.contains(pthread_self()) }) else { return }
            isHeld.happen()
            _ = mayGoOn.wait(seconds: 600)
        }
        let loop = WorkerThread(name: "test-loop") {
            loopThread.threads.withLock { $0 = [pthread_self()] }
            repeat { usleep(1000) } while !rig.progress.perform(after: { rig.submit() })
        }
        #expect(isHeld.wait(seconds: 600))
        let held = rig.files.log.durableIndex
        rig.inbox.finishShortWrite(maySync: true) { rig.submit() }
        usleep(20_000)
        #expect(rig.files.log.durableIndex == held, "writes of a log never overlap")
        mayGoOn.happen()
        for _ in 0..<30_000 where rig.files.log.durableIndex == held { usleep(1000) }
        #expect(loop.join(seconds: 600) && rig.files.log.durableIndex == held + 1)
        #expect(!rig.stop().contains(true))
    }
}
