// Drops all incoming packets of one socket with a socket filter, without root. The peer sees a dead network: no
// acknowledgements, no resets, hanging connections. Its kernel's retransmission backoff continues after the filter is
// removed. Linux only.
import Glibc

enum Deafness {
    /// SO_ATTACH_FILTER and SO_DETACH_FILTER of Linux, which Glibc's module does not show.
    private static let attach: Int32 = 26
    private static let detach: Int32 = 27
    /// SIOCOUTQ of Linux.
    private static let unacknowledgedBytes: UInt = 0x5411
    /// One instruction of a classic filter, `ret #0`: code 6, everything else 0.
    private static let keepNothing: UInt64 = 6

    /// `sock_fprog`: the number of instructions and where they are.
    private struct Program {
        var count: UInt16
        var instructions: UnsafeMutablePointer<UInt64>
    }

    /// Attaches or removes the filter. The filter is attached only once the socket's own bytes are acknowledged.
    /// Otherwise the socket would back off as a second sender on the path, and block the stream long after the real
    /// sender has resumed.
    /// - Returns: false when it is too early, or when the kernel refuses.
    static func set(_ isDeaf: Bool, on socket: Int32) -> Bool {
        guard isDeaf else {
            var unused: Int32 = 0
            return setsockopt(socket, SOL_SOCKET, detach, &unused, socklen_t(MemoryLayout<Int32>.size)) == 0
        }
        // A listener has no such count.
        var unacknowledged: Int32 = 0
        if ioctl(socket, unacknowledgedBytes, &unacknowledged) == 0, unacknowledged > 0 { return false }
        var instruction = keepNothing.littleEndian
        return withUnsafeMutablePointer(to: &instruction) { instruction in
            var program = Program(count: 1, instructions: instruction)
            return setsockopt(socket, SOL_SOCKET, attach, &program, socklen_t(MemoryLayout<Program>.size)) == 0
        }
    }
}
