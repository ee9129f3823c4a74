// Keeps the last file descriptors of the process free from connections and files. System libraries need them briefly:
// libdispatch, which runs Swift's tasks, ends the process if it can't inspect its threads in /proc.
import Glibc

/// Descriptors that one kind of user leaves free.
package struct DescriptorReserve: Sendable {
    /// Listeners pause rather than use these. They stay free for files, and for connections that are accepted before
    /// all listeners have paused.
    package static let ofListeners = DescriptorReserve(countMax: 48, divisor: 4)
    /// Opening a file fails with "Too many open files" rather than use these, which takes the file's group out of
    /// service. They stay free for system libraries, and for listing or syncing folders.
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
