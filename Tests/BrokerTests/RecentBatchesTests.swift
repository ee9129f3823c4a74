// Reads from memory and from windows that were read ahead find what a read of the log finds, within their memory.
import Base
import Cluster
import FileIO
import Records
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct RecentBatchesTests {
    /// Keeps its work until the test runs it. Unchecked: one thread uses it.
    private final class LateExecutor: BlockingExecutor, @unchecked Sendable {
        var work: [@Sendable () -> Void] = []

        func run(_ work: @escaping @Sendable () -> Void) { self.work.append(work) }
    }

    private struct Node {
        let executor = LateExecutor()
        let disk = SimulatedFileSystem(seed: 1)
        let memory: MemoryBudget
        let pool: RecentBatchPool
        let ahead: ReadsAhead
        /// Two views of one log. Only the first is ever followed.
        let partition: Partition
        let plain: Partition

        init(memoryBytes: Int = 1 << 30, segmentBytes: UInt64 = 1 << 30) throws {
            memory = MemoryBudget(totalBytes: memoryBytes)
            pool = RecentBatchPool(memory: memory)
            ahead = ReadsAhead(memory: memory, blocking: executor) { 0 }
            var options = SegmentedLog.Options()
            options.segmentBytes = segmentBytes
            let log = try SegmentedLog.open(directory: "events-0", fileSystem: disk, options: options)
            partition = Partition(topic: "events", number: 0, group: .firstPartition, log: log)
            plain = Partition(topic: "events", number: 0, group: .firstPartition, log: log)
        }

        /// - Parameter isSeen: false for an entry that the state machine skips.
        func write(bytes: Int, isSeen: Bool = true) throws {
            let log = partition.log
            var (frames, payload) = (FrameBatch(), [UInt8](repeating: 0, count: max(bytes, 100)))
            payload[99] = UInt8(truncatingIfNeeded: log.nextOffset)
            frames.append(
                kind: .records, index: log.lastIndex + 1, term: 1, baseOffset: log.nextOffset, recordCount: 2,
                payload: payload)
            try log.append(frames, durability: .power)
            if isSeen { partition.recent.append(CommittedEntry(header: frames.header(0), payload: frames.payload(0))) }
            for view in [partition, plain] {
                view.advance(to: frames.header(0))
                view.noteNoTransactions(at: view.transactionDoubts)
            }
        }

        func fetch(at offset: UInt64, maxBytes: Int = 1 << 20, from origin: FetchedPartitions.Source)
            -> FetchedPartitions
        {
            FetchedPartitions(
                reading: [.success(.init(partition, nil))],
                at: [FetchPosition(topic: "events", partition: 0, offset: offset, maxBytes: maxBytes)], from: origin,
                isolation: .uncommitted, confirmed: [], pool: pool
            ) { Issue.record("the log is whole: \($1)") }
        }

        func readLog(at offset: UInt64, maxBytes: Int = 1 << 20) throws -> [UInt8] {
            try plain.read(from: offset, maxBytes: maxBytes, isolation: .uncommitted) { _ in }.bytes
        }
    }

    @Test(arguments: 0..<4 as Range<UInt64>) func memoryAndLogAgree(seed: UInt64) throws {
        let node = try Node(segmentBytes: 20_000)
        var random = SeededRandom(seed: seed)
        var spared = 0
        for step in 0..<150 as Range<UInt64> {
            node.partition.recent.follow(in: node.pool)
            try node.write(bytes: random.below(3000), isSeen: !random.chance(1, in: 20))
            node.pool.expire(now: step * RecentBatchPool.sweepInterval / 10)
            let end = node.partition.highWatermark
            let (offset, maxBytes) = (end - 1 - UInt64(random.below(Int(min(end, 40)))), random.below(10_000))
            let before = node.disk.counters.reads
            let found = try node.partition.read(from: offset, maxBytes: maxBytes, isolation: .uncommitted) { _ in }
            if node.disk.counters.reads == before { spared += 1 }
            #expect(try found.bytes == node.readLog(at: offset, maxBytes: maxBytes), "step \(step)")
        }
        #expect(spared > 40)
    }

    @Test func aReadOfMemoryFindsAllOrGivesUp() throws {
        let node = try Node()
        try node.write(bytes: 1000)
        #expect(node.fetch(at: 0, from: .memory(maxBytes: 1 << 20)).needsDisk)
        #expect(!node.fetch(at: 2, from: .memory(maxBytes: 1 << 20)).needsDisk, "it has reached the end")
        for _ in 0..<3 { try node.write(bytes: 1000) }
        let before = node.disk.counters.reads
        let found = node.fetch(at: 3, from: .memory(maxBytes: 1 << 20))
        #expect(!found.needsDisk && found.byteCount == 3000)
        #expect([500, 2500].allSatisfy { node.fetch(at: 2, from: .memory(maxBytes: $0)).needsDisk })
        #expect(node.disk.counters.reads == before)
    }

    @Test func recentBatchesStayWithinTheirShareAndLeaveWhenIdle() throws {
        let node = try Node(memoryBytes: 16 << 20)
        node.partition.recent.follow(in: node.pool)
        for _ in 0..<20 { try node.write(bytes: 30_000) }
        let (used, limit) = (node.memory.usedBytes(of: .log), node.memory.shareBytes(of: .log) / 4)
        #expect(used <= limit && used > limit - 31_000)
        #expect(node.partition.recent.holds(39) && !node.partition.recent.holds(0))
        for sweep in 0..<2 as Range<UInt64> { node.pool.expire(now: sweep * RecentBatchPool.sweepInterval) }
        #expect(node.memory.usedBytes(of: .log) == 0)
        for sweep in 2..<10 as Range<UInt64> { node.pool.expire(now: sweep * RecentBatchPool.sweepInterval) }
        try node.write(bytes: 100)
        #expect(node.memory.usedBytes(of: .log) == 0, "nobody follows the partition")
    }

    @Test(arguments: [true, false]) func aWindowThatWasReadAheadIsReadOnce(isLoaded: Bool) throws {
        let node = try Node()
        for _ in 0..<20 { try node.write(bytes: 50_000) }
        let origin = FetchedPartitions.Source.disk(maxBytes: 1 << 20, node.ahead)
        let first = node.fetch(at: 0, maxBytes: 210_000, from: origin)
        let before = node.disk.counters.reads
        for _ in 0..<2 { node.ahead.expect(first.nextReads) }
        try #require(node.executor.work.count == 1 && node.memory.usedBytes(of: .answers) == 210_000)
        if isLoaded { node.executor.work[0]() }
        let second = node.fetch(at: 8, maxBytes: 210_000, from: origin)
        node.executor.work[0]()
        let other = node.fetch(at: 8, maxBytes: 210_000, from: origin)
        #expect(node.disk.counters.reads == before + 1)
        for found in [second, other] {
            #expect(try found.parts[0].batches.get().bytes == node.readLog(at: 8, maxBytes: 210_000))
        }
        node.ahead.expect(second.nextReads)
        node.ahead.expire(now: ReadsAhead.sharedTime)
        #expect(node.memory.usedBytes(of: .answers) == 210_000, "only the unused window is left")
        node.ahead.expire(now: ReadsAhead.holdTime)
        #expect(node.memory.usedBytes(of: .answers) == 0)
    }

    @Test func usedWindowsGiveWayToNewOnes() throws {
        let node = try Node(memoryBytes: 24 << 20)
        for _ in 0..<60 { try node.write(bytes: 50_000) }
        let limit = node.memory.availableBytes(for: .answers) / 8
        for step in 0..<12 {
            let found = node.fetch(
                at: UInt64(8 * step), maxBytes: 210_000, from: .disk(maxBytes: 1 << 20, node.ahead))
            node.ahead.expect(found.nextReads)
            #expect(node.executor.work.count == step + 1 && node.memory.usedBytes(of: .answers) <= limit)
        }
    }
}
