// Reads the servers' histograms of stages at both ends of a window. The load has the main thread, so a thread of its
// own takes the first reading.
import Base
import LabCluster
import LabKit
import LoadCore

/// What a load writes. The servers label the stages of writes with the raw value.
enum WrittenKind: String {
    case keys, records
}

struct StageMeter: ~Copyable {
    /// The first reading comes this long before the window, so that the servers' work for it stays in the warm-up.
    private static let leadSeconds: Double = 0.05

    private let kind: WrittenKind
    private let probes: [NodeProbe]
    private let first: LoopThread<StageReading>

    /// Call it just before the load begins.
    init(kind: WrittenKind, probes: [NodeProbe], warmupSeconds: Double) {
        (self.kind, self.probes) = (kind, probes)
        let (control, delay) = (LoopControl(), warmupSeconds - Self.leadSeconds)
        let early = delay > 0 ? nil : try? Self.read(kind, probes)
        let due = MonotonicClock.now() + UInt64(max(0, delay) * 1e9)
        first = LoopThread(control) {
            while !control.isStopping, MonotonicClock.now() < due {
                MonotonicClock.sleep(until: min(due, MonotonicClock.now() + 50_000_000))
            }
            return try early ?? Self.read(kind, probes)
        }
    }

    /// - Parameter clientSeconds: see ``WriteStages/clientSeconds``.
    /// - Returns: nil if a server did not answer, or counted no write.
    consuming func finish(clientSeconds: Double?) -> WriteStages? {
        let (kind, probes) = (kind, probes)
        guard let before = try? first.finish(), let after = try? Self.read(kind, probes) else { return nil }
        return WriteStages(from: before, to: after, clientSeconds: clientSeconds)
    }

    private static func read(_ kind: WrittenKind, _ probes: [NodeProbe]) throws(LoadGenError) -> StageReading {
        let metrics = NodeProbe.scrape(probes, seconds: 5)
        guard !metrics.isEmpty else { throw .cluster("a server has no metrics") }
        return StageReading(metrics: metrics, kind: kind.rawValue)
    }
}

extension LoopResult {
    /// The mean time of the operations that are one write and nothing else; nil if there are none.
    /// - Parameter mix: nil for batches of records.
    func writeSeconds(of mix: KeyValueMix? = nil) -> Double? {
        guard mix?.modify ?? 0 == 0 else { return nil }
        var latencies = kinds.isEmpty ? all.latencies : LatencyHistogram()
        for kind in OperationKind.writes where !kinds.isEmpty { latencies.merge(kinds[kind.rawValue].latencies) }
        return latencies.count > 0 ? latencies.mean / 1e9 : nil
    }
}
