// The last descriptors of the process, which connections and files must never take. The system's libraries open files
// for a moment, and not all of them can do without: libdispatch, which runs Swift's tasks, ends the process when it
// can't look at its own threads in /proc.
import Glibc

/// Descriptors that one kind of user leaves free.
package struct DescriptorReserve: Sendable {
    /// What listeners leave free: for files, and for the connections that several of them still take before they rest.
    package static let ofListeners = DescriptorReserve(countMax: 48, divisor: 4)
    /// What files leave free: for the system's libraries, and for folders that are listed or synced.
    package static let ofFiles = DescriptorReserve(countMax: 12, divisor: 16)

    private let countMax: UInt64
    /// Under a small limit the reserve is the limit divided by this.
    private let divisor: UInt64

    /// Whether the next descriptor would be one of the reserve. Descriptors are handed out from the lowest free number
    /// on, so the reserve is the highest numbers.
    /// - Complexity: three system calls.
    package var isReached: Bool {
        let free = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
        guard free >= 0 else { return errno == EMFILE }
        close(free)
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return false }
        let most = UInt64(limit.rlim_cur)
        return UInt64(free) >= most - min(countMax, most / divisor)
    }
}
