// How far a scrub has read a set of files, while new ones come and old ones go. It holds no file, so the space of a
// deleted one comes back between two steps.
//
// A pass has rounds. Each round reads the files that were live and unread when it began, so the next one reads what a
// compaction has made meanwhile. The pass ends when no live file is unread. Writes may be faster than the scrub, so it
// also ends after enough rounds. Then the only unread bytes are those that were written during the last round.

package struct ScrubPosition: Sendable {
    /// A file whose bytes never change. It may grow.
    package struct File: Sendable {
        fileprivate struct Name: Hashable, Sendable {
            let number: UInt64
            let edition: UInt64
        }

        fileprivate let name: Name
        fileprivate let byteCount: UInt64

        /// - Parameter edition: tells the file from others with its number, such as one that a snapshot brings.
        package init(number: UInt64, edition: UInt64, byteCount: UInt64) {
            (name, self.byteCount) = (Name(number: number, edition: edition), byteCount)
        }
    }

    /// A pass that leaves bytes unread has had at least this many rounds.
    private static let roundsMin: Int = 3

    /// The files that this round has yet to finish. The last one is being read.
    private var round: [File.Name] = []
    private var roundCount: Int = 0
    /// The bytes that the rounds after the first must still read before the pass may leave any unread. It begins as the
    /// size of all files.
    private var owedBytes: UInt64 = 0
    /// How many bytes of each file were read, and their CRC-32C.
    private var progress: [File.Name: (offset: UInt64, checksum: UInt32)] = [:]

    package init() {}

    /// The bytes of the current file that were read.
    package var offset: UInt64 { round.last.flatMap { progress[$0]?.offset } ?? 0 }

    /// Returns the one of the live files to read now, or nil at the end of the pass.
    package mutating func next<Live>(of live: [Live], as describe: (Live) -> File) -> Live? {
        let files = live.map(describe)
        let places = Dictionary(zip(files.map(\.name), files.indices)) { first, _ in first }
        while let name = round.last, places[name] == nil { round.removeLast() }
        if round.isEmpty, roundCount < Self.roundsMin || owedBytes > 0 {
            progress = progress.filter { places[$0.key] != nil }
            let unread = files.filter { $0.byteCount > progress[$0.name]?.offset ?? 0 }
            round = unread.map(\.name).sorted { $0.number > $1.number }
            roundCount += 1
            if roundCount == 2 { owedBytes = files.reduce(0) { $0 + $1.byteCount } }
        }
        return round.last.flatMap { places[$0] }.map { live[$0] }
    }

    /// Notes that the current file was checked up to `end`, and has `byteCount` bytes.
    package mutating func advance(to end: UInt64, of byteCount: UInt64) { advance(to: end, of: byteCount, checksum: 0) }

    /// Adds the next bytes of a file with one checksum. Returns false, and stays where it is, if the file ends early or
    /// does not match.
    package mutating func add(_ bytes: [UInt8], ofFileWith byteCount: UInt64, checksum expected: UInt32) -> Bool {
        let end = offset + UInt64(bytes.count)
        let checksum = bytes[...].checksum(after: round.last.flatMap { progress[$0]?.checksum } ?? 0)
        guard end < byteCount ? !bytes.isEmpty : checksum == expected else { return false }
        advance(to: end, of: byteCount, checksum: checksum)
        return true
    }

    private mutating func advance(to end: UInt64, of byteCount: UInt64, checksum: UInt32) {
        guard let name = round.last else { preconditionFailure("only the file that `next` has returned is read") }
        owedBytes -= min(owedBytes, end - offset)
        progress[name] = (end, checksum)
        if end >= byteCount { round.removeLast() }
    }
}
