// Copies the readable frames of a damaged log into a new log. It runs only when an operator has accepted the loss of
// the rest, and never changes the damaged folder.
public import FileIO

extension SegmentedLog {
    /// Copies the good frames at the front of a damaged log.
    ///
    /// The folder `damaged` is only read. The new log's `directory` must be empty or missing.
    /// - Returns: the new log, durable.
    public static func salvage(
        _ damaged: String, to directory: String, fileSystem: any FileSystem, options: Options = Options()
    ) throws(SegmentedLogError) -> SegmentedLog {
        let readable = try ReadableLog(in: damaged, fileSystem: fileSystem)
        let log = try open(directory: directory, fileSystem: fileSystem, options: options)
        try readable.copy(through: readable.gaps.first.map { $0.entries.lowerBound - 1 } ?? .max, to: log)
        return log
    }
}

extension ReadableLog {
    /// Bytes appended at a time.
    private static let batchBytes: Int = 1 << 20

    /// Copies the entries through `last` into an empty log; durable on return. Entries without a payload take the
    /// indexes and the offsets of lost ones, so each gap that is passed must be ``Gap/isBridgeable``.
    /// - Parameter start: an entry after which the new log begins, for a log without records; nil copies from the head.
    package func copy(
        after start: (index: UInt64, term: UInt64)? = nil, through last: UInt64, to log: SegmentedLog
    ) throws(SegmentedLogError) {
        var end = start.map { LogEnd(lastIndex: $0.index, lastTerm: $0.term) } ?? head
        if end != LogEnd() { try log.reset(to: end.lastIndex, term: end.lastTerm, nextOffset: end.nextOffset) }
        var batch = FrameBatch()
        // The cleaner expects records between a gap and the end of its segment. One batch goes into one segment.
        var awaitsRecords = false
        func add(_ frame: FrameBatch) throws(SegmentedLogError) {
            let header = frame.header(0)
            if let violation = end.advance(over: header) {
                throw SegmentedLogError(.corruption, "the log does not continue its state: \(violation)", path: folder)
            }
            batch.append(contentsOf: frame)
            if header.kind.takesOffsets { awaitsRecords = header.kind == .gap }
            guard batch.byteCount >= Self.batchBytes, !awaitsRecords else { return }
            try log.append(batch, durability: .process)
            batch = FrameBatch()
        }
        try forEachEntry(after: end.lastIndex, through: last) { (frame) throws(SegmentedLogError) in
            let next = frame.header(0)
            while end.lastIndex + 1 < next.index {
                let offsets = end.lastIndex + 2 == next.index ? UInt32(clamping: next.baseOffset - end.nextOffset) : 0
                var filler = FrameBatch()
                filler.append(
                    kind: offsets > 0 ? .gap : .noop, index: end.lastIndex + 1, term: max(end.lastTerm, 1),
                    baseOffset: end.nextOffset, recordCount: offsets, payload: [])
                try add(filler)
            }
            try add(frame)
        }
        if !batch.isEmpty { try log.append(batch, durability: .process) }
        try log.sync()
        try log.markEnd()
    }
}
