// Runs the simulated world until requests have their answers.
import Cluster
import Synchronization
import Testing

extension SimulatedCluster {
    typealias Completion<Value> = @Sendable (Result<Value, RequestError>) -> Void

    /// Starts `count` requests at the same moment, and returns their answers in the order of the requests.
    func answers<Value: Sendable>(
        to count: Int, _ request: (Int, @escaping Completion<Value>) -> Void
    ) throws -> [Result<Value, RequestError>] {
        let found = Mutex<[Int: Result<Value, RequestError>]>([:])
        for number in 0..<count { request(number) { result in found.withLock { $0[number] = result } } }
        let areAnswered = world.run(for: 20_000_000_000, until: { found.withLock { $0.count == count } })
        try #require(areAnswered, "a request got no answer")
        return found.withLock { $0.sorted { $0.key < $1.key }.map(\.value) }
    }

    /// Starts one request and returns its answer.
    func answer<Value: Sendable>(
        _ request: (@escaping Completion<Value>) -> Void
    ) throws -> Result<Value, RequestError> {
        try answers(to: 1) { request($1) }[0]
    }
}
