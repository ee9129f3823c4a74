// Tests the parts of a group in isolation, without a Raft core or a cluster.
import FileIO
import Raft
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct ProposalQueueTests {
    private func proposal(_ byte: UInt8, deadline: UInt64 = 100) -> Proposal {
        Proposal(payload: [byte]) { _ in }.accepted(at: 0, timeout: deadline)
    }

    @Test func olderProposalsGoInFrontAndTheLateOnesLeave() {
        var queue = ProposalQueue()
        queue.append(proposal(3))
        queue.append(proposal(4, deadline: 10))
        queue.putInFront([proposal(1), proposal(2)])
        expectTrue(queue.drainExpired(now: 10).map(\.payload) == [[4]])
        expectTrue(queue.drain().map(\.payload) == [[1], [2], [3]])
        expectTrue(queue.isEmpty)
    }

    @Test func lingeringEndsWithItsReasonOrItsTime() {
        var queue = ProposalQueue()
        queue.append(proposal(1))
        expectTrue(!queue.lingers(now: 1000, isBusy: false))
        expectTrue(queue.lingers(now: 1000, isBusy: true))
        expectTrue(queue.hasLingered(isBusy: false) && !queue.hasLingered(isBusy: true))
        expectTrue(queue.lingers(now: 1000 + ProposalQueue.lingerMax - 1, isBusy: true))
        expectTrue(!queue.lingers(now: 1000 + ProposalQueue.lingerMax, isBusy: true))
    }

    @Test func throttlingAddsUpToItsBound() {
        var queue = ProposalQueue()
        for _ in 0..<2 { queue.throttle(by: 50, now: 1000) }
        expectTrue(queue.isThrottled(now: 1099) && !queue.isThrottled(now: 1100))
        expectTrue(queue.awaitThrottle(now: 1000) == 100 && queue.awaitThrottle(now: 1050) == 0)
        expectTrue(queue.releaseTime == 1100)
        queue.throttle(by: .max / 4, now: 1000)
        let end = 1000 + ProposalQueue.throttleMax
        expectTrue(queue.isThrottled(now: end - 1) && !queue.isThrottled(now: end))
    }
}

extension PendingWrites {
    /// Adds the proposals of one entry.
    fileprivate mutating func append(_ index: UInt64, term: UInt64, _ answers: [Answer<UInt64>]) {
        for (offset, answer) in answers.enumerated() {
            append(
                Proposal(payload: [], completion: answer.completion).accepted(at: 0, timeout: 100),
                at: WritePlace(index: index, term: term, offset: UInt64(offset)))
        }
    }

    fileprivate mutating func drain(through index: UInt64 = .max) -> [(place: WritePlace, proposal: Proposal)] {
        var drained: [(place: WritePlace, proposal: Proposal)] = []
        while let write = popFirst(through: index) { drained.append(write) }
        return drained
    }
}

@Suite(.shared) struct PendingWritesTests {
    private func answer(_ index: UInt64, term: UInt64, _ answers: [Answer<UInt64>], after applied: AppliedEntry) {
        var writes = PendingWrites()
        writes.append(index, term: term, answers)
        for (place, proposal) in writes.drain() { _ = proposal.answer(at: place, after: applied) }
    }

    private func applied(_ index: UInt64, term: UInt64, answers: [Result<UInt64, RequestError>] = []) -> AppliedEntry {
        AppliedEntry(index: index, term: term, result: .success(40), answers: answers)
    }

    @Test func eachProposerIsAnsweredOnceWithItsOwnPlace() {
        var writes = PendingWrites()
        let answers = (0..<3).map { _ in Answer<UInt64>() }
        writes.append(5, term: 2, answers)
        expectTrue(writes.count == 3 && writes.drain(through: 4).isEmpty)
        let drained = writes.drain(through: 5)
        expectTrue(writes.isEmpty && writes.count == 0)
        expectTrue(drained.map { $0.proposal.answer(at: $0.place, after: applied(5, term: 2)) } == [1, 1, 1])
        expectTrue(answers.map(\.result) == [.success(40), .success(41), .success(42)])
    }

    @Test func answersOfTheMachineGoBeforePlaces() {
        let answers = (0..<2).map { _ in Answer<UInt64>() }
        answer(5, term: 2, answers, after: applied(5, term: 2, answers: [.success(7), .success(1)]))
        expectTrue(answers.map(\.result) == [.success(7), .success(1)])
    }

