// Writes the result files of comparisons, each one atomically.
import Foundation
import LabKit
import LoadCore

enum ResultFolder {
    static func create(_ folder: String) throws(LoadGenError) {
        do {
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        } catch {
            throw .failed("can't create \(folder): \(error); choose another place with --results or --folder")
        }
    }

    /// Creates the folder when it is not there.
    static func write(_ files: [(name: String, text: String)], to folder: String) throws(LoadGenError) {
        try create(folder)
        do {
            for file in files { try RunFiles.replace(folder + "/" + file.name, with: file.text) }
        } catch {
            throw .failed(
                "the results could not be written to \(folder): \(error); choose another place with --results")
        }
    }
}
