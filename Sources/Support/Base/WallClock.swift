// The time of day, for deadlines that users give as Unix time. It may jump; intervals use ``MonotonicClock``.
import Glibc

/// The system's wall clock.
package enum WallClock {
    /// Milliseconds since 1970.
    package static func unixMilliseconds() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000
    }
}
