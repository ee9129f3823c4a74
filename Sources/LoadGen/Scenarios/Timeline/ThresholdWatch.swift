// `--stop-early`: judges the thresholds of all operations of each load by the live figures, once a second.
import LabKit
import LoadCore

struct ThresholdWatch {
    private struct Load {
        let workload: WorkloadPlan
        /// In seconds since the beginning of the first load.
        let window: Range<Double>
        /// The figures of the warm-up, which don't count, and when they were taken.
        var before: (figures: LiveLoad, seconds: Double)?
    }

    /// The figures of other generators are up to this old.
    private static let lagSeconds: Double = 3

    private let generators: Int
    private var loads: [Load] = []
    private var nextCheck: Double = 0

    init(generators: Int) { self.generators = generators }

    mutating func add(_ workload: WorkloadPlan, window: Range<Double>) {
        loads.append(Load(workload: workload, window: window))
    }

    /// Describes a threshold that the rest of the run can't save; nil if there is none.
    mutating func lost(at seconds: Double, _ recorder: SeriesRecorder) -> String? {
        guard !loads.isEmpty, seconds >= nextCheck else { return nil }
        nextCheck = seconds + 1
        let metrics = recorder.metrics
        for (place, load) in loads.enumerated() {
            guard seconds >= load.window.lowerBound + (generators > 1 ? Self.lagSeconds : 1),
                let total = metrics.total(of: load.workload.name)
            else { continue }
            guard let before = load.before else {
                loads[place].before = (total, seconds)
                continue
            }
            // A closed loop is assumed to keep its rate.
            let done = Double(total.counts.ok &- before.figures.counts.ok) / (seconds - before.seconds)
            let rate = load.workload.rate.map { $0 * Double(generators) } ?? done
            let limits = load.workload.thresholds.filter { $0.kind == nil }.map(\.objective)
            for objective in limits {
                let lost = objective.lost(
                    from: before.figures, to: total, planned: rate * (load.window.upperBound - load.window.lowerBound),
                    allowingErrors: limits.contains(where: \.limitsErrors))
                if let lost { return "\(load.workload.name): \(lost) was lost after \(NumberText.fixed(seconds, 0)) s" }
            }
        }
        return nil
    }
}
