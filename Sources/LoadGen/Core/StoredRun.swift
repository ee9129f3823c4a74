// Finds and reads the report of a run in a results folder.
import Foundation
package import LabKit
import UserInput

/// A run that LoadGen has written.
package enum StoredRun {
    /// The size limit of a stored report. A larger file is refused.
    static let bytesMax: Int = 256 << 20

    /// The file that holds a run.
    /// - Parameter run: an id, a folder, or the path of a run.json.
    package static func path(_ run: String, results: String) -> String {
        let place = FileManager.default.fileExists(atPath: run) ? run : "\(results)/runs/\(run)"
        return place.hasSuffix(".json") ? place : place + "/run.json"
    }

    /// Returns the folder of the one run that a child process has written to a folder of results.
    package static func only(in results: String) throws(LoadGenError) -> String {
        let runs = (try? FileManager.default.contentsOfDirectory(atPath: results + "/runs")) ?? []
        guard runs.count == 1 else { throw .failed("no result was written") }
        return results + "/runs/" + runs[0]
    }

    /// - Parameter path: a run.json or its folder.
    package static func read(_ path: String) throws(LoadGenError) -> RunReport {
        let file = path.hasSuffix(".json") ? path : path + "/run.json"
        guard FileManager.default.fileExists(atPath: file) else {
            throw .usage("there is no run at \(file); give the id of a run, its folder, or its run.json")
        }
        let json = try text(of: file)
        return try LoadGenError.wrapping(JSONReport.decode(json)) { .usage("\(file): \($0)") }
    }

    /// Reads a stored result, also one that an editor or a shell has saved with a byte order mark or as UTF-16.
    package static func text(of file: String) throws(LoadGenError) -> String {
        let bytes = try LoadGenError.wrapping(TextFile.read(file, bytesMax: bytesMax)) { .usage("\($0)") }
        return String(decoding: bytes, as: UTF8.self)
    }
}
