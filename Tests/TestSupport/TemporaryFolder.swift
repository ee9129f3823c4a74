// A temporary folder for one test. It is removed when the object is released.
import Foundation

public final class TemporaryFolder: Sendable {
    public let path: String

    public init() throws {
        path = FileManager.default.temporaryDirectory.appendingPathComponent("strata-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    }

    deinit {
        try? FileManager.default.removeItem(atPath: path)
    }

    /// Writes an executable shell script. A child writes it: a descriptor of this process could leak into a program
    /// that another test starts, and Linux refuses to run a file that is open for writing.
    package func writeScript(_ name: String, _ body: String) throws {
        try Program.output(
            of: "/bin/bash", ["-c", #"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#, name, body], in: self)
    }
}
