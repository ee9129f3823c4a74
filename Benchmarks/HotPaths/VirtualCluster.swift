// A cluster on simulated disks, without threads or real time. All that a server does on other threads runs in order on
// the calling thread, so that two runs execute the same instructions.
import Cluster
import GroupService
import Raft
import StrataNode
import Synchronization

/// An answer that may not be there yet.
final class Answer: Sendable {
    private let isThere: Atomic<Bool> = Atomic(false)

    var hasCome: Bool { isThere.load(ordering: .relaxed) }

    /// Takes the answer; a failure ends the program.
    func take<Value>(_ result: Result<Value, RequestError>) {
        if case .failure(let error) = result { preconditionFailure("refused: \(error)") }
        isThere.store(true, ordering: .relaxed)
    }
}

private final class LastResult: Sendable {
    /// Nil while a request is under way.
    let value: Mutex<Result<Void, RequestError>?> = Mutex(.failure(.unavailable("not asked yet")))
}

final class VirtualCluster {
    typealias Completion = @Sendable (Result<Void, RequestError>) -> Void

    /// Virtual time of a step: nothing takes time here, so only this moves the timers.
    private static let stepNanoseconds: UInt64 = 50_000
    private static let stepsMax: Int = 200_000

    let formed: FormedCluster
    let nodes: [VirtualNode]
    /// The event loop of all connections.
    let loop: VirtualLoop = VirtualLoop()

    /// Starts the nodes, and waits until one of them leads the keys.
    /// - Parameter isServer: whether the nodes time their writes and have the options that a server gives them.
    init(nodeCount: Int = 1, isServer: Bool = false) throws {
        let members = (1...nodeCount).map { Member(name: "node\($0)", incarnation: "first", address: "node\($0):1") }
        let formed = FormedCluster(id: "virtual", members: members)
        self.formed = formed
        nodes = try members.indices.map { try VirtualNode(number: $0, of: formed, isServer: isServer) }
        for sender in nodes {
            for receiver in nodes where receiver !== sender { try sender.connect(to: receiver, in: formed, on: loop) }
        }
        _ = leader(of: .keyValue)
    }

    /// Waits until a node leads the group.
    func leader(of group: GroupID) -> VirtualNode {
        func leader() -> VirtualNode? { nodes.first { $0.node.statuses.status(of: group)?.role == .leader } }
        run { leader() != nil }
        return leader() ?? nodes[0]
    }

    /// Sends a request to the first node, and lets the cluster work until it has answered.
    func answer(_ request: (Node, Answer) -> Void) {
        let answer = Answer()
        request(nodes[0].node, answer)
        run { answer.hasCome }
    }

    /// Repeats a request until it succeeds: a new Raft group refuses requests until it has a leader.
    func retry(_ request: (Node, @escaping Completion) -> Void) {
        let last = LastResult()
        run {
            // Resume requests that wait for their coordinator. A server has a thread for this.
            nodes[0].node.consumerGroups.poll()
            switch last.value.withLock({ $0.take() }) {
            case .success?: return true
            case .failure?: request(nodes[0].node) { result in last.value.withLock { $0 = result } }
            case nil: break
            }
            return false
        }
    }

    /// Lets time pass, so that elections end and every node learns of them.
    func settle() {
        let end = VirtualClock.now + 500_000_000
        run { VirtualClock.now >= end }
    }

    /// Takes steps until the condition holds. A message, a log write and a turn each take at most one step.
    func run(until isDone: () -> Bool) {
        for _ in 0..<Self.stepsMax {
            loop.run()
            if isDone() { return }
            VirtualClock.advance(nanoseconds: Self.stepNanoseconds)
            for node in nodes { node.step() }
        }
        preconditionFailure("the cluster did not answer in \(Self.stepsMax) steps")
    }
}
