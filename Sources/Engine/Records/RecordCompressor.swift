// Compresses the records of a batch in one call, into Kafka's formats: gzip, raw snappy, one LZ4 frame of independent
// blocks, one zstd frame. Decompression is in RecordCodec.swift.
import CLz4
import CZlib
import CZstd

extension RecordCodec {
    /// Compresses arbitrary bytes in this codec's format.
    /// - Returns: nil when the result would not be smaller, or there is no memory for it.
    package func compressed(_ bytes: [UInt8]) -> [UInt8]? {
        bytes.withUnsafeBytes { compressed($0, behind: 0) }
    }

    /// Compresses records.
    /// - Parameter headerBytes: the number of zero bytes to put before the result.
    /// - Returns: nil when the result would not be smaller, or there is no memory for it.
    func compressed(_ records: UnsafeRawBufferPointer, behind headerBytes: Int) -> [UInt8]? {
        // Only a result smaller than the input is useful.
        let capacity = records.count - 1
        guard self != .none, capacity > 0 else { return nil }
        let result = [UInt8](unsafeUninitializedCapacity: headerBytes + capacity) { buffer, initialized in
            let bytes = UnsafeMutableRawBufferPointer(buffer)
            UnsafeMutableRawBufferPointer(rebasing: bytes[..<headerBytes]).initializeMemory(
                as: UInt8.self, repeating: 0)
            let target = UnsafeMutableRawBufferPointer(rebasing: bytes[headerBytes...])
            let count =
                switch self {
                case .none: 0
                case .gzip: Self.gzip(records, into: target)
                case .snappy: SnappyWriter.encode(records, into: target)
                case .lz4: Self.lz4(records, into: target)
                case .zstd: Self.zstd(records, into: target)
                }
            initialized = headerBytes + count
        }
        return result.count > headerBytes ? result : nil
    }

    /// - Returns: bytes written; 0 when they do not fit, as in the other codecs.
    private static func gzip(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Int {
        var stream = z_stream()
        // 15: the largest window; 16 more: a gzip header is written. 8: zlib's default for memory.
        let size = Int32(MemoryLayout<z_stream>.size)
        guard
            deflateInit2_(
                &stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, 15 + 16, 8, Z_DEFAULT_STRATEGY, ZLIB_VERSION, size) == Z_OK
        else { return 0 }
        defer { deflateEnd(&stream) }
        // zlib's type lacks the const; it only reads.
        stream.next_in = UnsafeMutablePointer(mutating: input.assumingMemoryBound(to: UInt8.self).baseAddress)
        stream.avail_in = UInt32(clamping: input.count)
        stream.next_out = output.assumingMemoryBound(to: UInt8.self).baseAddress
        stream.avail_out = UInt32(clamping: output.count)
        return deflate(&stream, Z_FINISH) == Z_STREAM_END ? output.count - Int(stream.avail_out) : 0
    }

    private static func lz4(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Int {
        var preferences = LZ4F_preferences_t()
        // Kafka's Java client reads only independent blocks.
        preferences.frameInfo.blockMode = LZ4F_blockIndependent
        preferences.frameInfo.blockSizeID = LZ4F_max64KB
        // LZ4 needs an output buffer that is large enough for the worst case.
        let scratch = UnsafeMutableRawBufferPointer.allocate(
            byteCount: LZ4F_compressFrameBound(input.count, &preferences), alignment: 16)
        defer { scratch.deallocate() }
        let count = LZ4F_compressFrame(
            scratch.baseAddress, scratch.count, input.baseAddress, input.count, &preferences)
        guard LZ4F_isError(count) == 0, count <= output.count else { return 0 }
        output.copyMemory(from: UnsafeRawBufferPointer(rebasing: scratch[..<count]))
        return count
    }

    private static func zstd(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Int {
        let count = ZSTD_compress(
            output.baseAddress, output.count, input.baseAddress, input.count, ZSTD_CLEVEL_DEFAULT)
        return ZSTD_isError(count) == 0 ? count : 0
    }
}

/// Writes one raw snappy block. Matches greedily, with a hash table of the last position of each four-byte sequence.
private enum SnappyWriter {
    private static let hashBits: UInt32 = 14
    /// Farther copies would take five bytes.
    private static let distanceMax = 0xFFFF

    static func encode(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Int {
        var writer = Output(bytes: output)
        writer.length(input.count)
        var places = [Int32](repeating: -1, count: 1 << Int(hashBits))
        var position = 0
        var literal = 0
        while position + 4 <= input.count {
            let word = input.loadUnaligned(fromByteOffset: position, as: UInt32.self)
            let slot = Int((word &* 0x1e35_a7bd) >> (32 - hashBits))
            let candidate = Int(places[slot])
            places[slot] = Int32(truncatingIfNeeded: position)
            guard candidate >= 0, position - candidate <= distanceMax,
                input.loadUnaligned(fromByteOffset: candidate, as: UInt32.self) == word
            else {
                // Steps grow where nothing is found, so that incompressible bytes cost little.
                position += 1 + (position - literal) / 64
                continue
            }
            writer.literal(input[literal..<position])
            var count = 4
            while position + count < input.count, input[candidate + count] == input[position + count] { count += 1 }
            writer.copy(count, distance: position - candidate)
            position += count
            literal = position
        }
        writer.literal(input[literal...])
        return writer.isFull ? 0 : writer.count
    }

    /// An output buffer that takes bytes until it is full.
    private struct Output {
        let bytes: UnsafeMutableRawBufferPointer
        private(set) var count = 0
        private(set) var isFull = false

        init(bytes: UnsafeMutableRawBufferPointer) {
            self.bytes = bytes
        }

        private mutating func byte(_ value: Int) {
            guard count < bytes.count else { return isFull = true }
            bytes[count] = UInt8(truncatingIfNeeded: value)
            count += 1
        }

        mutating func length(_ value: Int) {
            var rest = value
            while rest >= 0x80 {
                byte(rest & 0x7F | 0x80)
                rest >>= 7
            }
            byte(rest)
        }

        mutating func literal(_ run: Slice<UnsafeRawBufferPointer>) {
            guard !run.isEmpty else { return }
            let last = run.count - 1
            if last < 60 {
                byte(last << 2)
            } else {
                let lengthBytes = (Int.bitWidth - last.leadingZeroBitCount + 7) / 8
                byte((59 + lengthBytes) << 2)
                for place in 0..<lengthBytes { byte(last >> (8 * place)) }
            }
            guard run.count <= bytes.count - count else { return isFull = true }
            bytes[count..<count + run.count].copyBytes(from: run)
            count += run.count
        }

        /// Emits a match as copies of 1 to 64 bytes, each with a two-byte distance.
        mutating func copy(_ length: Int, distance: Int) {
            var rest = length
            while rest > 0 {
                let part = min(rest, 64)
                byte((part - 1) << 2 | 2)
                byte(distance)
                byte(distance >> 8)
                rest -= part
            }
        }
    }
}
