import FileIO
import Raft
import Records
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@testable import Broker
// After a restart, a partition rebuilds the same producer table from its file, its log, or both. A file that is damaged
// or older than the start of the log causes no wrong answers.
@testable import Cluster

@Suite(.shared) struct PartitionProducersTests {
    /// Runs tasks at once, on the caller's thread.
    private final class DirectExecutor: BlockingExecutor {
        func run(_ work: @escaping @Sendable () -> Void) { work() }
    }

    private static let folder = "data/events-0"
    private static let place = LogPlace(index: .max, term: 1, baseOffset: .max)

    /// A partition whose log survives a restart.
    private struct Node {
        let log: SegmentedLog
        let partition: Partition
        let files: PartitionSnapshots
        let machine: PartitionMachine

        init(_ fileSystem: SimulatedFileSystem, isWhole: Bool = true, level: UInt32 = FeatureLevel.supported) throws {
            var options = SegmentedLog.Options()
            options.segmentBytes = 16 * 1024
            log = try SegmentedLog.open(directory: folder, fileSystem: fileSystem, options: options)
            partition = Partition(topic: "events", number: 0, group: .firstPartition, log: log)
            files = PartitionSnapshots(
                partition: partition, membershipFile: MembershipFile(path: "data/members", fileSystem: fileSystem),
                fileSystem: fileSystem, allows: { $0 <= level }, blocking: DirectExecutor()
            ) { #expect(!isWhole, "the log is whole: \($0)") }
            machine = PartitionMachine(partition: partition, files: files)
            // Like a host after a start, pass only the last entry to the machine.
            if let last = try log.header(at: log.lastIndex) { machine.advance(to: last) }
        }

        /// Writes a batch of one record and applies it.
        func write(_ producer: RecordBatch.Producer, bytes: Int = 500, timestamp: Int64 = 1) throws {
            var batch = RecordBatch(producer: producer)
            batch.append(key: nil, value: [UInt8](repeating: 7, count: bytes), timestamp: timestamp)
            var frames = FrameBatch()
            frames.append(
                kind: .records, index: log.lastIndex + 1, term: 1, baseOffset: log.nextOffset, recordCount: 1,
                payload: batch.encoded())
            try log.append(frames, durability: .power)
            let entry = CommittedEntry(header: frames.headers[0], payload: frames.payload(0))
            #expect(try machine.apply(entry) == .success(frames.headers[0].baseOffset))
        }

        /// Fills the table with new producers, and so evicts all others.
        func crowd(from firstID: Int64 = 100, step: Int64 = 2) throws {
            var frames = FrameBatch()
            for number in 0..<UInt64(ProducerTable.producersMax) {
                var batch = RecordBatch(
                    producer: RecordBatch.Producer(id: firstID + step * Int64(number), epoch: 0, baseSequence: 0))
                batch.append(key: nil, value: [7], timestamp: 1)
                frames.append(
                    kind: .records, index: log.lastIndex + 1 + number, term: 1, baseOffset: log.nextOffset + number,
                    recordCount: 1, payload: batch.encoded())
            }
            try log.append(frames, durability: .power)
            for (place, header) in frames.headers.enumerated() {
                _ = try machine.apply(CommittedEntry(header: header, payload: frames.payload(place)))
            }
        }

        /// The offset with which a batch is answered as a duplicate; nil for any other decision.
        func offset(of producer: RecordBatch.Producer) -> UInt64? {
            if case .answer(.success(let offset)) = admit(producer) { offset } else { nil }
        }

        /// Returns the leader's decision on a batch. Asks again if the producer table or the log had to be read first.
        func admit(_ producer: RecordBatch.Producer, timestamp: Int64 = 1) -> Admission {
            var batch = RecordBatch(producer: producer)
            batch.append(key: nil, value: [1], timestamp: timestamp)
            let bytes = batch.encoded()
            let first = machine.admit(bytes, at: place)
            if case .wait = first { return machine.admit(bytes, at: place) }
            return first
        }
    }

    private static func batch(_ id: Int, _ sequence: Int) -> RecordBatch.Producer {
        RecordBatch.Producer(id: Int64(id), epoch: 0, baseSequence: Int32(sequence))
    }

