// A large answer to Fetch, which is sent in chunks. While its consumer does not read, it can drop its batches and
// keep only their layout. It must never send other bytes than those whose length it has announced.
import Base
import Broker
import Cluster
import NIOCore
import Records

/// The batches of a response, with the way to read them again.
struct FetchRecords: Sendable {
    typealias Completion = @Sendable (Result<ChunkedAnswer.Found, RequestError>) -> Void
    /// Reads batches from a position on.
    typealias Read = @Sendable (FetchPosition, @escaping Completion) -> Void

    /// The batches of each partition that has some, in the response's order. No batch is split between spans.
    var parts: [(position: FetchPosition, spans: [ArraySlice<UInt8>])] = []
    let grant: MemoryGrant?
    let read: Read
}

/// What is left to send of one answer. It does no I/O.
struct FetchAnswer: ChunkedAnswer {
    /// How long an answer that the client does not read keeps its batches while the node has plenty of memory. Then it
    /// drops them, and reads them again when the client reads. If they were deleted or compacted meanwhile, the
    /// connection is closed.
    static let holdTimeMax: TimeAmount = .seconds(5)
    /// Dropped batches are read again in runs of about this size.
    static let runBytes: Int = 256 * 1024
    /// A read's limit also counts the header of each frame, and the bytes before the first batch in its block.
    private static let limitBytesPerBatch: Int = 64
    private static let limitBytesPerRun: Int = 32 * 1024

    /// A run with this many unsent bytes is sent from its own memory. For fewer, a copy costs less than a system call.
    private static let spanBytesMin: Int = 64 * 1024

    /// Whole batches of one partition.
    private struct Run: Sendable {
        /// Where the batches belong in `frame`.
        let gap: Int
        var position: FetchPosition
        /// The batches' bytes; nil while they are dropped.
        var bytes: ArraySlice<UInt8>?
        var byteCount: Int = 0
        var sentBytes: Int = 0
        /// The checksum of the batches' headers, which hold the checksums of the records. Nil before the first drop.
        var checksum: UInt32?

        var unsent: ArraySlice<UInt8>? { bytes?.prefix(byteCount).dropFirst(sentBytes) }

        mutating func add(_ batch: SparseBatch) {
            byteCount += batch.bytes.count
            position.maxBytes += batch.bytes.count + FetchAnswer.limitBytesPerBatch
            checksum = batch.bytes.prefix(RecordBatchView.headerBytes).checksum(after: checksum ?? 0)
        }
    }

    private let read: FetchRecords.Read
    let byteCount: Int
    private(set) var unsentBytes: Int
    /// The answer without its batches.
    private var frame: ByteBuffer
    private var runs: CircularBuffer<Run>
    private var grant: MemoryGrant?
    /// Bytes that are sent, and still count in the grant.
    private var sentHeldBytes: Int = 0

    /// - Parameter gaps: for each part, its place in `frame`.
    init(frame: ByteBuffer, gaps: [Int], _ records: FetchRecords) {
        assert(gaps.count == records.parts.count, "each part has its gap")
        runs = CircularBuffer(initialCapacity: gaps.count + 1)
        for (gap, part) in zip(gaps, records.parts) {
            for span in part.spans {
                runs.append(Run(gap: gap, position: part.position, bytes: span, byteCount: span.count))
            }
        }
        (self.frame, grant, read) = (frame, records.grant, records.read)
        byteCount = runs.reduce(frame.readableBytes) { $0 + $1.byteCount }
        unsentBytes = byteCount
    }

    var holdsBytes: Bool { runs.first?.bytes != nil }
    var isMissing: Bool { !runs.isEmpty && !holdsBytes }
    /// Always false: a read gets its memory before it runs.
    var isOverdrawn: Bool { false }
    var holdTimes: ClosedRange<TimeAmount> { .zero...Self.holdTimeMax }

