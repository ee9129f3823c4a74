// Counts the keys for INFO. A monitor must get its answer without a leader too, so the wait is short.
import Cluster
import FrontEndKit
import KeyValue
import NIOCore

extension KeyDispatcher {
    /// Calls `body` once on the loop: when the keys are counted again, or when that has taken too long.
    /// - Parameter confirmed: whether the count should include all acknowledged writes.
    func refresh(_ census: KeyCensus, confirmed: Bool, on loop: any EventLoop, then body: @escaping () -> Void) {
        var waiting: (() -> Void)? = body
        let resume: () -> Void = { waiting.take()?() }
        let timeout = loop.assumeIsolated().scheduleTask(in: .milliseconds(RESPLimits.censusMillisecondsMax), resume)
        let counted = callback { (_: Void) in
            timeout.cancel()
            resume()
        }
        guard confirmed, let store else { return census.refresh { counted(()) } }
        store.confirm(.linearizable, reads: 1) { _ in census.refresh { counted(()) } }
    }
}
