// Finds and reads the report of a run in a results folder.
import Foundation
package import LabKit

/// A run that LoadGen has written.
package enum StoredRun {
    /// The file that holds a run.
    /// - Parameter run: an id, a folder, or the path of a run.json.
    package static func path(_ run: String, results: String) -> String {
        let place = FileManager.default.fileExists(atPath: run) ? run : "\(results)/runs/\(run)"
        return place.hasSuffix(".json") ? place : place + "/run.json"
    }

    /// - Parameter path: a run.json or its folder.
    package static func read(_ path: String) throws(LoadGenError) -> RunReport {
        let file = path.hasSuffix(".json") ? path : path + "/run.json"
        guard let data = FileManager.default.contents(atPath: file) else {
            throw .usage("there is no run at \(file); give the id of a run, its folder, or its run.json")
        }
        do {
            return try JSONReport.decode(String(decoding: data, as: UTF8.self))
        } catch {
            throw .usage("\(file): \(error)")
        }
    }
}
