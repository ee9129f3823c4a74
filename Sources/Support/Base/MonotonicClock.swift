// A time source for intervals and deadlines: CLOCK_MONOTONIC, in nanoseconds, as plain integers. The wall clock
// is no use for them, because it may be set back at any moment.
import Glibc

/// Time for intervals, deadlines and schedules.
package enum MonotonicClock {
    package static let nanosecondsPerSecond: UInt64 = 1_000_000_000

    /// Nanoseconds since an arbitrary start; never goes back.
    package static func now() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return UInt64(time.tv_sec) * nanosecondsPerSecond + UInt64(time.tv_nsec)
    }

    /// Blocks the thread until `deadline`; returns at once when it has passed.
    package static func sleep(until deadline: UInt64) {
        var time = timespec(
            tv_sec: Int(deadline / nanosecondsPerSecond), tv_nsec: Int(deadline % nanosecondsPerSecond))
        while clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, nil) == EINTR {}
    }

    /// Blocks the thread for `seconds`.
    package static func sleep(seconds: Double) {
        sleep(until: now() + UInt64(max(0, seconds) * 1e9))
    }

    /// Seconds from `start` to `end`; negative when `end` is earlier.
    package static func seconds(from start: UInt64, to end: UInt64) -> Double {
        end >= start ? Double(end - start) / 1e9 : -Double(start - end) / 1e9
    }
}
