// A histogram for each stage of the writes of keys, and of records. A stage's series appear with its first write.
import Base
package import Cluster
import Telemetry

package final class WriteStageMetrics: WriteTimer {
    private static let name: String = "strata_write_stage_seconds"

    /// By stage, and within a stage by kind.
    private let histograms: [Histogram] = WriteStage.allCases.flatMap { _ in WriteKind.allCases.map { _ in Histogram() }
    }
    private let kinds: Int = WriteKind.allCases.count

    package init() {}

    package func now() -> UInt64 { MonotonicClock.now() }

    package func record(_ stage: WriteStage, of kind: WriteKind, nanoseconds: UInt64, writes: Int) {
        histograms[stage.rawValue * kinds + kind.rawValue].record(nanoseconds: nanoseconds, times: UInt64(writes))
    }

    func write(to text: inout PrometheusText) {
        for kind in WriteKind.allCases {
            for stage in WriteStage.allCases {
                let histogram = histograms[stage.rawValue * kinds + kind.rawValue]
                guard histogram.cumulative.last != 0 else { continue }
                text.family(Self.name, .histogram, "Time that clients' writes spent in each stage of this node.")
                text.histogram(Self.name, [("kind", "\(kind)"), ("stage", "\(stage)")], histogram)
            }
        }
    }
}
