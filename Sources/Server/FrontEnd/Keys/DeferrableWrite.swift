// What the request layer keeps of a proposed write that an entry may defer, and how it reads the store's answer.
import Cluster
import KeyValue

/// A request, or a write in a chain, while it is in flight.
struct DeferrableWrite {
    let write: OwnedWrite
    let order: WriteOrder?
    /// Its place in `order`.
    let number: UInt64
    /// False also on a node that has just started, and does not know the cluster's feature level yet.
    let countsNet: Bool

    /// Whether the answer is a refusal that net sizes may avoid. A session would only repeat it.
    func mayFitNet(after applied: CommandAnswer) -> Bool {
        guard case .request(_, nil) = write, case .success(let answer) = applied.keyspaceAnswer,
            case .refused(.tooLarge) = answer.outcome
        else { return false }
        return true
    }
}

extension Result<RunAnswer, RequestError> {
    /// The answer to one write of the run.
    func answer(at place: Int) -> CommandAnswer {
        switch self {
        case .success(.first(let first)): CommandAnswer(result: .success(first &+ UInt64(place)))
        case .success(.each(let answers)): answers[place]
        case .failure(let error): CommandAnswer(result: .failure(error))
        }
    }
}

extension KeyAnswer {
    /// The answer to a change.
    init(_ result: Result<UInt64, RequestError>) {
        switch result {
        case .success(let number): self = .number(number)
        case .failure(let error): self = .failed(error)
        }
    }
}
