// One transaction of a producer: its participants, its batches without an outcome, and its first failure. The
// coordinator learns of it with the first participant, so an empty transaction costs nothing.
internal import StrataProtocol
internal import SwiftProtobuf
internal import Synchronization

final class OpenTransaction: Sendable {
    private enum Participant: Hashable {
        case partition(AssignedPartition)
        /// By the bytes of its name, as the cluster compares them.
        case group([UInt8])
    }

    private struct State {
        /// The transaction's number, which the coordinator assigns with the first participant.
        var number: UInt64?
        var added: Set<Participant> = []
        /// The participants for the next request.
        var wanted: Set<Participant> = []
        /// The request in flight. Participants that arrive meanwhile share the next request.
        var adding: Task<Void, Never>?
        var batchCount: Int = 0
        /// No further batch begins.
        var isClosed: Bool = false
        var isAborted: Bool = false
        /// The first failure of each code and reason, in the order in which they occurred.
        var failures: [ClientError] = []
        var waiter: CheckedContinuation<Void, Never>?
        var offsets: [[UInt8]: [AssignedPartition: UInt64]] = [:]
        var consumed: [OwnedPartition: UInt64] = [:]

        var refusal: ClientError? { failures.first ?? (isAborted ? OpenTransaction.over : nil) }
    }

    private static let over: ClientError = ClientError(.closed, "the transaction is over; begin another one")

    private let client: StrataClient
    private let producer: Strata_V1_TransactionalProducer
    private let state: Mutex<State> = Mutex(State())
    /// An attempt of a request to a coordinator had no answer, and may still arrive.
    private let doubt: SentFlag = SentFlag()

    init(_ client: StrataClient, as producer: Strata_V1_TransactionalProducer) {
        (self.client, self.producer) = (client, producer)
    }

    var identity: ProducerIdentities.Identity {
        .init(id: producer.producerID, epoch: Int16(truncatingIfNeeded: producer.producerEpoch))
    }

    var isInDoubt: Bool { doubt.isSet }
    var isClosed: Bool { state.withLock { $0.isClosed } }

    /// Whether every request so far has succeeded, so that the epoch can go on after an abort.
    var isSettled: Bool {
        !isInDoubt && state.withLock { $0.batchCount == 0 && $0.adding == nil && $0.failures.isEmpty }
    }

    // MARK: batches

    /// Counts a new batch, which must get ``endBatch(_:)``. Its partition is added with the next request.
    func beginBatch(for partition: AssignedPartition) throws(ClientError) {
        try state.withLock { state throws(ClientError) in
            if let refusal = state.refusal ?? (state.isClosed ? Self.over : nil) { throw refusal }
            state.batchCount += 1
            if !state.added.contains(.partition(partition)) { state.wanted.insert(.partition(partition)) }
        }
    }

    func endBatch(_ outcome: BatchFate.Outcome) {
        for part in outcome {
            if case .failure(let error) = part.offset { noteFailure(error) }
        }
        state.withLock { state -> CheckedContinuation<Void, Never>? in
            state.batchCount -= 1
            return state.batchCount == 0 ? state.waiter.take() : nil
        }?.resume()
    }

    func close() { state.withLock { $0.isClosed = true } }

    /// Returns when all batches are stored. Throws at the first failure, and when the task is cancelled.
    func waitForBatches() async throws {
        await withTaskCancellationHandler {
            await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                let goesOn = state.withLock { state in
                    if state.batchCount == 0 || !state.failures.isEmpty || Task.isCancelled { return true }
                    state.waiter = continuation
                    return false
                }
                if goesOn { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.waiter.take() }?.resume()
        }
        try Task.checkCancellation()
        if let failure = firstFailure { throw failure }
    }

    // MARK: failures

    var firstFailure: ClientError? { state.withLock { $0.failures.first } }

    /// Records a failure. The transaction can't commit afterwards.
    func noteFailure(_ error: ClientError) {
        state.withLock { state -> CheckedContinuation<Void, Never>? in
            if !state.failures.contains(where: { $0.isLike(error) }) { state.failures.append(error) }
            return state.waiter.take()
        }?.resume()
    }

