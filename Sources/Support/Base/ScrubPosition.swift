// How far a scrub has read a set of numbered files that never change, while new ones come and old ones go. It holds no
// file, so the space of a deleted one comes back between two steps.

package struct ScrubPosition: Sendable {
    private var file: UInt64 = 0
    /// The newest file when the scrub began. Later ones wait for the next scrub, so that this one ends.
    private var lastFile: UInt64?
    /// The bytes of the current file that were read.
    package var offset: UInt64 = 0
    /// The CRC-32C of those bytes.
    private var checksum: UInt32 = 0

    package init() {}

    /// Returns the file to read now, or nil if all were read.
    package mutating func next<File>(of files: [File], number: (File) -> UInt64) -> File? {
        let last = lastFile ?? files.map(number).max() ?? 0
        lastFile = last
        guard let next = files.filter({ number($0) >= file && number($0) <= last }).min(by: { number($0) < number($1) })
        else { return nil }
        if number(next) != file { (file, offset, checksum) = (number(next), 0, 0) }
        return next
    }

    package mutating func finishFile() { (file, offset, checksum) = (file &+ 1, 0, 0) }

    /// Adds the next bytes of a file with one checksum. Returns false if the file ends early or does not match it.
    package mutating func add(_ bytes: [UInt8], ofFileWith byteCount: UInt64, checksum expected: UInt32) -> Bool {
        (offset, checksum) = (offset + UInt64(bytes.count), bytes[...].checksum(after: checksum))
        guard offset >= byteCount else { return !bytes.isEmpty }
        defer { finishFile() }
        return checksum == expected
    }
}
