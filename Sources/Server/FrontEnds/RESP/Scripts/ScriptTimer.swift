// Decides when an attempt has had its time. A long script has a low priority, so it must never be blamed for the time
// in which other threads ran. The earlier stages go by elapsed time, because other requests wait for them.
import Base
import Glibc

/// The time limits of one attempt. Use it on the attempt's thread.
struct ScriptTimer {
    enum Verdict {
        case inTime
        /// It has used the time of its stage.
        case tooLong
        /// It has waited too long for a processor or for the disk.
        case starved
    }

    /// On the monotonic clock.
    let deadline: UInt64
    /// On the thread's processor clock; nil if only `deadline` counts.
    private let processorDeadline: UInt64?
    /// The processor time can't be used up before this moment. Reading that clock takes a system call.
    private var nextCheck: UInt64 = 0

    init(
        for stage: ScriptStage, now: UInt64 = MonotonicClock.now(),
        processorTime: @autoclosure () -> UInt64 = ScriptTimer.processorTime()
    ) {
        deadline = now + (stage == .long ? ScriptLimits.elapsedNanosecondsMax : stage.nanoseconds)
        processorDeadline = stage == .long ? processorTime() + stage.nanoseconds : nil
    }

    mutating func check(
        now: UInt64 = MonotonicClock.now(), processorTime: @autoclosure () -> UInt64 = ScriptTimer.processorTime()
    ) -> Verdict {
        guard let processorDeadline else { return now < deadline ? .inTime : .tooLong }
        if now >= nextCheck {
            let used = processorTime()
            guard used < processorDeadline else { return .tooLong }
            nextCheck = now + (processorDeadline - used)
        }
        return now < deadline ? .inTime : .starved
    }

    /// The nanoseconds for which the calling thread has run.
    static func processorTime() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return UInt64(time.tv_sec) * MonotonicClock.nanosecondsPerSecond + UInt64(time.tv_nsec)
    }
}
