// The process's limit of open files. Shells start programs with a soft limit of 1,024 that is there for select(2); this
// server does not use it, and every partition keeps files open. So the soft limit is raised to the hard one before
// the data folder is opened.
import Foundation

package struct DescriptorLimit {
    /// The soft limit when the process started, and now.
    package let before: UInt64
    package let now: UInt64

    /// Raises the soft limit to the hard one.
    package static func raise() -> DescriptorLimit {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else {
            return Self(before: 1024, now: 1024)
        }
        let before = UInt64(limit.rlim_cur)
        guard limit.rlim_cur < limit.rlim_max else { return Self(before: before, now: before) }
        limit.rlim_cur = limit.rlim_max
        guard setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else {
            return Self(before: before, now: before)
        }
        return Self(before: before, now: UInt64(limit.rlim_max))
    }
}
