// Offers key-value writes at a given rate. Every key is written once in the whole run, so that all of them can be read
// back at its end.
import Base
package import LabCluster
import LabKit
package import LoadCore

package struct KeyValueRateLoad {
    package let endpoints: [SocketAddress]
    package let codec: KeyValueCodec
    package let plan: RatePlan
    /// Nil unless the cluster is external.
    let footprint: Footprint?
    /// One ledger per trial.
    private(set) var ledgers: [KeyValueLedger] = []
    package private(set) var firstError: String?
    private var nextKey = KeyValueCodec.firstOfferedKey

    static let connections = 128
    /// Bounds the ledger of a trial that asks for more than any machine can do.
    private static let keysMax = 16_000_000.0
    private static let spareKeys = 1000.0

    package init(endpoints: [SocketAddress], codec: KeyValueCodec, plan: RatePlan, footprint: Footprint? = nil) {
        self.endpoints = endpoints
        self.codec = codec
        self.plan = plan
        self.footprint = footprint
    }

    /// Runs one trial. Blocks until all its writes have ended.
    package mutating func offer(
        _ rate: Double, windowSeconds: Double, live: LiveCounters
    ) throws(LoadGenError) -> RateTrial {
        let seconds = plan.warmupSeconds + windowSeconds
        let keys = UInt32(min(rate * (seconds + 1) * 1.1 + Self.spareKeys, Self.keysMax))
        guard nextKey < UInt32.max - keys else {
            throw .failed("the run has used up its keys; use a shorter --duration")
        }
        var loop = OpenLoopPlan(
            endpoints: endpoints, connectionsPerEndpoint: max(1, Self.connections / endpoints.count),
            writesPerSecond: rate, keys: nextKey..<nextKey + keys)
        loop.arrivals = .poisson(seed: codec.seed ^ UInt64(nextKey))
        loop.giveUpSeconds = plan.giveUpSeconds
        loop.attemptSeconds = plan.giveUpSeconds
        nextKey += keys
        try footprint?.cover { $0.offeredEnd = nextKey }
        let control = OpenLoopControl()
        let start = MonotonicClock.now() + UInt64(plan.warmupSeconds * 1e9)
        let window = start..<start + UInt64(windowSeconds * 1e9)
        let load = OpenLoopThread(loop, codec: codec, control: control, live: live)
        while MonotonicClock.now() < window.upperBound, !Interruption.isRequested {
            MonotonicClock.sleep(seconds: 0.01)
        }
        let outcome = try load.finish()
        ledgers.append(outcome.ledger)
        firstError = firstError ?? outcome.firstError
        return RateTrial(
            offeredPerSecond: rate, window: window, done: control.acknowledgements(since: 0), failed: control.failed,
            lateness: outcome.lateness)
    }
}
