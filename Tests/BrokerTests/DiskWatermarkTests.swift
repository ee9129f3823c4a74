// Tests a nearly full disk. Writes are refused while there is no room and accepted soon afterwards. A disk that hangs
// has at most one query pending.
import FileIO
import SimulatedIO
import SuiteTraits
import Synchronization
import Testing

@testable import Broker
@testable import Cluster

@Suite(.shared) struct DiskWatermarkTests {
    private static let millisecond: UInt64 = 1_000_000

    /// Queues tasks until the test calls `work()`.
    private final class Worker: BlockingExecutor {
        private let waiting = Mutex<[@Sendable () -> Void]>([])
        var count: Int { waiting.withLock { $0.count } }

        func run(_ work: @escaping @Sendable () -> Void) { waiting.withLock { $0.append(work) } }

        func work() {
            for work in waiting.withLock({ waiting in
                defer { waiting = [] }
                return waiting
            }) { work() }
        }
    }

    private let worker = Worker()
    private let inbox = HostInbox(wake: {}, takeTurn: {})
    private var keysAreRefused: Bool { inbox.isDiskLow.load(ordering: .relaxed) }
    private let fileSystem = SimulatedFileSystem(seed: 1)

    /// Polls every 10 ms until `isOver` is true, for at most one second.
    /// - Returns: the elapsed milliseconds.
    private func wait(_ watermark: DiskWatermark, _ now: inout UInt64, until isOver: () -> Bool) -> UInt64 {
        let start = now
        while !isOver(), now - start < 1_000 * Self.millisecond {
            now += 10 * Self.millisecond
            watermark.poll(now: now)
            worker.work()
        }
        return (now - start) / Self.millisecond
    }

    @Test func writersAreRefusedHardlyLongerThanThereIsNoRoom() throws {
        let watermark = DiskWatermark(directory: "", fileSystem: fileSystem, blocking: worker, inbox: inbox) { 0 }
        var now: UInt64 = 0
        fileSystem.capacityBytes = 1 << 30
        try fileSystem.open("records", .create).write(bytes: [UInt8](repeating: 1, count: 1000), at: 0)
        #expect(wait(watermark, &now, until: { watermark.space != nil }) <= 10)
        #expect(watermark.refusal == nil)
        fileSystem.capacityBytes = 1000
        #expect(wait(watermark, &now, until: { watermark.refusal != nil }) <= 250)
        #expect(keysAreRefused)
        // Let space stay low for a while before freeing it.
        _ = wait(watermark, &now, until: { false })
        fileSystem.capacityBytes = 1 << 30
        #expect(wait(watermark, &now, until: { watermark.refusal == nil }) <= 50)
        #expect(!keysAreRefused)
    }

    /// The reserve fills in 200 ms, which is less than the polling interval of an empty disk.
    @Test func aDiskThatFillsFastIsLookedAtMoreOften() throws {
        let watermark = DiskWatermark(directory: "", fileSystem: fileSystem, blocking: worker, inbox: inbox) { 0 }
        let (capacity, perStep) = (10_000_000, 25_000)
        fileSystem.capacityBytes = capacity
        let file = try fileSystem.open("records", .create)
        var (now, size) = (UInt64(0), 0)
        while watermark.refusal == nil, size < capacity {
            try file.write(bytes: [UInt8](repeating: 1, count: perStep), at: UInt64(size))
            size += perStep
            now += 10 * Self.millisecond
            watermark.poll(now: now)
            worker.work()
        }
        // The reserve is 5% of the disk. At most 50 ms of writes go into it.
        #expect(size <= capacity * 19 / 20 + 6 * perStep, "\(capacity - size) bytes are left")
    }

    @Test func aCompactionLowersTheGrantAndNeverRaisesIt() {
        let (before, after) = (
            DiskSpace(freeBytes: 1000, totalBytes: 4000), DiskSpace(freeBytes: 250, totalBytes: 4000)
        )
        inbox.diskBudget.renew(before)
        #expect(inbox.diskBudget.remainingBytes == 300)
        for space in [after, before] { inbox.diskBudget.restrict(to: space) }
        #expect(inbox.diskBudget.remainingBytes == 50)
    }

    @Test func aDiskThatDoesNotAnswerIsAskedOnce() {
        let watermark = DiskWatermark(directory: "", fileSystem: fileSystem, blocking: worker, inbox: inbox) { 0 }
        for second in 1...100 as ClosedRange<UInt64> { watermark.poll(now: second * 1_000 * Self.millisecond) }
        #expect(worker.count == 1)
        worker.work()
        watermark.poll(now: 101 * 1_000 * Self.millisecond)
        #expect(worker.count == 1)
    }
}
