// The clock and the sockets of a load loop. Tests simulate both, so that every time that a loop reports can be
// calculated. A loop must read no other clock.
import Base

/// The source of a loop's time and connections. Times are nanoseconds, always above zero.
package protocol LoopHost: Sendable {
    func now() -> UInt64

    /// Begins to connect a non-blocking socket.
    /// - Returns: its descriptor; -1 if that failed at once.
    func beginConnect(to address: SocketAddress) -> Int32

    /// Lets time pass until a socket is ready or `deadline` has come.
    /// - Parameter poll: blocks at most for the given real time, and returns whether a socket is ready.
    /// - Returns: the last result of `poll`.
    func wait(until deadline: UInt64, poll: (_ nanoseconds: UInt64) -> Bool) -> Bool
}

/// The monotonic clock, and TCP.
package struct SystemHost: LoopHost {
    package init() {}

    package func now() -> UInt64 { MonotonicClock.now() }

    package func beginConnect(to address: SocketAddress) -> Int32 { address.beginConnect() }

    package func wait(until deadline: UInt64, poll: (_ nanoseconds: UInt64) -> Bool) -> Bool {
        poll(deadline - min(deadline, now()))
    }
}
