// Exports live metrics to Prometheus by a scrape endpoint, remote write or a Pushgateway. A run never waits for a
// receiver; one that fails only misses samples.
import Base
import LabKit
package import LoadCore
import Synchronization

/// Lives as long as LoadGen, over all of its runs.
package final class LiveExport: Sendable {
    private final class Source: Sendable {
        let recorder = Mutex<SeriesRecorder?>(nil)
        var metrics: LiveMetrics { recorder.withLock { $0?.metrics } ?? LiveMetrics() }
    }

    private let source = Source()
    private let listener: MetricsListener?
    private let pushers: [MetricsPusher]

    /// Listens at once; sends once there is something to send.
    /// - Throws: `usage` if the address can't be bound.
    package init(_ options: LiveOptions) throws(LoadGenError) {
        let (source, urls) = (source, try options.urls())
        listener = try options.address().map { address throws(LoadGenError) in
            try MetricsListener(address) { source.metrics.text }
        }
        let writes = urls.remoteWrite.map { MetricsPusher(RemoteWrite(url: $0)) { source.metrics } }
        let gateway = urls.pushGateway.map { MetricsPusher(PushGateway(url: $0)) { source.metrics } }
        pushers = [writes, gateway].compactMap(\.self)
    }

    /// From now on the figures are those of this run.
    package func follow(_ recorder: SeriesRecorder) {
        source.recorder.withLock { $0 = recorder }
    }

    /// Sends the final requests and stops. Waits up to 5 s for each receiver.
    /// - Parameter results: the last run's results, in Prometheus' text format.
    package func finish(results: String) {
        for pusher in pushers { pusher.stop(results: results) }
        for pusher in pushers { pusher.waitForEnd() }
        listener?.close()
    }
}