    /// Whether an error is like one that this transaction has given to a sender.
    func hasFailed(with error: ClientError) -> Bool { state.withLock { $0.failures.contains { $0.isLike(error) } } }

    /// Marks the transaction as aborted, so that nothing more is sent.
    func giveUp() { state.withLock { ($0.isClosed, $0.isAborted) = (true, true) } }

    // MARK: the coordinator

    /// Returns once the partition takes this transaction's batches. Throws if the transaction has failed.
    func add(_ partition: AssignedPartition) async throws(ClientError) { try await add(.partition(partition)) }

    private func add(_ participant: Participant) async throws(ClientError) {
        while true {
            let request = try state.withLock { state throws(ClientError) -> Task<Void, Never>? in
                if let refusal = state.refusal { throw refusal }
                if state.added.contains(participant) { return nil }
                state.wanted.insert(participant)
                if state.adding == nil { state.adding = Task { await addWanted() } }
                return state.adding
            }
            guard let request else { return }
            await request.value
        }
    }

    private func addWanted() async {
        let participants = state.withLock { exchange(&$0.wanted, with: []).subtracting($0.added) }
        var request = Strata_V1_AddParticipantsRequest()
        request.producer = producer
        var topics: [String: [UInt32]] = [:]
        for participant in participants {
            switch participant {
            case .partition(let partition): topics[partition.topic, default: []].append(partition.partition)
            case .group(let name): request.groups.append(String(decoding: name, as: UTF8.self))
            }
        }
        request.topics = topics.map { name, partitions in .with { ($0.topic, $0.partitions) = (name, partitions) } }
        do throws(ClientError) {
            let number = try await client.addParticipants(request, doubt: doubt)
            state.withLock { state in
                // The timeout or a restore has ended the transaction that holds the earlier batches.
                if state.number ?? number != number { state.failures.append(Self.over) }
                state.number = number
                state.added.formUnion(participants)
            }
        } catch {
            noteFailure(error)
        }
        state.withLock { $0.adding = nil }
    }

    func end(commits: Bool, until deadline: ClientClock.Instant) async throws(ClientError) {
        guard let number = state.withLock({ $0.number }) else { return }
        var request = Strata_V1_EndTransactionRequest()
        (request.producer, request.number, request.commit) = (producer, number, commits)
        try await client.endTransaction(request, until: deadline, doubt: doubt)
    }

    // MARK: offsets

    /// Keeps offsets until the commit.
    func keep(_ offsets: [GroupOffset], of group: String) throws(ClientError) {
        try state.withLock { state throws(ClientError) in
            if state.isClosed { throw Self.over }
            guard !offsets.isEmpty else { return }
            for offset in offsets {
                let partition = AssignedPartition(topic: offset.topic, partition: offset.partition)
                state.offsets[Array(group.utf8), default: [:]][partition] = offset.offset
            }
            state.wanted.insert(.group(Array(group.utf8)))
        }
    }

    /// The offsets that were kept, one request for each group.
    var offsets: [Strata_V1_CommitOffsetsRequest] {
        state.withLock { $0.offsets }.map { group, offsets in
            var request = Strata_V1_CommitOffsetsRequest()
            request.group = String(decoding: group, as: UTF8.self)
            request.offsets = offsets.map { partition, offset in
                .with { ($0.topic, $0.partition, $0.offset) = (partition.topic, partition.partition, offset) }
            }
            return request
        }
    }

    /// Adds a group together with the first partition, which saves a request.
    func expectOffsets(of group: String) { state.withLock { _ = $0.wanted.insert(.group(Array(group.utf8))) } }

    func commit(_ offsets: Strata_V1_CommitOffsetsRequest) async throws(ClientError) {
        try await add(.group(Array(offsets.group.utf8)))
        var request = Strata_V1_CommitTransactionOffsetsRequest()
        (request.producer, request.commit) = (producer, offsets)
        try await client.commitTransactionOffsets(request, doubt: doubt)
    }

    /// The offsets of the consumer that count if the transaction commits.
    var consumed: [OwnedPartition: UInt64] {
        get { state.withLock { $0.consumed } }
        set { state.withLock { $0.consumed = newValue } }
    }
}

extension ClientError {
    fileprivate func isLike(_ other: ClientError) -> Bool { code == other.code && reason == other.reason }
}
