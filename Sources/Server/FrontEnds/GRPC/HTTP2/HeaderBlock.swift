// The header fields of the request that a connection is reading, as bytes. One block serves all requests of its
// connection, so a call whose fields nobody needs as text allocates nothing for them.
import CNghttp2
import Glibc

/// The decoded fields of one HEADERS frame and its continuations.
final class HeaderBlock {
    /// SETTINGS_MAX_HEADER_LIST_SIZE, for which each field counts 32 bytes more (RFC 9113 §6.5.2). A larger block ends
    /// the connection with ENHANCE_YOUR_CALM.
    static let bytesMax: Int = 16 * 1024

    /// The lengths of a field's name and value. They stand before it.
    private typealias Lengths = (name: UInt16, value: UInt16)

    /// Unsafe: the block owns it, and only the first `usedBytes` are written. An array would be retained for each call.
    private var memory: UnsafeMutableRawBufferPointer = .allocate(byteCount: 256, alignment: 1)
    private var usedBytes: Int = 0
    /// The size of the fields, as the limit counts it.
    private var listBytes: Int = 0
    /// Whether a field has a character that RFC 9113 §8.2.1 forbids.
    private(set) var isMalformed: Bool = false

    deinit { memory.deallocate() }

    func clear() { (usedBytes, listBytes, isMalformed) = (0, 0, false) }

    /// Copies a field; false if the block would be too large.
    func append(name: UnsafeBufferPointer<UInt8>, value: UnsafeBufferPointer<UInt8>) -> Bool {
        guard listBytes + name.count + value.count + 32 <= Self.bytesMax else { return false }
        listBytes += name.count + value.count + 32
        if nghttp2_check_header_name(name.baseAddress, name.count) == 0
            || nghttp2_check_header_value(value.baseAddress, value.count) == 0
        {
            isMalformed = true
        }
        let lengths: Lengths = (UInt16(name.count), UInt16(value.count))
        withUnsafeBytes(of: lengths) { write($0) }
        write(UnsafeRawBufferPointer(name))
        write(UnsafeRawBufferPointer(value))
        return true
    }

    private func write(_ bytes: UnsafeRawBufferPointer) {
        let end = usedBytes + bytes.count
        if end > memory.count {
            let old = exchange(&memory, with: .allocate(byteCount: min(2 * end, Self.bytesMax), alignment: 1))
            memory.copyMemory(from: UnsafeRawBufferPointer(rebasing: old[..<usedBytes]))
            old.deallocate()
        }
        precondition(end <= memory.count, "a field takes less memory than it counts for")
        UnsafeMutableRawBufferPointer(rebasing: memory[usedBytes..<end]).copyMemory(from: bytes)
        usedBytes = end
    }

    /// The bytes are valid only during `body`, which must not change the block.
    func forEach(_ body: (_ name: FieldBytes, _ value: FieldBytes) -> Void) {
        func field(_ range: Range<Int>) -> FieldBytes {
            FieldBytes(bytes: UnsafeRawBufferPointer(rebasing: memory[range]).assumingMemoryBound(to: UInt8.self))
        }
        var start = 0
        while start < usedBytes {
            let lengths = memory.loadUnaligned(fromByteOffset: start, as: Lengths.self)
            start += MemoryLayout<Lengths>.size
            let middle = start + Int(lengths.name)
            let end = middle + Int(lengths.value)
            body(field(start..<middle), field(middle..<end))
            start = end
        }
    }
}

/// The name or the value of a field, during ``HeaderBlock/forEach(_:)``.
struct FieldBytes {
    let bytes: UnsafeBufferPointer<UInt8>

    var text: String { String(decoding: bytes, as: UTF8.self) }

    @inline(__always)  // the literal's length is then a constant
    func equals(_ literal: StaticString) -> Bool { bytes.count == literal.utf8CodeUnitCount && starts(with: literal) }

    func equals(_ other: UnsafeBufferPointer<UInt8>) -> Bool {
        guard bytes.count == other.count, let start = bytes.baseAddress, let otherStart = other.baseAddress else {
            return false
        }
        return memcmp(start, otherStart, other.count) == 0
    }

    @inline(__always)
    func starts(with literal: StaticString) -> Bool {
        guard let start = bytes.baseAddress, bytes.count >= literal.utf8CodeUnitCount else { return false }
        return memcmp(start, literal.utf8Start, literal.utf8CodeUnitCount) == 0
    }
}
