// Forwards requests about transactions to the node, or refuses them until it has started.
package import Cluster
package import ConsumerGroups
package import GroupService

extension ServiceGate: TransactionService {
    package func initProducer(
        _ id: String, timeoutMs: Int32, former: TransactionalProducer?,
        completion: @escaping @Sendable (Result<TransactionalProducer, RequestError>) -> Void
    ) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.initProducer(id, timeoutMs: timeoutMs, former: former, completion: completion)
    }

    package func check(
        _ partitions: [NamedPartition], completion: @escaping @Sendable (Result<[RequestError?], RequestError>) -> Void
    ) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.check(partitions, completion: completion)
    }

    package func add(
        _ partitions: [NamedPartition], groups: [String], to producer: TransactionalProducer,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.add(partitions, groups: groups, to: producer, completion: completion)
    }

    package func commit(
        _ commit: NamedCommit, in producer: TransactionalProducer,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.commit(commit, in: producer, completion: completion)
    }

    package func end(
        _ producer: TransactionalProducer, commits: Bool, proof: TransactionProof,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.end(producer, commits: commits, proof: proof, completion: completion)
    }

    package func stableOffsets(
        of group: String, completion: @escaping @Sendable (Result<StableOffsets, RequestError>) -> Void
    ) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.stableOffsets(of: group, completion: completion)
    }

    package func describeTransaction(
        _ id: String, completion: @escaping @Sendable (Result<TransactionDescription, RequestError>) -> Void
    ) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.describeTransaction(id, completion: completion)
    }

    package func listTransactions(completion: @escaping @Sendable (Result<TransactionListing, RequestError>) -> Void) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.listTransactions(completion: completion)
    }

    package func cut(
        _ step: CutStep, number: UInt64, completion: @escaping @Sendable (Result<Bool, RequestError>) -> Void
    ) {
        guard let transactions else { return completion(.failure(notYet)) }
        transactions.cut(step, number: number, completion: completion)
    }

    package var transactionStatistics: TransactionStatistics {
        transactions?.transactionStatistics ?? TransactionStatistics()
    }
}
