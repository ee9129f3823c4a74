// One group's log: segments of frames in one directory, the newest open for appending. It is the Raft log, the topic
// partition's data and the store's write-ahead log at once. It must never change a frame, skip one in a read, or lose a
// durable one. One thread writes; any thread may read or sync meanwhile.
//
// Two values own the state. `SegmentList` has what readers see, and `SegmentTail` what only the writer needs. The
// extensions of this class do the I/O, in an order that survives a crash at any point, and report it to those two.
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

    /// The writer's state behind its lock. It is an object of its own, so that the journal can keep it without the log.
    final class Writer: Sendable {
        private let state: Mutex<SegmentTail>
        /// The journal's generation when it last listed this log, or 0 if the log has synced its file since. While that
        /// is current, an append skips the lookup.
        let listedIn: Atomic<UInt64> = Atomic(0)

        init(_ state: SegmentTail) { self.state = Mutex(state) }

        func withLock<Result: Sendable>(_ body: (inout SegmentTail) -> Result) -> Result {
            state.withLock { body(&$0) }
        }
    }

    let directory: String
    /// The log's folder.
    public var path: String { directory }
    /// The last characters of the folder's name as a number, which tells a topic's partitions apart.
    let number: UInt64
    let fileSystem: any FileSystem
    let options: Options
    /// Makes small appends durable together with those of other logs.
    package let journal: LogJournal?
    /// Whether appends may go through the journal.
    package var isJournalReady: Bool { journal?.isReady == true }
    /// The state of the log when it was opened.
    public let recovery: Recovery
    let state: Mutex<SegmentList>
    /// Held during each change except a trim, so that a second writer waits instead of tearing the log.
    let writer: Writer
    /// Held while segments are removed; a thread that needs both locks takes `writer` first. The value is the segment
    /// that a failed trim has dropped from the list but may have left on disk.
    let removal = Mutex<Segment?>(nil)
    /// See ``limitCache(toBytes:)``.
    let cachedBytes: Atomic<UInt64> = Atomic(.max)
    /// Set once the file system has refused a direct write.
    let lacksDirectIO: Atomic<Bool> = Atomic(false)

    init(directory: String, fileSystem: any FileSystem, options: Options, recovered: RecoveredLog, journal: LogJournal?)
    {
        self.journal = journal
        self.directory = directory
        number = directory.utf8.suffix(4).reduce(0) { $0 * 10 + UInt64($1) }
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
    /// The memory of the segments' indexes. It is computed from their counts, so it is the same with every allocator.
    package var indexBytes: Int {
        state.withLock { $0.segments.reduce(0) { $0 + $1.index.entries.count } }
            * MemoryLayout<SegmentIndex.Entry>.stride
    }

    /// The end of the log's durable part, for ``HardStateRecord/floor``.
    public var durableEnd: LogFloor { state.withLock { $0.durableEnd } }
    /// Index of the entry before the newest segment: everything up to it is durable.
    public var sealedIndex: UInt64 { state.withLock { $0.segments[$0.segments.count - 1].index.head.lastIndex } }

    /// Returns the durable end that remains valid after the entries from `index` on are dropped.
    public func durableEnd(truncatingFrom index: UInt64) -> LogFloor {
        state.withLock { state in
            guard index > state.firstIndex, index <= state.end.lastIndex else {
                return index > state.end.lastIndex ? state.durableEnd : .none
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
        state.withLock { $0.poison(failure) }
        if let cause = failure.cause, cause.operation == .sync || cause.operation == .write {
            journal?.noteFailure(cause)
        }
    }

    /// Runs a change under the writer lock. Corruption, or a disk error that can't be retried, poisons the log.
    func mutate<Result: Sendable>(
        _ body: (inout SegmentTail) throws(SegmentedLogError) -> Result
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
