// A data set: the folders of a stopped cluster whose keys are already loaded. Runs start from copies, so the keys are
// written only once, and no run sees another run's writes.
import Base
import Foundation
import Glibc
import LabKit
package import LoadCore

package struct DataSet: Hashable, Sendable {
    private struct Manifest: Codable {
        var description: String
        /// Members know each other by their addresses.
        var ports: [UInt16]
    }

    /// The time limit for copying a data set. A run whose copy takes longer fails.
    private static let copySecondsMax: Double = 600

    /// The seed of its keys and values.
    package let seed: UInt64
    private let folder: String
    private let description: String

    /// - Parameters:
    ///   - parent: holds a folder for each description.
    ///   - description: everything that affects the stored data.
    package init(in parent: String, description: String) {
        seed = Self.digest(description)
        folder = URL(fileURLWithPath: parent).appendingPathComponent(String(seed, radix: 16)).path
        self.description = description
    }

    /// A hash that can replace a text, also a text that may hold a secret.
    package static func digest(_ text: String) -> UInt64 { text.utf8.reduce(0) { SeededRandom.mix($0 &+ UInt64($1)) } }

    package var isStored: Bool { access(folder, F_OK) == 0 }

    /// The ports of its nodes; nil if it is not stored yet.
    package func ports() throws(LoadGenError) -> [UInt16]? {
        guard isStored else { return nil }
        guard let data = FileManager.default.contents(atPath: folder + "/data-set.json"),
            let manifest = try? JSONDecoder().decode(Manifest.self, from: data), manifest.description == description
        else { throw .failed("the data set in \(folder) is damaged; delete that folder, and it is loaded again") }
        return manifest.ports
    }

    /// Copies the folders of a stopped cluster. The set appears whole or not at all. If two runs store it at once, the
    /// first copy stays.
    package func store(_ cluster: EmbeddedCluster) throws(LoadGenError) {
        let unfinished = "\(folder).\(getpid()).unfinished"
        defer { try? FileManager.default.removeItem(atPath: unfinished) }
        do {
            try FileManager.default.createDirectory(atPath: unfinished, withIntermediateDirectories: true)
            try JSONEncoder().encode(Manifest(description: description, ports: cluster.ports))
                .write(to: URL(fileURLWithPath: unfinished + "/data-set.json"))
        } catch {
            throw .failed("can't write to \(unfinished): \(error); give another --data-set")
        }
        try copy(cluster.nodes.map(\.dataFolder), into: unfinished, for: cluster)
        guard rename(unfinished, folder) == 0 || isStored else { throw .failed("can't create \(folder)") }
    }

    /// Gives the nodes of a cluster that has not started their copies.
    package func restore(into cluster: EmbeddedCluster) throws(LoadGenError) {
        try copy(cluster.nodes.map { "\(folder)/\($0.name)" }, into: cluster.folder, for: cluster)
    }

    private func copy(_ sources: [String], into target: String, for cluster: EmbeddedCluster) throws(LoadGenError) {
        do throws(LoadGenError) {
            // Holes in place of a log's zeros would make its appends slower than those of the original.
            _ = try ChildRun.run(
                "/usr/bin/env", ["cp", "-a", "--sparse=never", "--"] + sources + [target],
                log: cluster.folder + "/copy.log", secondsMax: Self.copySecondsMax)
        } catch .failed(let reason) {
            throw .failed("the data set \(folder) could not be copied: \(reason)")
        }
        // The copy's write-back must not happen during the measured window.
        sync()
    }
}