    /// Two cases: another leader overwrote the entry, and the applied index jumped past it.
    @Test func whatBecameOfAnEntryIsToldTruthfully() {
        let (overwritten, passedOver) = (Answer<UInt64>(), Answer<UInt64>())
        answer(5, term: 2, [overwritten], after: applied(5, term: 3))
        answer(5, term: 2, [passedOver], after: applied(9, term: 2))
        guard case .unavailable? = overwritten.error, case .unknown? = passedOver.error else {
            Issue.record("\(String(describing: overwritten.result)), \(String(describing: passedOver.result))")
            return
        }
    }

    @Test func writesBeyondANewLeadersFirstEntryAreKnownToBeLost() {
        var writes = PendingWrites()
        let answers = (0..<3).map { _ in Answer<UInt64>() }
        for index in 5...7 { writes.append(UInt64(index), term: 1, [answers[index - 5]]) }
        writes.append(6, term: 3, [Answer()])
        expectTrue(writes.drainOverwritten(by: 1)?.isEmpty == true)
        expectTrue(writes.drain(through: 5).map(\.place.index) == [5])
        writes.drainOverwritten(by: 2)?.fail(Proposal.overwritten)
        expectTrue(answers.map(\.error) == [nil, Proposal.overwritten, Proposal.overwritten])
        expectTrue(writes.count == 1 && writes.drain().map(\.place.term) == [3])
    }

    @Test func entriesOfAnEarlierLeadershipKeepTheOrderOfTheLog() {
        var writes = PendingWrites()
        writes.append(5, term: 2, [Answer()])
        writes.append(8, term: 2, [Answer(), Answer()])
        expectTrue(writes.drain(through: 5).count == 1)
        writes.append(6, term: 4, [Answer()])
        expectTrue(writes.drain(through: 7).map(\.place.index) == [6])
        expectTrue(writes.drain().map { [$0.place.index, $0.place.offset] } == [[8, 0], [8, 1]])
    }

    @Test func aWriteThatHasTimedOutKeepsOnlyItsPlace() {
        var writes = PendingWrites()
        writes.append(5, term: 2, [Answer(), Answer()])
        expectTrue(writes.drainExpired(now: 99).isEmpty && writes.drainExpired(now: 100).count == 2)
        expectTrue(writes.count == 0 && !writes.isEmpty)
        expectTrue(writes.drain(through: 5).isEmpty && writes.isEmpty)
    }
}

@Suite(.shared) struct ReadQueueTests {
    private func request(_ answer: Answer<Void>, _ mode: ReadRequest.Mode = .confirmed) -> ReadRequest {
        ReadRequest(mode, completion: answer.completion).accepted(at: 0, timeout: 100)
    }

    private func served(_ reads: inout ReadQueue, applied: LogIndex) -> [ReadRequest.Mode] {
        var modes: [ReadRequest.Mode] = []
        reads.drainServable(applied: applied) { modes.append($0.mode) }
        return modes
    }

    @Test func aReadIsServedOnceItsIndexIsApplied() {
        var reads = ReadQueue(contextSeed: 70)
        reads.append(request(Answer()))
        expectTrue(reads.beginConfirming()?.context == 71 && reads.confirmingCount == 1 && !reads.hasWaiting)
        reads.append(request(Answer()))
        reads.confirm(ReadState(context: 71, index: 9))
        expectTrue(served(&reads, applied: 8).isEmpty)
        expectTrue(served(&reads, applied: 9).count == 1)
        expectTrue(reads.hasWaiting && reads.beginConfirming()?.context == 72)
        reads.confirm(ReadState(context: 72, index: 9))
        expectTrue(served(&reads, applied: 9).count == 1 && reads.isEmpty)
    }

    /// A retried read must never use the confirmation of its earlier attempt.
    @Test func aReadThatLostItsLeaderAsksUnderANewContext() {
        var reads = ReadQueue(contextSeed: 0)
        var impatient = request(Answer(), .lease)
        impatient.asksAgain = false
        reads.append(impatient)
        reads.append(request(Answer()))
        expectTrue(reads.beginConfirming()?.context == 1)
        expectTrue(reads.drop(context: 1).map(\.mode) == [.lease])
        expectTrue(reads.beginConfirming() == nil && !reads.isEmpty)
        reads.retry()
        expectTrue(reads.hasWaiting && reads.beginConfirming()?.context == 2)
        reads.confirm(ReadState(context: 1, index: 1))
        expectTrue(served(&reads, applied: 5).isEmpty)
    }

