// A backup's cut: a consistent point across all transactions. While every coordinator pauses new commits and has
// finished the earlier ones, each transaction is either whole or uncommitted everywhere. The markers of later commits
// name the cut.
package import Cluster
package import ConsumerGroups
import Synchronization

extension ReplicatedGroups {
    /// Nanoseconds for which a hold waits for the markers of earlier commits.
    private static let quietTimeout: UInt64 = 4_000_000_000

    /// Carries out a step of a backup's cut at all coordinators. Any node may be asked.
    ///
    /// Completes with false if the cluster has no coordinators, or can't have transactions yet. Fails with the reason
    /// `invalidState` if the backup must begin again with a higher number.
    /// - Parameter number: above 0; Unix milliseconds times 65,536, plus a random part.
    package func cut(
        _ step: CutStep, number: UInt64, completion: @escaping @Sendable (Result<Bool, RequestError>) -> Void
    ) {
        directory.catchUp { [self] result in
            result.proceed(orFail: completion) {
                let count = directory.coordinators.count
                guard let participants, count > 0 else { return completion(.success(false)) }
                let (command, end) = (TransactionCommand.cut(step, number: number).encoded, clock() + Self.quietTimeout)
                let question = TransactionQuestion.commitsUnderWay(cut: number).encoded
                fanOut(count) { [self] coordinator, done in
                    send(command, to: UInt32(coordinator), participants, until: end) { [self] result in
                        guard step == .hold, case .success = result else { return done(result) }
                        send(question, to: UInt32(coordinator), participants, until: end, done)
                    }
                } completion: {
                    completion($0.map { true })
                }
            }
        }
    }

    /// Repeats a command or a question at each poll, until it is refused or answered with 0.
    private func send(
        _ payload: [UInt8], to coordinator: UInt32, _ participants: any TransactionParticipants, until end: UInt64,
        _ completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        participants.send(payload, toCoordinator: coordinator) { [self] result in
            let why: String
            switch result {
            case .success(0), .failure(.invalid): return completion(result.map { _ in })
            case .success(let count): why = "\(count) committed transactions are still writing their markers"
            case .failure(let error): why = "\(error)"
            }
            retry(until: end, orFail: completion, with: .unavailable("coordinator \(coordinator) is not ready: \(why)"))
            {
                [self] in send(payload, to: coordinator, participants, until: end, completion)
            }
        }
    }
}
