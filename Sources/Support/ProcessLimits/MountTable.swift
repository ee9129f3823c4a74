// The mounts that this process sees, from /proc/self/mountinfo (proc(5)). A line that can't be read is skipped.
import Foundation

/// A process's mounts.
package struct MountTable: Sendable {
    package struct Mount: Sendable {
        /// The folder of the file system that is mounted. A container may see only its own control group.
        var root: String
        var point: String
        package var kind: String
        /// The options of the file system. Those of `cgroup` name its controllers.
        var options: [Substring]
        /// The options of this mount, such as `rw,noatime`.
        var flags: Substring

        /// Both kinds of options, as `mount` prints them. Each kind begins with `rw` or `ro`.
        package var optionsText: String { ([flags] + options.dropFirst()).joined(separator: ",") }
    }

    /// In the order in which they were mounted.
    let mounts: [Mount]

    package static var own: MountTable { MountTable(parsing: kernelFile("/proc/self/mountinfo") ?? "") }

    init(parsing text: String) {
        mounts = text.split(separator: "\n").compactMap { line in
            let fields = line.split(separator: " ", omittingEmptySubsequences: false)
            guard let dash = fields.dropFirst(6).firstIndex(of: "-"), dash + 3 < fields.count else { return nil }
            return Mount(
                root: Self.unescaped(fields[3]), point: Self.unescaped(fields[4]), kind: String(fields[dash + 1]),
                options: fields[dash + 3].split(separator: ","), flags: fields[5])
        }
    }

    /// The mount that an absolute path without links is on.
    package func mount(holding path: String) -> Mount? {
        // Of two mounts at one point, the later hides the earlier.
        mounts.reversed().filter { Self.parts(of: path, below: $0.point) != nil }.max {
            $0.point.count < $1.point.count
        }
    }

    /// The components that lead from `folder` to `path`; nil if `path` is not in it.
    static func parts(of path: String, below folder: String) -> [Substring]? {
        let (parts, above) = (path.split(separator: "/"), folder.split(separator: "/"))
        return parts.starts(with: above) && !parts.contains("..") ? Array(parts.dropFirst(above.count)) : nil
    }

    private static func unescaped(_ field: Substring) -> String {
        [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")].reduce(String(field)) {
            $0.replacingOccurrences(of: $1.0, with: $1.1)
        }
    }
}

/// Reads a file of /proc or /sys to its end. Such files report a wrong size, and give a table in whole lines. So
/// `FileManager.contents` can't read them: it stops at the first short read.
package func kernelFile(_ path: String) -> String? {
    guard let file = FileHandle(forReadingAtPath: path) else { return nil }
    defer { try? file.close() }
    return (try? file.readToEnd()).map { String(decoding: $0, as: UTF8.self) }
}
