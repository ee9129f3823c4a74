// Lists the frames of one segment for people, up to the first invalid frame. It only reads, and needs neither the other
// segments nor the index.
public import FileIO

extension SegmentedLog {
    /// The content of one segment file.
    public struct SegmentDump: Sendable {
        /// A valid frame of the segment.
        public struct Frame: Sendable, Hashable {
            /// The byte position of the header in the file.
            public var position: UInt64
            /// The decoded header.
            public var header: FrameHeader
        }

        /// The entries and sync markers, in file order.
        public var frames: [Frame] = []
        /// Frames that were left out because of the limit.
        public var omitted = 0
        /// Where the last good frame ends.
        public var end: UInt64 = 0
        /// The size of the file.
        public var fileBytes: UInt64 = 0
        /// Why the dump ends early; nil when nothing but zeros follows.
        public var fault: String?
    }

    /// Checks the segment at `path` up to its first bad frame, lists the first `limit` frames and counts the others.
    /// - Throws: only I/O errors. The result reports damage.
    public static func dump(
        segment path: String, fileSystem: any FileSystem, limit: Int
    ) throws(SegmentedLogError) -> SegmentDump {
        let (file, size) = try onDisk { () throws(FileIOError) in
            let file = try fileSystem.open(path, .read)
            return (file, try file.size())
        }
        var dump = SegmentDump()
        dump.fileBytes = size
        var scanner = SegmentScanner(file, end: size)
        var logEnd: LogEnd?
        while dump.fault == nil {
            guard case .frame(let header) = try scanner.next() else { break }
            let position = scanner.framePosition
            dump.fault = Self.advance(&logEnd, over: header, at: position).map { "\(path) at byte \(position): \($0)" }
            if dump.fault != nil { return dump }
            dump.end = scanner.position
            if dump.frames.count < limit {
                dump.frames.append(SegmentDump.Frame(position: position, header: header))
            } else {
                dump.omitted += 1
            }
        }
        let rest = try SegmentRemainder(of: file, from: dump.end, end: size, above: logEnd?.lastIndex ?? 0)
        if let dirtyEnd = rest.dirtyEnd {
            dump.fault =
                "\(path) at byte \(dump.end): no good frame begins here, but bytes follow up to \(dirtyEnd): "
                + (rest.proof == nil
                    ? "an interrupted write, or damage"
                    : "damage, because a later sync marker says that more entries were durable")
        }
        return dump
    }

    /// Advances past a frame. Returns the broken invariant, or nil.
    private static func advance(_ end: inout LogEnd?, over header: FrameHeader, at position: UInt64) -> String? {
        guard var next = end else {
            guard header.kind == .syncMarker else { return "the segment does not begin with a sync marker" }
            end = LogEnd(stated: header)
            return nil
        }
        if header.kind == .syncMarker { return next.check(marker: header, at: position) }
        let violation = next.advance(over: header)
        end = next
        return violation
    }
}
