// One group's log: segments of frames in one directory, the newest open for appending. It is the Raft log, the topic
// partition's data and the store's write-ahead log at once. It must never change a frame, skip one in a read, or lose a
// durable one. One thread writes; any thread may read or sync meanwhile.
import FileIO
import Synchronization

/// A segmented log. See Docs/Formats/segmented-log.md for its files.
public final class SegmentedLog: Sendable {
    /// How a log is laid out. The naming must stay the same for the life of a log; the rest may change between
    /// openings.
    public struct Options: Sendable, Hashable {
        /// A segment is closed before it would grow beyond this many bytes (at most 2 GiB).
        ///
        /// An empty segment takes a larger batch too. So does a segment without records, if segments are named by
        /// offset.
        public var segmentBytes: UInt64 = 256 * 1024 * 1024
        /// Log bytes per entry of the sparse index.
        public var indexIntervalBytes: Int = 16 * 1024
        /// Whether durable appends sometimes write zeros ahead, so that the next appends change no file metadata.
        ///
        /// The zeros take 1/16 of the segment's size so far, at most 60 KiB, rounded up to a page boundary.
        public var fillsAhead = true
        /// Whether a segment's whole space is reserved when the segment is created.
        ///
        /// A full disk then fails only the reservation, and the append can be retried. Until the first durable append,
        /// appends may be stores to mapped memory. Use it only with few logs, because each takes a whole segment of
        /// disk space.
        public var reservesSegments = false
        /// Largest frame accepted, header included.
        public var frameBytesMax: Int = 64 * 1024 * 1024
        /// How segment files are named.
        public var naming: Naming = .offset

        /// Creates the default options.
        public init() {}
    }

    /// The meaning of a segment's 20-digit file name.
    public enum Naming: Sendable, Hashable {
        /// The offset of its first record: for topics. A segment without a record is never closed.
        case offset
        /// The index of its first entry: for logs that hold no records.
        case index
    }

    /// The state of a log when it was opened.
    public struct Recovery: Sendable {
        /// The index of the oldest entry; `lastIndex + 1` if there is none.
        public internal(set) var firstIndex: UInt64 = 1
        /// The index of the newest entry; `firstIndex - 1` if there is none.
        public internal(set) var lastIndex: UInt64 = 0
        /// The term at `lastIndex`.
        public internal(set) var lastTerm: UInt64 = 0
        /// The offset that the next record gets.
        public internal(set) var nextOffset: UInt64 = 0
        /// The term of the entry before `firstIndex`; 0 if the log begins at index 1.
        public internal(set) var previousTerm: UInt64 = 0
        /// The first entry of each term, ascending; the first one may lie in the middle of its term.
        public internal(set) var termStarts: [(index: UInt64, term: UInt64)] = []
        /// Indexes of the membership and prefix-trim frames, ascending.
        public internal(set) var controlFrames: [(index: UInt64, kind: FrameKind)] = []
        /// The number of segments, including the active one.
        public internal(set) var segmentCount = 0
        /// The size of all frames and sync markers.
        public internal(set) var byteCount: UInt64 = 0
        /// The torn write that was cut off the end; nil if the end was intact.
        public internal(set) var tornTail: TornTail?
        /// Bytes of an interrupted write that were cut off the end.
        public var tornBytesCut: UInt64 { tornTail?.byteCount ?? 0 }
    }

    /// Bytes that opening cut off the end of a log as an interrupted write.
    public struct TornTail: Sendable, Hashable, CustomStringConvertible {
        /// The segment file that was truncated.
        public var path: String
        /// The byte position at which the file was truncated.
        public var offset: UInt64
        /// The number of bytes cut off, without trailing zeros.
        public var byteCount: UInt64
        /// Why the first removed frame was invalid.
        public var reason: String

        /// The file, size, position and reason in one line.
        public var description: String {
            "\(path): \(byteCount) bytes of an interrupted write were cut off at byte \(offset): \(reason)"
        }
    }

    /// One file of frames.
    struct Segment: Sendable {
        /// `<directory>/<20 digits>` without the suffix.
        let stem: String
        /// The log's end where the segment begins.
        var head: LogEnd { index.head }
        /// The log's end after the segment's last frame.
        var end: LogEnd
        /// Bytes of frames and markers; zeros written ahead are not counted.
        var byteCount: UInt64
        var index: SegmentIndex

