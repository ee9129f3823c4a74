// Reads only the first bytes of record batches, to find out which producer wrote them. Payloads that fit the read
// window are verified as usual. Larger payloads are not read in full, so their checksums are not verified.
import FileIO
import Synchronization

extension SegmentedLog {
    /// Where a log begins.
    public struct Head: Hashable, Sendable {
        /// The index before the log's first entry; 0 if the log begins at index 1.
        public var index: UInt64
        /// The term of the entry at `index`.
        public var term: UInt64
        /// The offset of the log's first record, or of the next record if the log has none.
        public var offset: UInt64
    }

    /// The position at which the log begins now.
    public var head: Head {
        state.withLock { state in
            let head = state.segments[0].head
            return Head(index: head.lastIndex, term: head.lastTerm, offset: head.nextOffset)
        }
    }

    private static let headWindowBytes = 32 * 1024

    /// Visits the first bytes of each record frame in a range of offsets, in order.
    /// - Parameters:
    ///   - offset: the visit begins with the frame that holds this offset.
    ///   - belowOffset: the visit stops before a frame that reaches this offset.
    ///   - payloadBytes: the most bytes to show of each payload.
    ///   - body: receives a frame's header and those bytes, which are valid only during the call.
    /// - Throws: corruption if a frame can't be read. A truncation or trim during the visit may cause an error too.
    public func visitRecords(
        from offset: UInt64, belowOffset: UInt64, payloadBytes: Int,
        _ body: (FrameHeader, UnsafeRawBufferPointer) -> Void
    ) throws(SegmentedLogError) {
        var next = offset
        while true {
            let from = next
            let plan = try state.withLock { state throws(SegmentedLogError) -> ReadPlan? in
                try planOffsets(state, from: from, belowOffset: belowOffset, segment: 0, maxBytes: 0)
            }
            guard let plan else { return }
            var scanner = SegmentScanner(
                try openFile(plan), from: plan.start, end: plan.end, windowBytes: Self.headWindowBytes)
            while case .frame(let header) = try scanner.nextHead(showing: payloadBytes) {
                guard header.kind.takesOffsets, header.endOffset > next else { continue }
                if header.endOffset > belowOffset { return }
                if header.kind == .records { scanner.withHead(of: header, showing: payloadBytes) { body(header, $0) } }
                next = header.endOffset
            }
            // With naming by offset, every closed segment holds records, so a complete scan makes progress.
            guard scanner.position == plan.end, next > from else {
                throw SegmentedLogError(
                    .corruption, "a frame can't be read",
                    path: plan.path, offset: scanner.position)
            }
        }
    }
}
