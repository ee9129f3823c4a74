// Delays reads of large values while unsent answers have taken their share of the node's memory. A read's size is
// known only once it is done, so its value is dropped and read again later. Reads of small values never wait here.
import NIOCore

/// The waiting reads of one event loop, oldest first. They count as open requests, and keep their deadlines.
final class LargeReads {
    static let smallBytesMax: Int = 16 << 10
    /// Any loop may free the memory, and a timer spares each write the search for waiters.
    private static let period: TimeAmount = .milliseconds(2)

    private let open: OpenRequests
    /// Each batch is one read.
    private var waiting: CircularBuffer<(batch: RequestBatch, bytes: Int)> = CircularBuffer()
    private var isResumeDue: Bool = false

    init(_ open: OpenRequests) { self.open = open }

    /// Whether the read must wait if its answer is large.
    func mustWait(_ read: OpenRequest) -> Bool { open.outputRoom <= 0 || !waiting.isEmpty && !read.hasWaitedForMemory }

    /// The key is copied.
    func enqueue(_ read: consuming OpenRequest, key: UnsafeRawBufferPointer, bytes: Int, for reads: ConfirmedReads) {
        let (batch, isRepeated) = (RequestBatch(of: open), exchange(&read.hasWaitedForMemory, with: true))
        batch.append(read, key: key)
        if isRepeated { waiting.prepend((batch, bytes)) } else { waiting.append((batch, bytes)) }
        scheduleResume(for: reads)
    }

    private func scheduleResume(for reads: ConfirmedReads) {
        guard !exchange(&isResumeDue, with: true) else { return }
        open.loop.assumeIsolated().scheduleTask(in: Self.period) { [self] in
            open.deliver { resume(for: reads) }
            isResumeDue = false
            if !waiting.isEmpty { scheduleResume(for: reads) }
        }
    }

    private func resume(for reads: ConfirmedReads) {
        var room = open.outputRoom
        while let next = waiting.first, next.batch.isDone || min(room, open.outputRoom) > 0 {
            waiting.removeFirst()
            next.batch.drain { _, read, key in
                room -= next.bytes
                reads.serve(read, key: key)
            }
        }
    }
}
