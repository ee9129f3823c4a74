// Saves a run's result after each measurement, so that a killed run leaves its results so far. The file is marked as
// aborted until the final result replaces it.
import Foundation
package import LabKit

package struct PartialRun {
    /// Where results go.
    package let results: String
    private var folder: String?

    package static let explanation = "LoadGen ended before the run did; this is what it had measured by then"

    package init(results: String) {
        self.results = results
    }

    /// Replaces the saved result. Ignores errors; the final write reports them.
    package mutating func save(_ report: RunReport, seconds: Double) {
        var report = report
        report.state = .aborted
        report.failure = Self.explanation
        report.seconds = seconds
        let new = RunFiles.folder(of: report, results: results)
        // The run's name changes once the servers have reported their configuration.
        if let folder, folder != new { try? FileManager.default.removeItem(atPath: folder) }
        folder = new
        guard (try? FileManager.default.createDirectory(atPath: new, withIntermediateDirectories: true)) != nil,
            let text = try? JSONReport.encode(report)
        else { return }
        try? RunFiles.replace(new + "/run.json", with: text)
    }
}
