// A group's coordinator as a participant of transactions. Like a partition, it asks the transaction's coordinator
// before it takes offsets, and again about those that it holds for long.
package import Cluster
package import ConsumerGroups

extension ReplicatedGroups {
    /// Keeps offsets until the transaction ends. The group's coordinator answers, and the group must have been added.
    /// A commit without a member is not checked against the group's members.
    package func commit(
        _ commit: NamedCommit, in producer: TransactionalProducer,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard participants != nil else { return completion(.failure(Self.withoutParticipants)) }
        resolve(commit.offsets, completion) { [self] offsets in
            lead(commit.group, completion) { [self] groups, leadership -> Result<UInt64, RequestError> in
                let refusal =
                    refusal(ofAdding: offsets, to: commit.group, in: groups)
                    ?? leadership.refusal(of: commit, in: groups)
                return refusal.map { .failure($0) } ?? .success(leadership.time)
            } then: { [self] time, coordinator, _ in
                let held = OffsetCommit(
                    group: commit.group, memberID: commit.member, epoch: commit.epoch, offsets: offsets, time: time)
                hold(held, of: producer, at: coordinator, completion)
            }
        }
    }

    private func hold(
        _ commit: OffsetCommit, of producer: TransactionalProducer, at coordinator: Coordinator,
        _ completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        let (id, epoch) = (producer.producerID, producer.epoch)
        guard Coordinator.number(forProducer: id) == Coordinator.number(for: producer.id, among: Int(Coordinator.count))
        else {
            let why = "the transactional id has another producer id than \(id); initialize again"
            return completion(.failure(RequestError(TransactionRefusal(.unknownProducer, why))))
        }
        ask(about: id, from: coordinator) {
            .number(producerID: id, epoch: epoch, $0)
        } completion: { [self] result in
            switch result {
            case .success(let number):
                let command = TransactionCommand.holdOffsets(
                    commit, TransactionNumber(producerID: id, number: number), epoch: epoch)
                propose(command, to: coordinator) { completion($0.map { _ in }) }
            case .failure(.invalid(let kind, let why)): completion(.failure(.invalid(kind, why)))
            // The error must not suggest that the group's coordinator has moved.
            case .failure(let error):
                completion(.failure(.unavailable("the transaction's coordinator did not answer (\(error))")))
            }
        }
    }

    /// Drops a transaction's offsets if no marker will come, as after a restore. Each check asks again.
    func check(_ held: HeldTransaction, at coordinator: Coordinator) {
        ask(about: held.transaction.producerID, from: coordinator) {
            .awaitsMarker(producerID: held.transaction.producerID, epoch: held.epoch, $0)
        } completion: { [self] result in
            guard case .failure(let error) = result, error.transactionRefusal != nil else { return }
            propose(.mark(held.transaction, commits: false), to: coordinator) { _ in }
        }
    }

    private func ask(
        about producerID: Int64, from coordinator: Coordinator, _ question: (TopicPartition) -> TransactionQuestion,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        guard let participants, let own = participants.participant(coordinator: coordinator.number) else {
            return completion(.failure(Self.electing))
        }
        participants.send(
            question(own).encoded, toCoordinator: Coordinator.number(forProducer: producerID), completion: completion)
    }

    package func stableOffsets(
        of group: String, completion: @escaping @Sendable (Result<StableOffsets, RequestError>) -> Void
    ) {
        readState(at: group, completion) { [self] groups in
            let unstable = groups.heldOffsets(of: group).map {
                NamedPartition(topic: $0.topicName, partition: $0.partition.partition)
            }
            return .success(
                StableOffsets(
                    offsets: currentOffsets(of: group, in: groups),
                    unstable: Set(unstable).sorted { ($0.topic, $0.partition) < ($1.topic, $1.partition) }))
        }
    }
}
