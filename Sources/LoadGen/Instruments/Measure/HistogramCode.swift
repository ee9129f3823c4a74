// HdrHistogram's portable encoding, version 2: ZigZag LEB128 counts, with a run of zeros as one number, in a zlib
// stream, as base64. Counts survive a round trip; the exact sum, minimum and maximum don't, because the format has no
// fields for them.
internal import CZlib
internal import Foundation

extension LatencyHistogram: Codable {
    /// Reads the text of ``encoded``.
    public init(from decoder: any Decoder) throws { try self.init(encoded: String(from: decoder)) }

    /// Writes the text of ``encoded``.
    public func encode(to encoder: any Encoder) throws { try encoded.encode(to: encoder) }

    /// The histogram in HdrHistogram's base64 encoding, which begins with `HIST`.
    public var encoded: String { Data(HistogramCode.compressed(self)).base64EncodedString() }

    /// Decodes the text of ``LatencyHistogram/encoded``.
    /// - Throws: ``LabError`` if the text is malformed. Malformed text never traps.
    public init(encoded text: String) throws(LabError) {
        guard let bytes = Data(base64Encoded: text) else { throw LabError("a histogram must be base64 text") }
        self = try HistogramCode.histogram([UInt8](bytes))
    }
}

/// Maps values to indexes in the array of counts, and encodes that array.
private enum HistogramCode {
    static let cookie: UInt64 = 0x1c84_9313
    static let compressedCookie: UInt64 = 0x1c84_9314
    static let headerBytes = 40
    /// The size of the finest histogram with nine bytes for each count. A stream that inflates to more is refused.
    static let plainBytesMax =
        headerBytes + 9 * (index(of: LatencyHistogram.trackedNanosecondsMax, magnitude(.fine)) + 1)
    /// Units of 64 ns.
    static let unitMagnitude = 6

    /// Bits of the values that one bucket tells apart.
    static func magnitude(_ resolution: LatencyHistogram.Resolution) -> Int { resolution == .fine ? 11 : 8 }

    static func index(of value: UInt64, _ magnitude: Int) -> Int {
        let units = value >> UInt64(unitMagnitude)
        let bucket = max(0, UInt64.bitWidth - units.leadingZeroBitCount - magnitude)
        return (bucket << (magnitude - 1)) + Int(units >> UInt64(bucket))
    }

    /// The midpoint of the values that share an index.
    static func value(at index: Int, _ magnitude: Int) -> UInt64 {
        let half = 1 << (magnitude - 1)
        let bucket = max(0, index / half - 1)
        let units = UInt64(index - bucket * half)
        let shift = UInt64(bucket + unitMagnitude)
        return (units << shift) + (1 << shift) / 2
    }

    static func compressed(_ histogram: LatencyHistogram) -> [UInt8] {
        let plain = encoded(histogram)
        var length = compressBound(uLong(plain.count))
        var stream = [UInt8](repeating: 0, count: Int(length))
        // Without compression, the text does not depend on zlib's version, and every release of LoadGen can read it.
        let status = compress2(&stream, &length, plain, uLong(plain.count), Z_NO_COMPRESSION)
        precondition(status == Z_OK, "the stream has zlib's own bound")
        stream.removeLast(stream.count - Int(length))
        var bytes: [UInt8] = []
        append(compressedCookie, 4, to: &bytes)
        append(UInt64(stream.count), 4, to: &bytes)
        return bytes + stream
    }

    private static func encoded(_ histogram: LatencyHistogram) -> [UInt8] {
        let magnitude = magnitude(histogram.resolution)
        var counts: [UInt8] = []
        var next = 0
        for step in histogram.recorded where step.count > 0 {
            let index = index(of: step.nanoseconds, magnitude)
            if index > next { appendCount(-Int64(index - next), to: &counts) }
            appendCount(Int64(clamping: step.count), to: &counts)
            next = index + 1
        }
        var bytes: [UInt8] = []
        let header: [(value: UInt64, bytes: Int)] = [
            (cookie, 4), (UInt64(counts.count), 4), (0, 4), (UInt64(histogram.resolution.rawValue), 4),
            (LatencyHistogram.lowestNanoseconds, 8), (LatencyHistogram.trackedNanosecondsMax, 8),
            (1.0.bitPattern, 8),
        ]
        for field in header { append(field.value, field.bytes, to: &bytes) }
        return bytes + counts
    }

