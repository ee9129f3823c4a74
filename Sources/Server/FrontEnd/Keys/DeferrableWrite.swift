// What the request layer keeps of a proposed write that an entry may defer, and how it reads the store's answer. The
// write itself is not kept: a deferral is rare, and its run has the write.
import Cluster
import KeyValue

/// A transaction, or a write in a chain, while it is in flight.
struct DeferrableWrite {
    let order: WriteOrder?
    /// Its place in `order`.
    let number: UInt64
    /// Whether it is answered by a ``KeyspaceAnswer``.
    let isKeyspace: Bool
    /// It was proposed without net sizes, as on a node that does not know the cluster's feature level yet. False with a
    /// session, which would only repeat a refusal.
    let mayUseNetSizes: Bool

    /// Whether the answer is a refusal that net sizes may avoid.
    func mayFitNet(after applied: CommandAnswer) -> Bool {
        guard isKeyspace, case .success(let answer) = applied.keyspaceAnswer,
            case .refused(.tooLarge) = answer.outcome
        else { return false }
        return true
    }
}

extension KeyAnswer {
    /// The answer to a write that gives a number.
    init(_ result: Result<UInt64, RequestError>) {
        switch result {
        case .success(let number): self = .number(number)
        case .failure(let error): self = .failed(error)
        }
    }
}
