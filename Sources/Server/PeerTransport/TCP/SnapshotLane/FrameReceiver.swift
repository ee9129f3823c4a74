// The receiving end of the snapshot lane: a thread that reads whole frames into their final buffers and posts them to
// the host. It lives as long as the connection. The listener stops it at shutdown, or when the same peer reconnects.
import Base
import Cluster
import NIOCore
import Synchronization

final class FrameReceiver: Sendable {
    private let socket: FrameSocket
    private let hasStopped = Atomic<Bool>(false)

    /// Starts the thread. `rest` holds the bytes that the event loop read after the hello. The thread calls `ended`
    /// once, with the failure, or with nil if the peer closed the connection. It doesn't call it after `stop()`.
    init(
        _ socket: FrameSocket, rest: ByteBuffer, name: String, memory: MemoryBudget = .unlimited,
        received: @escaping @Sendable (FrameSource.Frame) -> Void,
        ended: @escaping @Sendable (FrameSocket.Failure?) -> Void
    ) {
        self.socket = socket
        _ = WorkerThread(name: name, niceness: WorkerThread.bulkNiceness) { [self] in
            var source = FrameSource(rest: rest, memory: memory) { capacity throws(FrameSocket.Failure) in
                try self.socket.read(into: capacity)
            }
            var failure: FrameSocket.Failure?
            do throws(FrameSocket.Failure) {
                while let frame = try source.next() { received(frame) }
            } catch {
                failure = error
            }
            if !hasStopped.load(ordering: .acquiring) { ended(failure) }
        }
    }

    /// Ends the connection and with it the thread.
    func stop() {
        hasStopped.store(true, ordering: .releasing)
        socket.end()
    }
}