    func chunk(bytesMax: Int) -> ByteBuffer {
        let size = min(bytesMax, unsentBytes)
        var (chunk, fields) = (ByteBufferAllocator().buffer(capacity: size), frame)
        func addFields(before end: Int) {
            let count = min(end - fields.readerIndex, size - chunk.readableBytes)
            if let slice = fields.readSlice(length: count) { chunk.writeImmutableBuffer(slice) }
        }
        for run in runs {
            addFields(before: run.gap)
            guard chunk.readableBytes < size, let bytes = run.unsent else { return chunk }
            if chunk.readableBytes > 0, bytes.count >= Self.spanBytesMin { return chunk }
            chunk.writeBytes(bytes.prefix(size - chunk.readableBytes))
        }
        addFields(before: frame.writerIndex)
        return chunk
    }

    var span: ArraySlice<UInt8>? {
        guard let run = runs.first, run.gap == frame.readerIndex, run.byteCount - run.sentBytes >= Self.spanBytesMin
        else { return nil }
        return run.unsent
    }

    mutating func noteSent(_ count: Int) {
        unsentBytes -= count
        var left = count
        while let run = runs.first {
            let fields = min(run.gap - frame.readerIndex, left)
            let records = min(run.byteCount - run.sentBytes, left - fields)
            frame.moveReaderIndex(forwardBy: fields)
            runs[runs.startIndex].sentBytes += records
            left -= fields + records
            guard run.sentBytes + records == run.byteCount else { return }
            runs.removeFirst()
            // The spans of one partition share their memory.
            sentHeldBytes += run.bytes?.count ?? 0
            guard runs.first?.gap != run.gap || !holdsBytes else { continue }
            if let grant { grant.resize(to: holdsBytes ? max(grant.bytes - sentHeldBytes, 0) : 0) }
            sentHeldBytes = 0
        }
        frame.moveReaderIndex(forwardBy: left)
    }

    /// Frees the batches.
    mutating func dropBytes() {
        var dropped = CircularBuffer<Run>(initialCapacity: runs.count + 1)
        for var run in runs {
            guard let bytes = run.bytes.take(), run.checksum == nil else {
                dropped.append(run)
                continue
            }
            var (start, sent) = (0, run.sentBytes)
            while start < bytes.count {
                var part = Self.run(of: bytes.dropFirst(start), bytesMin: Self.runBytes, like: run)
                // Bytes that are not a batch can't be recognised again, so the answer stays as it is.
                guard part.byteCount > 0 else { return }
                part.sentBytes = min(sent, part.byteCount)
                (start, sent) = (start + part.byteCount, sent - part.sentBytes)
                if part.sentBytes < part.byteCount { dropped.append(part) }
            }
        }
        (runs, grant, sentHeldBytes) = (dropped, nil, 0)
    }

    func readAgain(_ completion: @escaping FetchRecords.Completion) { read(runs[runs.startIndex].position, completion) }

    mutating func restore(_ found: Found) -> Bool {
        guard let run = runs.first, run.bytes == nil else { return false }
        let again = Self.run(of: found.bytes[...], bytesMin: run.byteCount, like: run)
        guard again.byteCount == run.byteCount, again.checksum == run.checksum else { return false }
        (runs[runs.startIndex].bytes, grant) = (found.bytes[...], found.grant)
        return true
    }

    /// The layout of the first batches, until they have `bytesMin`.
    private static func run(of bytes: ArraySlice<UInt8>, bytesMin: Int, like whole: Run) -> Run {
        var run = Run(gap: whole.gap, position: whole.position)
        run.position.maxBytes = limitBytesPerRun
        while run.byteCount < bytesMin, let batch = SparseBatch(firstOf: bytes.dropFirst(run.byteCount)) {
            // The first batch may begin below the offset that was asked for, and so below the log's start.
            if run.byteCount == 0 { run.position.offset = max(batch.offsets.lowerBound, whole.position.offset) }
            run.add(batch)
        }
        return run
    }
}
