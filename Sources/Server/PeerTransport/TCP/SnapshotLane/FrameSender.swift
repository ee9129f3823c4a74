// The sending end of the snapshot lane: a bounded queue in front of a thread that writes. A chunk goes from the memory
// into which it was read straight to the socket; through an event loop it would be copied once more and wake one more
// thread.
import Base
import Cluster
import Foundation
import Synchronization

final class FrameSender: @unchecked Sendable {
    // Unchecked: everything that changes is touched only while `condition` is locked.
    private let condition = NSCondition()
    private let socket: FrameSocket
    private let waitingBytesMax: Int
    private var queue: [(frame: [UInt8], share: PeerBacklog.Share?)] = []
    private var waitingBytes = 0
    /// Bytes of the first frame that are written.
    private var sent = 0
    private var hasEnded = false
    private var droppedCount: UInt64 = 0

    /// Starts the writer thread, which calls `ended` once when nothing more can be written.
    init(_ socket: FrameSocket, name: String, waitingBytesMax: Int, ended: @escaping @Sendable () -> Void) {
        self.socket = socket
        self.waitingBytesMax = waitingBytesMax
        _ = WorkerThread(name: name, niceness: WorkerThread.bulkNiceness) { [self] in
            loop()
            ended()
        }
    }

    var dropped: UInt64 {
        condition.lock()
        defer { condition.unlock() }
        return droppedCount
    }

    /// If nothing is queued, writes as much of a frame as fits on the caller's thread, which has it in its CPU cache.
    /// Queues the rest. Drops the frame if the queue is full or the sender has stopped. Never waits for the peer.
    func push(_ frame: [UInt8], share: PeerBacklog.Share? = nil) {
        condition.lock()
        defer { condition.unlock() }
        guard !hasEnded, waitingBytes + frame.count <= waitingBytesMax else {
            droppedCount += 1
            return
        }
        var done = 0
        if queue.isEmpty {
            // Ignore an error here: the writer thread will get it too.
            done = (try? socket.write(frame, sent: 0, waits: false)) ?? 0
            if done == frame.count + FrameSocket.lengthBytes { return }
        }
        queue.append((frame, share))
        waitingBytes += frame.count
        if queue.count == 1 {
            sent = done
            condition.signal()
        }
    }

    /// Ends the connection and the thread. Queued frames are lost.
    func stop() {
        condition.lock()
        hasEnded = true
        condition.signal()
        condition.unlock()
        socket.end()
    }

    private func loop() {
        while let (frame, sent) = next() {
            do throws(FrameSocket.Failure) {
                _ = try socket.write(frame, sent: sent, waits: true)
                done(frame)
            } catch {
                stop()
            }
        }
    }

    /// The first frame, which stays in the queue while it is written: nothing may overtake it.
    private func next() -> (frame: [UInt8], sent: Int)? {
        condition.lock()
        defer { condition.unlock() }
        while queue.isEmpty, !hasEnded { condition.wait() }
        return hasEnded ? nil : (queue[0].frame, sent)
    }

    private func done(_ frame: [UInt8]) {
        condition.lock()
        queue.removeFirst()
        waitingBytes -= frame.count
        sent = 0
        condition.unlock()
    }
}
