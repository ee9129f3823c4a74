// Reads the files of /proc, and logs, whose absence is no error.
internal import Foundation
internal import Glibc
internal import ProcessLimits

package enum SystemFiles {
    /// The unit of the processor times in /proc.
    package static let ticksPerSecond: Double = Double(max(1, sysconf(Int32(_SC_CLK_TCK))))

    /// The processes that exist now.
    package static var processes: [Int32] {
        ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int32($0) }
    }

    /// Empty if the file can't be read, as when its process has ended.
    package static func text(_ path: String) -> String { kernelFile(path) ?? "" }
}
