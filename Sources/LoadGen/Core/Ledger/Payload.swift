// The bytes of a value or a record after the numbers that identify it. They are computed from a seed, so a value that
// is read back can be checked without a stored copy.
package import Base
import Glibc

/// The content of values and records.
package enum Payload: Hashable, Sendable {
    /// Random bytes and then zeros, so that a compressor saves this share of a value, from 0 to 1.
    case compressible(Double)
    /// A chunk of a file, from a random place. A file that is too short is repeated.
    case file(name: String, bytes: [UInt8])

    /// Bytes that don't compress.
    package static let random: Payload = .compressible(0)
    /// The size limit of `--payload-file`; a larger file is refused. The whole file is kept in memory.
    package static let fileBytesMax: Int = 64 << 20
    /// The approximate compressed size of a value's numbers and its run of zeros.
    private static let overheadBytes: Int = 8

    /// Fills `value`, except for its first `start` bytes. `start` is at least 8.
    package func fill(_ value: UnsafeMutableRawBufferPointer, from start: Int, seed: SeededRandom) {
        var random = seed
        switch self {
        case .compressible(let share):
            let end = Self.randomEnd(of: value.count, from: start, share: share)
            var offset = start
            while offset + 8 <= end {
                value.storeBytes(of: random.next().littleEndian, toByteOffset: offset, as: UInt64.self)
                offset += 8
            }
            var rest = random.next()
            while offset < end {
                value[offset] = UInt8(truncatingIfNeeded: rest)
                rest >>= 8
                offset += 1
            }
            guard end < value.count else { return }
            UnsafeMutableRawBufferPointer(rebasing: value[end...]).initializeMemory(as: UInt8.self, repeating: 0)
        case .file(_, let bytes):
            Self.forEachChunk(of: bytes, for: start..<value.count, &random) { place, chunk in
                UnsafeMutableRawBufferPointer(rebasing: value[place...]).copyMemory(from: chunk)
            }
        }
    }

    /// Whether `value` has exactly the bytes that ``fill(_:from:seed:)`` writes.
    package func matches(_ value: UnsafeRawBufferPointer, from start: Int, seed: SeededRandom) -> Bool {
        var random = seed
        switch self {
        case .compressible(let share):
            let end = Self.randomEnd(of: value.count, from: start, share: share)
            var offset = start
            while offset + 8 <= end {
                let word = UInt64(littleEndian: value.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                if word != random.next() { return false }
                offset += 8
            }
            var rest = random.next()
            while offset < end {
                if value[offset] != UInt8(truncatingIfNeeded: rest) { return false }
                rest >>= 8
                offset += 1
            }
            return value[end...].reduce(0, |) == 0
        case .file(_, let bytes):
            var isEqual = true
            Self.forEachChunk(of: bytes, for: start..<value.count, &random) { place, chunk in
                // Unsafe: a chunk is not empty, and ends within the value.
                guard let found = value.baseAddress, let wanted = chunk.baseAddress else { return }
                isEqual = isEqual && memcmp(found + place, wanted, chunk.count) == 0
            }
            return isEqual
        }
    }

    private static func randomEnd(of count: Int, from start: Int, share: Double) -> Int {
        guard share > 0 else { return count }
        return min(count, start + max(0, Int((Double(count) * (1 - share)).rounded()) - overheadBytes))
    }

    /// Covers the range `places` of a value with chunks of `file`, which must not be empty. Calls `body` with each
    /// chunk and its position in the value.
    private static func forEachChunk(
        of file: [UInt8], for places: Range<Int>, _ random: inout SeededRandom,
        _ body: (_ place: Int, _ chunk: UnsafeRawBufferPointer) -> Void
    ) {
        let first = random.below(max(1, file.count - places.upperBound + 1))
        // Unsafe: each chunk lies within the file.
        file.withUnsafeBytes { file in
            var place = places.lowerBound
            while place < places.upperBound {
                let chunk = file[((first + place) % file.count)...].prefix(places.upperBound - place)
                body(place, UnsafeRawBufferPointer(rebasing: chunk))
                place += chunk.count
            }
        }
    }

    /// For the title of a result: `50 % compressible`, `from orders.json`.
    package var text: String {
        switch self {
        case .compressible(let share): "\(Self.percent(share)) % compressible"
        case .file(let name, _): "from \(name)"
        }
    }

    /// A share as `--compressibility` takes it.
    package static func percent(_ share: Double) -> String { "\(Float(100 * share))".replacing(/\.0$/, with: "") }
}
