// Brings the sides of a comparison into the history, so that one CI job gives both a gate and a trend. A side gets one
// line for each workload, with the medians of its samples.
internal import Foundation

package struct SideHistory {
    /// By their series.
    private var samples: [Set<String>: [HistoryEntry]] = [:]

    package init() {}

    /// - Parameter side: counted from 0. It keeps a side's series together, while its name may be that of a commit.
    package mutating func add(_ sample: HistoryEntry, side: Int, name: String) {
        var sample = sample
        sample.attributes["side"] = String(side + 1)
        sample.labels?["name"] = name
        samples[sample.series, default: []].append(sample)
    }

    /// - Parameter isValid: the comparison's verdict, which tolerates a few disturbed samples.
    package func write(comparison: String, isValid: Bool, results: String) throws {
        guard !samples.isEmpty else { return }
        try FileManager.default.createDirectory(atPath: results, withIntermediateDirectories: true)
        for (number, runs) in samples.values.sorted(by: { $0[0].run < $1[0].run }).enumerated() {
            var entry = runs[0]
            (entry.run, entry.comparison) = ("\(comparison)-\(number + 1)", comparison)
            entry.verdict = isValid ? "valid" : "not valid"
            entry.metrics = Dictionary(grouping: runs.flatMap(\.metrics), by: \.name).values.map { all in
                var metric = all[0]
                metric.value = Sample(all.map(\.value)).median ?? metric.value
                return metric
            }.sorted { $0.name < $1.name }
            try RunHistory.append(entry, results: results)
        }
        try RunFiles.writeIndex(results: results)
    }
}