        var logPath: String { stem + ".log" }
        var indexPath: String { stem + ".index" }
        var holdsRecords: Bool { end.nextOffset > head.nextOffset }
    }

    /// The state that readers and the writer share.
    struct State: Sendable {
        /// Ascending and contiguous, never empty; the last one is active.
        var segments: [Segment]
        var activeFile: SegmentFile
        /// First entry of each term.
        var termStarts: [(index: UInt64, term: UInt64)]
        var durableIndex: UInt64
        /// Counts truncations, so that a concurrent read or sync can detect one.
        var truncations: UInt64 = 0
        /// The first failure; final.
        var failure: SegmentedLogError?

        var active: Segment { segments[segments.count - 1] }
        var end: LogEnd { segments[segments.count - 1].end }
        /// The file position of the next frame. Unlike `active.byteCount`, it does not copy the `Segment`.
        var endPosition: UInt64 { segments[segments.count - 1].byteCount }
        var firstIndex: UInt64 { segments[0].head.lastIndex + 1 }

        func checkHealth() throws(SegmentedLogError) {
            if let failure {
                throw SegmentedLogError(
                    .poisoned, "the log was given up after: \(failure); restart the node to recover what is durable",
                    path: active.logPath, cause: nil)
            }
        }
    }

    /// The state that only the writer uses.
    struct WriterState: Sendable {
        /// Size of the active file: `byteCount`, and zeros that were reserved or written ahead.
        var fileEnd: UInt64
        /// The end of the written bytes, zeros included. A durable write below it changes no metadata.
        var filledEnd: UInt64
        /// The highest index that a sync marker in the active segment covers.
        var markedIndex: UInt64
        /// The sync marker at the log's end, if it is not durable. The next durable append rewrites it, because a
        /// durable write covers only its own pages, and a lost marker would hide the frames after it.
        var unsyncedMarker: [UInt8] = []
        /// Whether appends are stores to the mapped file. The first durable append turns this off: a store makes the
        /// kernel write its whole (large) folio, which costs too much at each sync.
        var mapsFile: Bool
        var window: LogWindow?
        /// Whether the active file has bytes that only the journal makes durable.
        var isJournaled: Bool = false

        /// For a file of `fileEnd` bytes whose frames end at `end`.
        init(end: UInt64, fileEnd: UInt64, markedIndex: UInt64, mapsFile: Bool = false) {
            self.fileEnd = fileEnd
            self.markedIndex = markedIndex
            self.mapsFile = mapsFile
            filledEnd = end
        }
    }

    /// The writer's state behind its lock. It is an object of its own, so that the journal can keep it without the log.
    final class Writer: Sendable {
        private let state: Mutex<WriterState>
        /// When the journal last listed this log; see ``LogJournal``.
        let listedIn: Atomic<UInt64> = Atomic(0)

        init(_ state: WriterState) { self.state = Mutex(state) }

        func withLock<Result: Sendable>(_ body: (inout WriterState) -> Result) -> Result {
            state.withLock { body(&$0) }
        }
    }

    let directory: String
    /// The log's folder.
    public var path: String { directory }
    let fileSystem: any FileSystem
    let options: Options
    /// Makes small appends durable together with those of other logs.
    package let journal: LogJournal?
    /// The state of the log when it was opened.
    public let recovery: Recovery
    let state: Mutex<State>
    /// Held during each change except a trim, so that a second writer waits instead of tearing the log.
    let writer: Writer
    /// Held while segments are removed. Lock order: `writer` first. Holds the segment that a failed trim has dropped
    /// from the state but may have left on disk.
    let removal = Mutex<Segment?>(nil)

    init(directory: String, fileSystem: any FileSystem, options: Options, recovered: RecoveredLog, journal: LogJournal?)
    {
        self.journal = journal
        self.directory = directory
        self.fileSystem = fileSystem
        self.options = options
        recovery = recovered.report
        state = Mutex(recovered.state)
        writer = Writer(recovered.writer)
    }

    /// Index of the oldest entry; one above ``lastIndex`` when there is none.
    public var firstIndex: UInt64 { state.withLock { $0.firstIndex } }
    /// The index of the newest entry; `firstIndex - 1` if there is none.
    public var lastIndex: UInt64 { state.withLock { $0.end.lastIndex } }
    /// The term at `lastIndex`.
    public var lastTerm: UInt64 { state.withLock { $0.end.lastTerm } }
    /// The offset that the next record gets.
    public var nextOffset: UInt64 { state.withLock { $0.end.nextOffset } }
    /// Offset of the oldest record still held.
    public var firstOffset: UInt64 { state.withLock { $0.segments[0].head.nextOffset } }
    /// The index up to which all entries survive a power cut.
    public var durableIndex: UInt64 { state.withLock { $0.durableIndex } }
    /// The size of all frames and sync markers, without the zeros written ahead.
    public var byteCount: UInt64 { state.withLock { $0.segments.reduce(0) { $0 + $1.byteCount } } }

