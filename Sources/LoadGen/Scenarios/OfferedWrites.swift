// Writes at a steady rate to all nodes, for runs with faults. Each key is written once. After a refusal, an unknown
// outcome or no answer, a write is retried on the next node, and its latency includes all attempts.
import LabKit
package import LoadCore

package struct OfferedWrites: Sendable {
    package struct Outcome: Sendable {
        package let ledger: KeyValueLedger
        package let result: LoopResult
    }

    package var loop: LoopPlan
    package var route: Route
    /// One key for each write. The load ends when the keys run out, or when `control` stops it.
    private let keys: Range<UInt32>
    private let codec: KeyValueCodec
    package let control: LoopControl = LoopControl()

    package static let connectionsUsual: Int = 32

    /// - Parameter connections: the number of connections to each endpoint. Each carries one write at a time.
    package init(
        _ endpoints: [SocketAddress], connections: Int = connectionsUsual, perSecond: Double, keys: Range<UInt32>,
        codec: KeyValueCodec
    ) {
        self.keys = keys
        self.codec = codec
        loop = LoopPlan(clients: endpoints.count * connections, pace: Pace(arrivals: .uniform, perSecond: perSecond))
        (loop.attemptSeconds, loop.control) = (2, control)
        route = Route(.resp, endpoints)
        route.keepsEndpoints = true
    }

    /// Runs on the calling thread.
    package func run(live: LiveCounters = LiveCounters()) throws(LoadGenError) -> Outcome {
        var writer = NewKeyWriter(codec: codec, keys: keys, clients: loop.clients)
        let result = try LoadLoop.run(loop, &writer, to: route, live: live)
        return Outcome(ledger: writer.ledger, result: result)
    }

    package func start(live: LiveCounters = LiveCounters()) -> LoopThread<Outcome> {
        LoopThread(control) { try run(live: live) }
    }

    /// The row of a load that ran for `seconds`.
    func row(_ outcome: Outcome, scenario: String, title: String, seconds: Double) -> ScenarioResult {
        ScenarioResult(
            outcome.result.all, scenario: scenario, operation: "put", title: title, clients: loop.clients,
            offered: loop.pace?.perSecond, operationBytes: codec.payloadBytes, seconds: seconds)
    }
}
