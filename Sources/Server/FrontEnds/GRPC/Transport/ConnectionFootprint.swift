// Counts what a gRPC connection holds besides its large messages. It counts in steps, so small calls touch no shared
// counter.
import Cluster
import NIOCore

/// The state of one connection and its calls, and the frames that its socket has not taken.
struct ConnectionFootprint {
    /// The calls that run in a task.
    var tasks: Int = 0

    private let state: MemoryGrant
    private let frames: MemoryGrant
    private var lastWriteBytes: Int = 0

    init(in memory: MemoryBudget) {
        (state, frames) = (MemoryGrant(for: .connections, in: memory), MemoryGrant(for: .answers, in: memory))
    }

    mutating func noteWritten(_ buffer: ByteBuffer) { lastWriteBytes = buffer.capacity }

    /// - Parameter isWritable: false while the channel holds its last write.
    mutating func count(_ session: HTTP2Session, bufferedBytes: Int, isWritable: Bool) {
        if isWritable { lastWriteBytes = 0 }
        let calls =
            session.streams.count * GRPCServerSettings.callStateBytes + tasks * GRPCServerSettings.taskStateBytes
        let fixed = GRPCServerSettings.sessionStateBytes + session.frameBufferBytes
        state.resize(to: fixed + Self.steps(of: calls + bufferedBytes))
        frames.resize(to: Self.steps(of: lastWriteBytes))
    }

    func close() {
        state.resize(to: 0)
        frames.resize(to: 0)
    }

    private static func steps(of bytes: Int) -> Int { bytes - bytes % MemoryBudget.smallBytesMax }
}
