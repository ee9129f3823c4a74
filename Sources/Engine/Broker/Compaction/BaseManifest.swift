// What a partition's base consists of, and what the log would lose when it is trimmed behind the base: the start
// offset, the newest round and where terms begin. It is a value and does no I/O. Docs/Formats/base.md has the fields.
import Base
import Cluster

/// The content of the file `base`.
struct BaseManifest: Hashable, Sendable {
    /// Records when this replica finished a round up to `end`. Since that time, the replica has no value that a
    /// tombstone before `end` deletes.
    struct Mark: Hashable, Sendable {
        let end: UInt64
        /// When the round was proposed, and when this replica finished it, in milliseconds since 1970.
        let roundTime: Int64
        let finishTime: Int64
    }

    /// The first record of a term.
    struct TermStart: Hashable, Sendable {
        let term: UInt64
        let offset: UInt64
    }

    /// The most rounds whose times the manifest keeps. Beyond it, one mark is dropped, and its tombstones stay until
    /// the next mark is due.
    static let marksMax: Int = 64
    /// The most terms whose first offsets the manifest keeps. The oldest are dropped, so their leader epochs seem to
    /// end later than they did.
    static let termsMax: Int = 1024
    /// The largest manifest file that is read. A larger file counts as damaged.
    static let bytesMax: Int = 256 << 20
    /// "STRATABS" read as little endian.
    private static let magic: UInt64 = 0x5342_4154_4152_5453
    private static let version: UInt32 = 1

    /// The partition's first offset.
    private(set) var start: UInt64 = 0
    /// Records before this offset are read from the base, later ones from the log.
    private(set) var end: UInt64 = 0
    /// The newest round that was applied.
    private(set) var round: CleaningRound = CleaningRound()
    private(set) var finished: CleaningRound.Goal = CleaningRound.Goal()
    /// Whether a round after `finished` is partly carried out.
    private(set) var isPartial: Bool = false
    private(set) var nextNumber: UInt64 = 1
    /// Ascending, without overlap.
    private(set) var files: [BaseFile] = []
    private(set) var marks: [Mark] = []
    private(set) var terms: [TermStart] = []

    init() {}

    /// Whether the base holds any readable offset. Otherwise all of the partition's records are in the log.
    var holdsOffsets: Bool { end > start }
    var byteCount: UInt64 { files.reduce(0) { $0 + $1.byteCount } }
    var firstTombstone: UInt64 { files.lazy.map(\.firstTombstone).min() ?? .max }

    /// The first file with offsets from `offset` on.
    func file(from offset: UInt64) -> BaseFile? {
        let position = files.partitioningIndex { $0.offsets.upperBound > offset }
        return position < files.count ? files[position] : nil
    }

    // MARK: Changes

    /// Records the start offset and the round that the log's entries have set, and drops the files before the start.
    mutating func note(start: UInt64, round: CleaningRound) {
        self.start = max(self.start, start)
        self.round = round
        files.removeAll { $0.offsets.upperBound <= start }
    }

    /// Puts a file, or nothing, in the place of all records in a range of offsets.
    mutating func replace(_ offsets: Range<UInt64>, by file: BaseFile?, terms found: [TermStart]) {
        files.removeAll { offsets.contains($0.offsets.lowerBound) }
        if let file {
            files.insert(file, at: files.partitioningIndex { $0.offsets.lowerBound > file.offsets.lowerBound })
            nextNumber = file.number + 1
        }
        end = max(end, offsets.upperBound)
        isPartial = true
        for next in found where next.offset < end && next.term > terms.last?.term ?? 0 { terms.append(next) }
        terms = terms.suffix(Self.termsMax)
    }

    /// - Parameter time: now, in milliseconds since 1970.
    mutating func finish(_ done: CleaningRound, time: Int64) {
        marks.removeAll { $0.end <= done.goal.tombstonesEnd }
        if done.goal.end > finished.end, !done.isLocal {
            marks.append(Mark(end: done.goal.end, roundTime: done.time, finishTime: time))
        }
        // A tombstone whose mark is dropped waits for the next one. The mark between the two closest costs least.
        func gap(around position: Int) -> Int64 { marks[position + 1].roundTime &- marks[position - 1].roundTime }
        if marks.count > Self.marksMax, let least = (1..<marks.count - 1).min(by: { gap(around: $0) < gap(around: $1) })
        {
            marks.remove(at: least)
        }
        (finished, isPartial) = (done.goal, false)
    }

    /// Reads each file's index.
    mutating func openFiles<Failure: Error>(_ open: (BaseFile) throws(Failure) -> BaseFile) throws(Failure) {
        files = try files.map(open)
    }

    // MARK: Coding

    func encoded(for group: GroupID) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.magic)
        writer.write(Self.version)
        writer.bytes += round.payload
        func write(_ numbers: UInt64...) { for number in numbers { writer.write(number) } }
        write(group.rawValue, start, end, finished.end, finished.tombstonesEnd, isPartial ? 1 : 0, nextNumber)
        write(UInt64(files.count), UInt64(marks.count), UInt64(terms.count))
        for file in files {
            write(file.number, file.offsets.lowerBound, file.offsets.upperBound, file.byteCount)
            write(UInt64(file.checksum), file.recordCount, file.firstTombstone)
        }
        for mark in marks { write(mark.end, UInt64(bitPattern: mark.roundTime), UInt64(bitPattern: mark.finishTime)) }
        for term in terms { write(term.term, term.offset) }
        writer.write(writer.bytes[...].checksum())
        return writer.bytes
    }

    /// Nil if the bytes are damaged, or another group's.
    /// - Parameter group: nil accepts the manifest of any group.
    init?(encoded bytes: [UInt8], for group: GroupID?) {
        var (reader, tail) = (ByteReader(bytes.dropLast(4)), ByteReader(bytes.suffix(4)))
        guard tail.read(UInt32.self) == bytes.dropLast(4).checksum(), reader.read(UInt64.self) == Self.magic,
            reader.read(UInt32.self) == Self.version, let round = CleaningRound(&reader)
        else { return nil }
        func read(_ count: Int) -> [UInt64]? {
            let numbers = (0..<count).compactMap { _ in reader.read(UInt64.self) }
            return numbers.count == count ? numbers : nil
        }
        guard let head = read(7), head[0] == group?.rawValue ?? head[0], let counts = read(3), head[2] < 1 << 62,
            head[6] < 1 << 62
        else { return nil }
        (self.round, start, end, isPartial, nextNumber) = (round, head[1], head[2], head[5] != 0, head[6])
        finished = CleaningRound.Goal(end: head[3], tombstonesEnd: head[4])
        for _ in 0..<counts[0] {
            guard let row = read(7), row[0] < nextNumber, row[1] >= files.last?.offsets.upperBound ?? 0,
                row[1] < row[2], row[2] <= end, row[3] <= UInt32.max, let checksum = UInt32(exactly: row[4]),
                row[5] <= row[2] - row[1]
            else { return nil }
            files.append(
                BaseFile(
                    number: row[0], offsets: row[1]..<row[2], byteCount: row[3], checksum: checksum,
                    recordCount: row[5], firstTombstone: row[6]))
        }
        for _ in 0..<counts[1] {
            guard let row = read(3) else { return nil }
            marks.append(Mark(end: row[0], roundTime: Int64(bitPattern: row[1]), finishTime: Int64(bitPattern: row[2])))
        }
        for _ in 0..<counts[2] {
            guard let row = read(2) else { return nil }
            terms.append(TermStart(term: row[0], offset: row[1]))
        }
        guard reader.isAtEnd else { return nil }
    }
}