    /// Three producers write in turn. The third one's batches are larger than the prefix that recovery reads.
    private static func write(_ numbers: Range<Int>, to node: Node) throws {
        for number in numbers {
            try node.write(batch(number % 3, number / 3), bytes: number % 3 == 2 ? 40_000 : 500)
            if number % 5 == 0 { try node.write(RecordBatch.Producer()) }
        }
    }

    private static func expectKnown(_ node: Node, batches: Int) {
        guard case .answer(.success) = node.admit(batch(0, batches / 3 - 1)) else {
            Issue.record("the last batch is there already")
            return
        }
        if case .refuse(.invalid(.outOfOrderSequence, _)) = node.admit(batch(1, batches / 3 + 1)) {
        } else {
            Issue.record("a gap is refused")
        }
        if case .propose = node.admit(batch(2, batches / 3)) {} else { Issue.record("the next batch is welcome") }
    }

    enum Loss: CaseIterable { case nothing, file, damage }

    @Test(arguments: Loss.allCases) func aStartKnowsWhatWasKnownBefore(loss: Loss) throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        let before = try Node(fileSystem)
        try Self.write(0..<60, to: before)
        try before.files.flush()
        try Self.write(60..<90, to: before)
        let path = Self.folder + "/producers"
        switch loss {
        case .nothing: break
        case .file: try fileSystem.remove(path)
        case .damage: try fileSystem.open(path, .readWrite).write(bytes: [1], at: 30)
        }
        let after = try Node(fileSystem)
        #expect(after.partition.producers == nil, "nothing is read before somebody asks")
        Self.expectKnown(after, batches: 90)
        #expect(after.partition.producers?.table == before.partition.producers?.table)
    }