    static func histogram(_ bytes: [UInt8]) throws(LabError) -> LatencyHistogram {
        let plain = try inflated(bytes)
        guard plain.count >= headerBytes, number(plain[..<4]) == cookie,
            let resolution = LatencyHistogram.Resolution(rawValue: Int(number(plain[12..<16]))),
            number(plain[16..<24]) == LatencyHistogram.lowestNanoseconds,
            number(plain[4..<8]) == UInt64(plain.count - headerBytes)
        else { throw LabError("this histogram was not written by LoadGen") }
        let magnitude = magnitude(resolution)
        let last = index(of: LatencyHistogram.trackedNanosecondsMax, magnitude)
        var histogram = LatencyHistogram(resolution)
        var (index, at) = (0, headerBytes)
        while at < plain.count {
            let count = try nextCount(plain, &at)
            if count < 0 {
                guard count > -Int64(Int32.max) else { throw LabError("a histogram has too many buckets") }
                index += Int(-count)
                continue
            }
            guard index <= last else { throw LabError("a histogram has a count beyond its end") }
            guard Double(histogram.count) + Double(count) <= StoredNumbers.magnitudeMax else {
                throw LabError("a histogram has more values than a run can measure")
            }
            histogram.record(value(at: index, magnitude), times: UInt64(count))
            index += 1
        }
        return histogram
    }

    /// The content of the zlib stream that follows the cookie and the length.
    private static func inflated(_ bytes: [UInt8]) throws(LabError) -> [UInt8] {
        guard bytes.count > 14, number(bytes[..<4]) == compressedCookie else {
            throw LabError("this is not a compressed histogram of version 2")
        }
        var status = Z_OK
        // Unsafe: zlib writes at most `length` bytes, and then sets `length` to their number.
        let plain = [UInt8](unsafeUninitializedCapacity: plainBytesMax) { buffer, count in
            var length = uLong(plainBytesMax)
            status = uncompress(buffer.baseAddress, &length, Array(bytes[8...]), uLong(bytes.count - 8))
            count = status == Z_OK ? Int(length) : 0
        }
        guard status != Z_BUF_ERROR else { throw LabError("a histogram is larger than any that LoadGen writes") }
        guard status == Z_OK else { throw LabError("a histogram is damaged or truncated") }
        return plain
    }

    private static func appendCount(_ count: Int64, to bytes: inout [UInt8]) {
        var left = UInt64(bitPattern: (count << 1) ^ (count >> 63))
        for _ in 0..<8 {
            guard left > 0x7f else { return bytes.append(UInt8(left)) }
            bytes.append(UInt8(truncatingIfNeeded: left) | 0x80)
            left >>= 7
        }
        bytes.append(UInt8(truncatingIfNeeded: left))
    }

    private static func nextCount(_ bytes: [UInt8], _ at: inout Int) throws(LabError) -> Int64 {
        var value: UInt64 = 0
        for place in 0..<9 {
            guard at < bytes.count else { throw LabError("a histogram ends within a count") }
            let byte = bytes[at]
            at += 1
            value |= UInt64(place < 8 ? byte & 0x7f : byte) << UInt64(7 * place)
            if place == 8 || byte < 0x80 { break }
        }
        return Int64(bitPattern: (value >> 1) ^ (0 &- (value & 1)))
    }

    private static func append(_ value: UInt64, _ count: Int, to bytes: inout [UInt8]) {
        for place in (0..<count).reversed() { bytes.append(UInt8(truncatingIfNeeded: value >> UInt64(8 * place))) }
    }

    private static func number(_ bytes: ArraySlice<UInt8>) -> UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }
}
