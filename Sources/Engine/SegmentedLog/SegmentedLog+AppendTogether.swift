// Appends to several logs with one I/O batch, so that many partitions share one submission and one wait. Each log is
// checked, and fails, on its own. The logs may be written in any order.
public import FileIO

/// One log's share of ``SegmentedLog/append(together:)``.
public struct LogAppend: Sendable {
    /// The log to append to.
    public let log: SegmentedLog
    /// The frames to append; they must continue the log.
    public let batch: FrameBatch
    /// How durable the frames must be when the append returns.
    public let durability: WriteDurability
    /// The error of this append; nil if it succeeded.
    public var failure: SegmentedLogError?

    /// Describes an append without performing it.
    public init(_ log: SegmentedLog, _ batch: FrameBatch, durability: WriteDurability) {
        self.log = log
        self.batch = batch
        self.durability = durability
    }
}

extension SegmentedLog {
    /// The most writes in one batch. Each holds its log's lock and some stack until the batch ends.
    private static let togetherMax = 64

    /// Appends to distinct logs and waits for all of them. One log's failure does not affect the others.
    /// - Complexity: one submission for up to 64 logs, on a backend that takes batches.
    public static func append(together appends: inout [LogAppend]) {
        for start in stride(from: 0, to: appends.count, by: togetherMax) {
            var operations: [FileOperation] = []
            stage(&appends, start..<min(start + togetherMax, appends.count), &operations)
        }
    }

    /// Begins the first append, recurses for the others, and finishes after the innermost call has written them all.
    /// The recursion keeps each log locked and its buffers valid. Only the logs' writer thread ever locks several logs.
    private static func stage(
        _ appends: inout [LogAppend], _ range: Range<Int>, _ operations: inout [FileOperation]
    ) {
        guard let first = range.first else {
            if !operations.isEmpty { appends[0].log.fileSystem.perform(&operations) }
            return
        }
        let (log, batch, durability) = (appends[first].log, appends[first].batch, appends[first].durability)
        let rest = range.dropFirst()
        var isStaged = false
        do throws(SegmentedLogError) {
            if !batch.isEmpty {
                try log.mutate { writer throws(SegmentedLogError) in
                    let append = try log.begin(&writer, batch, durability)
                    isStaged = true
                    let position = operations.count
                    append.withBuffers(batch) { buffers in
                        operations.append(
                            FileOperation(
                                append.start.file,
                                .write(buffers, at: append.start.position, durability: append.ownDurability)))
                        stage(&appends, rest, &operations)
                    }
                    _ = try onDisk { () throws(FileIOError) in try operations[position].get() }
                    try log.finish(&writer, append, batch)
                }
            }
        } catch {
            appends[first].failure = error
        }
        if !isStaged { stage(&appends, rest, &operations) }
    }
}