    @Test(arguments: [FileIOError.Reason.device, .other], 1...2)
    func failedReadsOfTheFileLoseNoProducer(reason: FileIOError.Reason, failures: Int) throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        let before = try Node(fileSystem)
        try before.write(Self.batch(9, 0))
        try Self.write(0..<30, to: before)
        try before.files.flush()
        try before.log.trim(before: 20)
        let after = try Node(fileSystem)
        for _ in 0..<failures { fileSystem.failNext(operation: .read, reason: reason, pathSuffix: "producers") }
        for _ in 0..<2 { after.files.readInBackground() }
        #expect(after.partition.producers?.table == before.partition.producers?.table)
    }

    @Test func wrongBytesThatPassAreForgottenAfterAScrub() throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        try Self.write(0..<30, to: Node(fileSystem))
        let after = try Node(fileSystem, isWhole: false)
        let path = Self.folder + "/00000000000000000000.log"
        try fileSystem.damage(path, at: 200, mask: 1)
        guard case .answer(.failure) = after.admit(Self.batch(0, 10)) else { throw SnapshotFailure("it was admitted") }
        try fileSystem.damage(path, at: 200, mask: 1)
        #expect(try after.files.mendMetadata().isEmpty)
        Self.expectKnown(after, batches: 30)
    }

    @Test func aBatchInFlightIsNotCalledWritten() throws {
        let node = try Node(SimulatedFileSystem(seed: 3))
        try node.write(RecordBatch.Producer())
        for sequence in 0...ProducerHistory.batchesMax { _ = node.admit(Self.batch(1, sequence)) }
        if case .wait = node.admit(Self.batch(1, 0)) {} else { Issue.record("its first copy may still be lost") }
        try node.write(Self.batch(1, 0))
        if case .refuse(.invalid(.duplicateSequence, _)) = node.admit(Self.batch(1, 0)) {
        } else {
            Issue.record("its first copy is committed")
        }
    }

    /// Producer 1 writes its sequences 0 to 5 at the even offsets up to 10, and is evicted.
    private static func evict(in node: Node) throws {
        for sequence in 0..<6 {
            try node.write(batch(1, sequence))
            try node.write(batch(3, sequence))
        }
        try node.crowd()
        try #require(node.partition.producers?.table.history(of: 1) == nil)
    }

    @Test func anEvictedProducerIsJudgedByTheLog() throws {
        let fileSystem = SimulatedFileSystem(seed: 4)
        let before = try Node(fileSystem)
        try Self.evict(in: before)
        try before.files.flush()
        let after = try Node(fileSystem)
        after.files.readInBackground()
        for node in [before, after] {
            #expect((1...5).map { node.offset(of: Self.batch(1, $0)) } == [2, 4, 6, 8, 10])
            if case .refuse(.invalid(.outOfOrderSequence, _)) = node.admit(Self.batch(1, 7)) {
            } else {
                Issue.record("a gap is refused")
            }
            for next in [Self.batch(1, 6), Self.batch(2, 40)] {
                if case .propose = node.admit(next) {} else { Issue.record("a new batch is welcome") }
            }
        }
    }

    @Test func aProducerThatIsBackMayRepeatABatchFromBeforeItsEviction() throws {
        let node = try Node(SimulatedFileSystem(seed: 5))
        try Self.evict(in: node)
        try node.write(Self.batch(1, 6))
        #expect(node.offset(of: Self.batch(1, 4)) == 8)
        #expect(node.offset(of: Self.batch(1, 6)) == node.log.nextOffset - 1)
    }

    /// Compaction and retention both end by trimming the log.
    @Test func aRetryIsNotWrittenAgainAfterItsBatchHasLeftTheLog() throws {
        let node = try Node(SimulatedFileSystem(seed: 8))
        try Self.evict(in: node)
        _ = try node.log.beginSegment()
        try node.write(RecordBatch.Producer())
        try node.log.trim(before: node.log.lastIndex)
        try #require(node.log.firstOffset > 10)
        #expect(node.offset(of: Self.batch(1, 5)) == 10)
        if case .refuse(.invalid(.forgottenProducer, _)) = node.admit(Self.batch(1, 4)) {
        } else {
            Issue.record("an earlier batch is refused for good")
        }
        if case .propose = node.admit(Self.batch(1, 6)) {} else { Issue.record("the next batch is welcome") }
    }

    @Test func aNewBatchIsWelcomeAlthoughItsProducerLiesAmongEvictedOnes() throws {
        let node = try Node(SimulatedFileSystem(seed: 9))
        for round in 1...3 as ClosedRange<Int64> { try node.crowd(from: round * 100_000) }
        _ = try node.log.beginSegment()
        try node.write(RecordBatch.Producer())
        try node.log.trim(before: node.log.lastIndex)
        let strangers = stride(from: 100_001 as Int64, to: 101_000, by: 2)
        #expect(strangers.allSatisfy { node.partition.trace(ofEvicted: $0) == nil })
        if case .propose = node.admit(Self.batch(100_001, 0)) {} else { Issue.record("it has never written") }
    }

    @Test func aFirstBatchThatTheFilterCannotTellIsJudgedByItsTime() throws {
        let node = try Node(SimulatedFileSystem(seed: 9))
        for round in 1...3 as ClosedRange<Int64> { try node.crowd(from: round << 24, step: 128) }
        _ = try node.log.beginSegment()
        try node.write(RecordBatch.Producer())
        try node.log.trim(before: node.log.lastIndex)
        let strangers = stride(from: (1 << 24) + 64 as Int64, to: (1 << 24) + 64_000, by: 128)
        let stranger = try #require(strangers.first { node.partition.trace(ofEvicted: $0) != nil })
        let first = Self.batch(Int(stranger), 0)
        if case .refuse(.invalid(.forgottenProducer, _)) = node.admit(first, timestamp: 1) {
        } else {
            Issue.record("a batch as old as the removed ones may be a retry")
        }
        let later = 2 + EvictedProducers.retryTimeMax
        if case .propose = node.admit(first, timestamp: later) {} else { Issue.record("a day later it is no retry") }
    }

    @Test(arguments: [false, true]) func aJoinedRunRefusesTheRetryOfALaterBatch(logIsEmpty: Bool) throws {
        let node = try Node(SimulatedFileSystem(seed: 10))
        for sequence in 0...1 { try node.write(Self.batch(100_001, sequence)) }
        for round in 1...3 as ClosedRange<Int64> { try node.crowd(from: round * 100_000) }
        _ = try node.log.beginSegment()
        if !logIsEmpty { try node.write(RecordBatch.Producer()) }
        try node.log.trim(before: node.log.lastIndex + (logIsEmpty ? 1 : 0))
        try #require(node.log.firstOffset > 1 && (node.log.firstOffset == node.log.nextOffset) == logIsEmpty)
        try #require(node.partition.trace(ofEvicted: 100_001)?.isExact == false)
        if case .refuse(.invalid(.forgottenProducer, _)) = node.admit(Self.batch(100_001, 1), timestamp: 2) {
        } else {
            Issue.record("the retry is refused, whatever its timestamp")
        }
        if case .propose = node.admit(Self.batch(100_001, 2)) {} else { Issue.record("the next batch is welcome") }
    }

    /// The first copy is newer than all that stays in the log, and the table is saved and read before the eviction.
    @Test(arguments: [false, true], [FeatureLevel.evictedProducers - 1, FeatureLevel.evictedProducers])
    func aJoinedRunRefusesTheRetryOfAFirstBatch(logIsEmpty: Bool, level: UInt32) throws {
        let fileSystem = SimulatedFileSystem(seed: 11)
        let before = try Node(fileSystem, level: level)
        // Only the newer format keeps this time.
        let start = level == FeatureLevel.evictedProducers ? 3 * EvictedProducers.retryTimeMax : 1
        try before.write(Self.batch(100_001, 0), timestamp: start)
        try before.files.flush()
        let node = try Node(fileSystem)
        #expect(node.offset(of: Self.batch(100_001, 0)) == 0)
        for round in 1...3 as ClosedRange<Int64> { try node.crowd(from: round * 100_000) }
        _ = try node.log.beginSegment()
        if !logIsEmpty { try node.write(RecordBatch.Producer()) }
        try node.log.trim(before: node.log.lastIndex + (logIsEmpty ? 1 : 0))
        try #require(node.log.firstOffset > 0 && node.partition.trace(ofEvicted: 100_001)?.isExact == false)
        #expect(node.partition.trace(ofEvicted: 100_001)?.startTime == start)
        for time in [start, start + EvictedProducers.retryTimeMax] {
            if case .refuse(.invalid(.forgottenProducer, _)) = node.admit(Self.batch(100_001, 0), timestamp: time) {
            } else {
                Issue.record("the retry is refused, also if its client has stamped it anew")
            }
        }
    }

    @Test func belowItsFeatureLevelTheFileHasNoEvictedProducers() throws {
        let fileSystem = SimulatedFileSystem(seed: 6)
        let node = try Node(fileSystem, level: FeatureLevel.evictedProducers - 1)
        try Self.evict(in: node)
        try node.files.flush()
        #expect(try fileSystem.readFile(Self.folder + "/producers", bytesMax: 1 << 20)?[8] == 1, "the version")
        #expect(node.offset(of: Self.batch(1, 5)) == 10)
    }

    @Test func aSlowSearchStopsHoldingUpOtherBatches() throws {
        final class StuckExecutor: BlockingExecutor {
            func run(_ work: @escaping @Sendable () -> Void) {}
        }
        let searches = ProducerSearches(log: try Node(SimulatedFileSystem(seed: 7)).log, blocking: StuckExecutor()) {
            Issue.record($0)
        }
        let trace = EvictedProducers.Trace(offsets: 0..<1, epoch: 0, sequence: 0, startTime: 1, isExact: true)
        let question = ProducerSearches.Question(producer: Self.batch(1, 0), count: 1, trace: trace, time: 1)
        for _ in 0..<ProducerSearches.waitsMax {
            if case .wait = searches.answer(question) {} else { Issue.record("the batch waits at first") }
        }
        if case .failure(.unavailable) = searches.answer(question) {} else { Issue.record("its producer retries") }
    }

    @Test func aFileFromBeforeTheLogMakesNoGaps() throws {
        let fileSystem = SimulatedFileSystem(seed: 2)
        let before = try Node(fileSystem)
        try Self.write(0..<30, to: before)
        try before.files.flush()
        try Self.write(30..<90, to: before)
        try before.log.trim(before: before.log.index(holdingOffset: 80))
        #expect(before.log.firstOffset > 40)
        let after = try Node(fileSystem)
        Self.expectKnown(after, batches: 90)
    }
}
