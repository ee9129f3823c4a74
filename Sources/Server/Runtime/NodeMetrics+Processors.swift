// How busy the node's processors and its serial threads are. The kernel counts that anyway, so a request pays nothing.
import ProcessLimits
import Telemetry

extension NodeMetrics {
    /// The event loops of RESP, of gRPC and Kafka, of peers, and SwiftNIO's; and the threads that apply writes.
    /// They live as long as the node, so their counters never fall.
    private static let shownThreads: [String] = [
        "strata-resp-", "strata-rpc-", "strata-peer-", "NIO-", "strata-apply-",
    ]

    static func writeProcessors(to text: inout PrometheusText) {
        text.family("strata_processors", .gauge, "Processors that the node may use.")
        text.sample("strata_processors", [], Double(ResourceLimits.own.processors))
        if let idle = ProcessorIdleTime.seconds {
            let name = "strata_processor_idle_seconds_total"
            text.family(name, .counter, "Idle time, as the mean over the processors that the node may use.")
            text.sample(name, [], idle)
        }
        let shown = ThreadTime.all().filter { shownThreads.contains(where: $0.name.hasPrefix) }
        guard !shown.isEmpty else { return }
        let name = "strata_thread_seconds_total"
        text.family(name, .counter, "Time for which a thread ran, or was runnable and waited for a processor.")
        // A new thread has its parent's name for a moment, and the kernel cuts long names.
        for (thread, times) in Dictionary(grouping: shown, by: \.name).sorted(by: { $0.key < $1.key }) {
            text.sample(name, [("thread", thread), ("state", "running")], times.map(\.runningSeconds).reduce(0, +))
            text.sample(name, [("thread", thread), ("state", "runnable")], times.map(\.runnableSeconds).reduce(0, +))
        }
    }
}