    /// The end of the log's durable part, for ``HardStateRecord/floor``.
    public var durableEnd: LogFloor {
        state.withLock {
            LogFloor(
                index: $0.durableIndex, term: $0.term(at: $0.durableIndex) ?? 0, head: $0.active.head.lastIndex)
        }
    }
    /// Index of the entry before the newest segment: everything up to it is durable.
    public var sealedIndex: UInt64 { state.withLock { $0.segments[$0.segments.count - 1].index.head.lastIndex } }

    /// Returns the floor that remains valid after the entries from `index` on are dropped.
    public func durableEnd(truncatingFrom index: UInt64) -> LogFloor {
        state.withLock { state in
            guard index > state.firstIndex, index <= state.end.lastIndex else {
                return index > state.end.lastIndex
                    ? LogFloor(
                        index: state.durableIndex, term: state.term(at: state.durableIndex) ?? 0,
                        head: state.active.head.lastIndex) : .none
            }
            let last = min(index - 1, state.durableIndex)
            return LogFloor(
                index: last, term: state.term(at: last) ?? 0,
                head: state.segments[state.segmentPosition(index: index)].head.lastIndex)
        }
    }

    /// Returns the term at an index from `firstIndex - 1` to `lastIndex`, or nil for any other index.
    /// - Complexity: O(log terms), from memory.
    public func term(at index: UInt64) -> UInt64? {
        state.withLock { $0.term(at: index) }
    }

    /// Records a failure; from then on reads, changes and syncs throw.
    func poison(_ failure: SegmentedLogError) {
        state.withLock { if $0.failure == nil { $0.failure = failure } }
        if let cause = failure.cause, cause.operation == .sync || cause.operation == .write {
            journal?.noteFailure(cause)
        }
    }

    /// Runs a change under the writer lock. Corruption, or a disk error that can't be retried, poisons the log.
    func mutate<Result: Sendable>(
        _ body: (inout WriterState) throws(SegmentedLogError) -> Result
    ) throws(SegmentedLogError) -> Result {
        let outcome: Swift.Result<Result, SegmentedLogError> = writer.withLock { writer in
            do throws(SegmentedLogError) {
                return .success(try body(&writer))
            } catch {
                let isHarmful = error.code == .disk && !error.isRepeatable || error.code == .corruption
                if isHarmful { poison(error) }
                return .failure(error)
            }
        }
        return try outcome.get()
    }

    /// The name of a segment that begins at `head`.
    static func stem(_ directory: String, _ head: LogEnd, _ naming: Naming) -> String {
        let number = naming == .offset ? head.nextOffset : head.lastIndex + 1
        let digits = String(number)
        return directory + "/" + String(repeating: "0", count: 20 - digits.utf8.count) + digits
    }
}

extension SegmentedLog.State {
    func term(at index: UInt64) -> UInt64? {
        let head = segments[0].head
        if index == head.lastIndex { return head.lastTerm }
        guard index > head.lastIndex, index <= end.lastIndex else { return nil }
        var low = 0
        var high = termStarts.count
        while low < high {
            let middle = (low + high) / 2
            if termStarts[middle].index <= index { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? nil : termStarts[low - 1].term
    }

    /// Position of the segment that holds an index within the log.
    func segmentPosition(index: UInt64) -> Int {
        lastSegment { $0.head.lastIndex < index }
    }

    /// Position of the segment that holds an offset within the log.
    func segmentPosition(offset: UInt64) -> Int {
        lastSegment { $0.head.nextOffset <= offset }
    }

    /// The last segment for which `begins` holds; it must hold for a prefix of the segments. 0 when it holds for none.
    private func lastSegment(_ begins: (SegmentedLog.Segment) -> Bool) -> Int {
        var low = 0
        var high = segments.count
        while low < high {
            let middle = (low + high) / 2
            if begins(segments[middle]) { low = middle + 1 } else { high = middle }
        }
        return max(low - 1, 0)
    }
}
