// Single requests by any route, for the lab's own questions. They are neither counted nor timed.

/// Blocks its thread for each request, and keeps its connection between them.
package final class Caller {
    private let wire: any Wire

    package init(_ route: Route) throws(LoadGenError) {
        wire = try route.open(clients: 1, giveUpSeconds: LoopPlan.giveUpSecondsUsual)
    }

    deinit { wire.close() }

    /// Sends a request once.
    /// - Returns: the content of the reply; nil for a write or a missing key.
    package func ask(_ request: Request, seconds: Double) throws(LoadGenError) -> [UInt8]? {
        let deadline = wire.now() + UInt64(seconds * 1e9)
        var (isSent, outcome): (Bool, Result<[UInt8]?, LoadGenError>?) = (false, nil)
        do {
            while outcome == nil, wire.now() < deadline {
                if !isSent, wire.hasCapacity {
                    try wire.send(request, of: 0, isRetry: false)
                    isSent = true
                }
                try wire.exchange(until: deadline) { _, reply, _ in
                    switch reply {
                    case .value(let bytes): outcome = .success(Array(bytes))
                    case .stored, .missing, .values: outcome = .success(nil)
                    case .tryAgain(let why), .unknown(let why): outcome = .failure(.cluster(why))
                    case .refused(let why): outcome = .failure(.failed(why))
                    }
                }
            }
            if outcome == nil, isSent { try wire.cancel(0) }
        } catch {
            throw error as? LoadGenError ?? .cluster("\(error)")
        }
        guard let outcome else { throw .cluster(wire.problem ?? "no answer in time") }
        return try outcome.get()
    }
}
