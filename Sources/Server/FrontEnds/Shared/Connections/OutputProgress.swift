// Tells a client that reads slowly from one that does not read. The channel alone can't: Linux wakes a writer only when
// a third of the socket's buffer is free, which may be megabytes.
import Cluster
import Glibc
import NIOCore

/// How far a client has read, at one moment.
struct OutputProgress {
    private let completedWrites: UInt64
    /// The unsent bytes in the channel and in the socket.
    private let queuedBytes: Int

    /// Call it on the channel's event loop.
    init(of channel: (any Channel)?, completedWrites: UInt64) {
        var inSocket: CInt = 0
        // Unsafe: the descriptor is used only during the call, which writes one `int`. A channel that is closed or has
        // no socket has no bytes in one.
        _ = try? channel?.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            ioctl($0, UInt(TIOCOUTQ), &inSocket)
        }
        self.completedWrites = completedWrites
        queuedBytes = Int(inSocket) + ((try? channel?.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0)
    }

    func hasCompletedWrite(since earlier: OutputProgress) -> Bool { completedWrites != earlier.completedWrites }

    func isBeyond(_ earlier: OutputProgress) -> Bool {
        hasCompletedWrite(since: earlier) || queuedBytes < earlier.queuedBytes
    }
}

/// What a connection's past says about whether its client reads. A socket takes megabytes that nobody has read.
struct ReadingRecord {
    /// More than the buffers of both ends of a socket hold.
    private static let bufferedBytesMax: Int = 8 << 20

    private var writtenBytes: Int = 0
    /// The answers after which the client has sent another request.
    private var answeredBytes: Int = 0

    mutating func noteWritten(_ bytes: Int) { writtenBytes &+= bytes }
    mutating func noteNewRound() { answeredBytes = writtenBytes }

    func rank(unsentBytes: Int) -> Claimant.Rank {
        if answeredBytes > LargeReads.briefBytesMax || writtenBytes - unsentBytes > Self.bufferedBytesMax {
            return .reading
        }
        return answeredBytes > 0 ? .responsive : .unknown
    }
}
