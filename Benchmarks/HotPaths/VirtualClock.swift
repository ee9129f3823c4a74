// The program's only time. The front ends read the system's clocks for their deadlines and metrics, and what they
// execute then depends on the values. So this program has its own `clock_gettime`. Nothing in it may wait for a time.
import Glibc

enum VirtualClock {
    /// Unix time when ``now`` is 0.
    fileprivate static let epochSeconds: Int = 1_800_000_000

    /// Nanoseconds. Unsafe: only the main thread writes it. The allocator reads it before `main`, so it has no lock.
    nonisolated(unsafe) private(set) static var now: UInt64 = 1_000_000_000

    static func advance(nanoseconds: UInt64) { now += nanoseconds }
}

/// Takes the place of the C library's function. It is public so that the linker sees it.
@_cdecl("clock_gettime")
public func readVirtualClock(_ clock: Int32, _ time: UnsafeMutableRawPointer) -> Int32 {
    let (seconds, nanoseconds) = Int(VirtualClock.now).quotientAndRemainder(dividingBy: 1_000_000_000)
    let start = clock == CLOCK_REALTIME ? VirtualClock.epochSeconds : 0
    time.storeBytes(of: timespec(tv_sec: start + seconds, tv_nsec: nanoseconds), as: timespec.self)
    return 0
}
