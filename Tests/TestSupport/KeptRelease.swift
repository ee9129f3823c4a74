// The releases whose files are kept in Tests/Fixtures/Releases. Scripts/keep-release adds one; no test rewrites them.
import Foundation

/// A release, and the archives of what its programs wrote.
package struct KeptRelease: Sendable, CustomStringConvertible {
    package let commit: String

    private static let folder = Fixture("Releases").path

    /// All of them, the oldest first.
    package static func all() throws -> [KeptRelease] {
        try String(contentsOfFile: folder + "/releases.txt", encoding: .utf8).split(separator: "\n")
            .map { KeptRelease(commit: String($0)) }
    }

    package var description: String { commit }

    /// Whether this is the first release. It had no backups, and its LoadGen wrote only run.json and run.prom.
    package var isFirst: Bool { commit == "21de153" }

    /// Unpacks an archive, such as `nodes-lsm`, into an existing folder.
    package func unpack(_ name: String, into target: String) throws {
        let archive = "\(Self.folder)/\(commit)/\(name).tar.gz"
        let end = try Program.run("/usr/bin/env", ["tar", "xzf", archive, "--no-same-owner"], folder: target)
        guard end.status == 0 else { throw TestFailure("\(archive) can't be unpacked: \(end.errors)") }
    }
}
