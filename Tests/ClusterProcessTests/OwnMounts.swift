// Runs a program with mounts that no other process sees, and that end with it.
import Foundation
import TestSupport

enum OwnMounts {
    /// A prefix for a command line. The command runs only if the line of shell `setUp` succeeds.
    static func entry(_ setUp: String) -> [String] {
        ["/usr/bin/unshare", "--mount", "/bin/bash", "-c", setUp + #" && exec "$@""#, "-"]
    }

    /// Whether this account may run `setUp`.
    static func allow(_ setUp: String) -> Bool {
        guard let folder = try? TemporaryFolder() else { return false }
        defer { withExtendedLifetime(folder) {} }
        let line = entry(setUp) + ["true"]
        return (try? Program.run(line[0], Array(line.dropFirst()), folder: folder.path))?.status == 0
    }
}
