// Carries the messages of transactions between groups: questions from partitions to coordinators, and markers back.
// Each goes once to the node that is believed to lead, which need not share a replica or a link with this one.
import Broker
import Cluster
import ConsumerGroups
import GroupService
import Records

final class TransactionRoutes: Sendable {
    private let inbox: HostInbox
    private let topics: TopicTable
    private let statuses: StatusTable
    let directory: GroupTopics
    private let producerIDs: ProducerIDs
    /// Milliseconds since 1970.
    private let wallClock: @Sendable () -> Int64

    init(directory: GroupTopics, wallClock: @escaping @Sendable () -> Int64) {
        (inbox, topics, statuses, self.directory) = (directory.inbox, directory.topics, directory.statuses, directory)
        (producerIDs, self.wallClock) = (ProducerIDs(inbox: inbox), wallClock)
    }

    private func send(
        _ payload: [UInt8], to group: GroupID?, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        // A proposal that goes straight to another node does not pass the fence.
        guard inbox.allows(FeatureLevel.oldest) else {
            return completion(.failure(.unavailable("transactions wait for feature level \(FeatureLevel.oldest)")))
        }
        guard let group else { return completion(.failure(.notLeader(leader: nil))) }
        var proposal = Proposal(payload: payload, mayForward: false, completion: completion)
        proposal.findsLeader = true
        inbox.post(.propose(group, proposal))
    }
}

extension TransactionRoutes: TransactionParticipants {
    func participant(_ partition: NamedPartition) throws(RequestError) -> TopicPartition {
        let found = try directory.partition(partition.partition, of: partition.topic)
        guard let topic = topics.record(id: found.topic) else { return found }
        guard !topic.isInternal else {
            throw .invalid(.invalidTopicName, "\(topic.name) is internal; add a group to the transaction instead")
        }
        guard topic.settings.flush == .sync else {
            let why = "topic \(topic.name) could lose a part of a transaction in a power cut; set flush=sync"
            throw RequestError(TransactionRefusal(.policyViolation, why))
        }
        return found
    }

    func participant(coordinator number: UInt32) -> TopicPartition? {
        topics.record(TopicRecord.consumerGroups).map { TopicPartition(topic: $0.id, partition: number) }
    }

    func reserveProducerID(
        for coordinator: UInt32, completion: @escaping @Sendable (Result<Int64, RequestError>) -> Void
    ) {
        producerIDs.next { [self] result in
            // Ids come in a row, so one in sixteen fits.
            if case .success(let identity) = result, Coordinator.number(forProducer: identity.id) != coordinator {
                return reserveProducerID(for: coordinator, completion: completion)
            }
            completion(result.map(\.id))
        }
    }

    func mark(
        _ participant: TopicPartition, with decision: TransactionalID.Decision,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        // Read the index first, so that the table is at least as new.
        let newest = statuses.status(of: .controller)?.appliedIndex ?? 0
        guard let topic = topics.record(id: participant.topic) else {
            return completion(participant.topic <= newest ? .success(()) : .failure(.notLeader(leader: nil)))
        }
        let transaction = decision.transaction
        let payload =
            topic.isInternal
            ? TransactionCommand.mark(transaction, commits: decision.commits).encoded
            : TransactionMarker(
                producerID: transaction.producerID, epoch: decision.epoch, commits: decision.commits,
                scope: .number(transaction.number), cut: decision.cut
            ).batch(time: wallClock())
        send(payload, to: topic.group(of: participant.partition)) { completion($0.map { _ in }) }
    }

    func send(
        _ payload: [UInt8], toCoordinator number: UInt32,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        send(payload, to: topics.record(TopicRecord.consumerGroups)?.group(of: number), completion: completion)
    }
}

extension TransactionRoutes: TransactionCoordinators {
    func transactionNumber(
        of producer: ProducerIdentity, in partition: Partition,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        ask(about: producer, partition) {
            .number(producerID: producer.id, epoch: producer.epoch, $0)
        } completion: { result in
            completion(
                result.mapError { error in
                    guard let reason = error.transactionRefusal else { return error }
                    return .invalid(reason == .fenced ? .staleProducerEpoch : .outsideTransaction, "\(error)")
                })
        }
    }

    func awaitedMarker(
        of producer: ProducerIdentity, in partition: Partition,
        completion: @escaping @Sendable (Result<UInt64?, RequestError>) -> Void
    ) {
        ask(about: producer, partition) {
            .awaitsMarker(producerID: producer.id, epoch: producer.epoch, $0)
        } completion: {
            completion(Self.unlessRefused($0))
        }
    }

    func hasCut(through number: UInt64, completion: @escaping @Sendable (Result<Bool, RequestError>) -> Void) {
        // A backup whose cut is missing at any coordinator has ended or will fail.
        ask(.hasCut(through: number), at: 0) { result in completion(Self.unlessRefused(result).map { $0 != nil }) }
    }

    private static func unlessRefused(_ result: Result<UInt64, RequestError>) -> Result<UInt64?, RequestError> {
        result.map(Optional.some).flatMapError { $0.transactionRefusal == nil ? .failure($0) : .success(nil) }
    }

    private func ask(
        about producer: ProducerIdentity, _ partition: Partition, _ question: (TopicPartition) -> TransactionQuestion,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        guard let topic = topics.record(partition.topic), topic.group(of: partition.number) == partition.group else {
            return completion(.failure(.unavailable("topic \(partition.topic) is being deleted")))
        }
        ask(
            question(TopicPartition(topic: topic.id, partition: partition.number)),
            at: Coordinator.number(forProducer: producer.id), completion: completion)
    }

    private func ask(
        _ question: TransactionQuestion, at coordinator: UInt32,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        if participant(coordinator: coordinator) != nil {
            return send(question.encoded, toCoordinator: coordinator, completion: completion)
        }
        directory.catchUp { [self] result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            guard participant(coordinator: coordinator) == nil else {
                return send(question.encoded, toCoordinator: coordinator, completion: completion)
            }
            let why = "the cluster has no transactional ids; initialize one, and add the partition to its transaction"
            completion(.failure(RequestError(TransactionRefusal(.unknownProducer, why))))
        }
    }
}