    @Test func onlyReadsThatAskedForItAreAnsweredByALease() {
        var reads = ReadQueue(contextSeed: 0)
        reads.append(request(Answer()))
        reads.append(request(Answer(), .lease))
        expectTrue(reads.beginConfirming(byLease: true)?.count == 1 && reads.hasWaiting)
        expectTrue(reads.beginConfirming()?.count == 1 && !reads.hasWaiting)
        reads.confirm(ReadState(context: 1, index: 1))
        expectTrue(served(&reads, applied: 1) == [.lease])
        reads.confirm(ReadState(context: 2, index: 1))
        expectTrue(served(&reads, applied: 1) == [.confirmed])
    }

    @Test func whereverItWaitsAReadExpires() {
        var reads = ReadQueue(contextSeed: 0)
        for _ in 1...3 {
            reads.append(request(Answer()))
            _ = reads.beginConfirming()
        }
        reads.append(request(Answer()))
        reads.confirm(ReadState(context: 2, index: 9))
        _ = reads.drop(context: 3)
        expectTrue(reads.drainExpired(now: 99).isEmpty && reads.hasWaiting)
        expectTrue(reads.drainExpired(now: 100).count == 4 && reads.isEmpty && !reads.hasWaiting)
    }
}

@Suite(.shared) struct LogPipelineTests {
    private static let vote = Message(.voteResponse, from: NodeID(1), to: NodeID(2), term: 1)

    private func pipeline() throws -> LogPipeline {
        let files = SimulatedFileSystem(seed: 1)
        try files.createDirectory("data")
        return LogPipeline(
            group: GroupID(rawValue: 16), file: try SegmentedLog.open(directory: "data/log", fileSystem: files),
            hardStateFile: try HardStateFile.open(path: "data/state", fileSystem: files), durability: .power)
    }

    private func frames(_ range: ClosedRange<UInt64>, term: UInt64 = 1) -> FrameBatch {
        var batch = FrameBatch()
        for index in range {
            batch.append(
                kind: .records, index: index, term: term, baseOffset: (index - 1) * 10, recordCount: 10, payload: [1])
        }
        return batch
    }

    private func drained(_ log: LogPipeline) -> [StorageRequest] {
        var requests: [StorageRequest] = []
        log.drainRequests(into: &requests)
        return requests
    }

    private func completed(_ log: LogPipeline, through sequence: UInt64) -> [StorageRelease] {
        var releases: [StorageRelease] = []
        log.complete(through: sequence) { releases.append($0) }
        return releases
    }

    @Test func messagesWaitForEverythingThatWasGivenBefore() throws {
        let log = try pipeline()
        expectTrue(log.hold([Self.vote]).count == 1, "nothing is under way")
        log.append(frames(1...2))
        expectTrue(log.hold([Self.vote]).isEmpty)
        let first = drained(log)
        expectTrue(log.hold([Self.vote]).isEmpty && log.isWriting)
        log.append(frames(3...3))
        let second = drained(log)
        expectTrue((first + second).map(\.sequence) == [1, 2])
        // The first message travels with its storage request. The second arrived after that request was submitted.
        expectTrue((first + second).map(\.answers.count) == [1, 0])
        expectTrue(completed(log, through: 1).map(\.messages.count) == [1])
        expectTrue(completed(log, through: 2).map { $0.last?.index } == [3] && log.isIdle)
    }

    @Test func aTruncationIsARequestOfItsOwnAndMovesTheOffset() throws {
        let log = try pipeline()
        log.append(frames(1...4))
        expectTrue(log.nextOffset == 40)
        log.truncate(from: 3, offset: 20)
        log.append(frames(3...3, term: 2))
        let requests = drained(log)
        expectTrue(requests.map(\.truncateFrom) == [nil, 3])
        expectTrue(log.nextOffset == 30 && log.entry(at: 3)?.term == 2 && log.entry(at: 4) == nil)
        for request in requests { expectTrue(request.perform().failure == nil) }
        expectTrue(log.file.lastIndex == 3 && log.file.nextOffset == 30)
    }
}
