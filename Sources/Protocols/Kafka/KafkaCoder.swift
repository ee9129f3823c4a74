// Reads, measures or writes the fields that a message names. After the first error every field is left as it is, so a
// description needs no error handling. Nothing is allocated for a length or a count before it has been checked against
// the bytes that are there and against the budget of elements.
import NIOCore

/// One pass over one message.
package struct KafkaCoder {
    enum Mode { case read, measure, write }

    /// An error code in a message.
    package struct WrittenCode: Hashable, Sendable {
        /// 0 in the message itself, and one more for each structure that it is in.
        package let level: Int
        package let code: KafkaErrorCode
    }

    /// The longest string in bytes, in both encodings. A longer one fails the coding, and the connection is closed.
    package static let stringBytesMax: Int = Int(Int16.max)

    /// The version of the message.
    package let version: Int16
    private let mode: Mode
    private let isFlexible: Bool
    /// How many more elements of arrays may be read. An element of one byte can take a hundred in memory.
    private var elementsLeft: Int
    var buffer: ByteBuffer
    /// The bytes that were measured.
    private(set) var size: Int = 0
    private(set) var error: KafkaCodingError?
    /// Whether fields of bytes get only their length, because the caller sends their content.
    private let leavesGaps: Bool
    /// Where such content belongs in the buffer, and its size.
    private(set) var gaps: [Int] = []
    private(set) var gapBytes: Int = 0
    /// The distinct error codes that were written; nil if there were none.
    private(set) var writtenCodes: [WrittenCode]?
    private var level: Int = -1

    init(
        _ mode: Mode, _ buffer: consuming ByteBuffer, version: Int16, isFlexible: Bool, elementsMax: Int = 0,
        leavesGaps: Bool = false
    ) {
        self.leavesGaps = leavesGaps
        self.mode = mode
        self.buffer = buffer
        self.version = version
        self.isFlexible = isFlexible
        elementsLeft = elementsMax
    }

    // MARK: Numbers

    package mutating func field(_ value: inout Int8, from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { integer(&value) }
    }

    package mutating func field(_ value: inout Int16, from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { integer(&value) }
    }

    package mutating func field(_ value: inout Int32, from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { integer(&value) }
    }

    package mutating func field(_ value: inout Int64, from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { integer(&value) }
    }

    package mutating func field(_ value: inout Bool, from first: Int16 = 0, through last: Int16 = .max) {
        var byte: Int8 = value ? 1 : 0
        field(&byte, from: first, through: last)
        value = byte != 0
    }

    package mutating func field(_ value: inout KafkaErrorCode, from first: Int16 = 0, through last: Int16 = .max) {
        guard has(first, last) else { return }
        integer(&value.rawValue)
        if value != .none, mode == .write { note(WrittenCode(level: level, code: value)) }
    }

    private mutating func note(_ written: WrittenCode) {
        if writtenCodes?.contains(written) != true { writtenCodes = (writtenCodes ?? []) + [written] }
    }

    package mutating func field(_ value: inout KafkaUUID, from first: Int16 = 0, through last: Int16 = .max) {
        guard has(first, last) else { return }
        integer(&value.high)
        integer(&value.low)
    }

    // MARK: Strings and bytes

    /// Null is read as the empty string, because some clients send it where the specification allows none.
    package mutating func field(_ value: inout String, from first: Int16 = 0, through last: Int16 = .max) {
        var optional: String? = value
        field(&optional, from: first, through: last)
        if mode == .read { value = optional ?? "" }
    }

    /// - Parameter nullableFrom: earlier versions write nil as the empty string.
    package mutating func field(
        _ value: inout String?, from first: Int16 = 0, through last: Int16 = .max, nullableFrom: Int16 = 0
    ) {
        guard has(first, last) else { return }
        guard mode == .read else {
            let text = value ?? (version < nullableFrom ? "" : nil)
            let count = text?.utf8.count
            guard count ?? 0 <= Self.stringBytesMax else { return fail(.invalidLength) }
            writeLength(count, isShort: true)
            if mode == .measure { size += count ?? 0 } else if let text { buffer.writeString(text) }
            return
        }
        guard let count = readLength(isShort: true) else { return value = nil }
        guard count <= Self.stringBytesMax else { return fail(.invalidLength) }
        // Invalid UTF-8 is not repaired, because that would change the name. Unsafe: the bytes are copied during the
        // call.
        value = buffer.withUnsafeReadableBytes { String(wire: UnsafeRawBufferPointer(rebasing: $0[..<count])) }
        if value == nil { fail(.invalidText) }
        buffer.moveReaderIndex(forwardBy: count)
    }

    /// Free text, which names nothing. As in Kafka, bytes that are not UTF-8 are read as U+FFFD.
    package mutating func text(_ value: inout String?, from first: Int16 = 0) {
        guard mode == .read, has(first, .max) else { return field(&value, from: first) }
        guard let count = readLength(isShort: true) else { return value = nil }
        guard count <= Self.stringBytesMax else { return fail(.invalidLength) }
        value = buffer.readString(length: count)
        if value?.utf8.count ?? 0 > Self.stringBytesMax { fail(.invalidLength) }
    }

    /// Bytes or record batches. Null is read as empty.
    package mutating func field(_ value: inout [UInt8], from first: Int16 = 0, through last: Int16 = .max) {
        guard has(first, last) else { return }
        if mode == .read { value = readBytes() ?? [] } else { write(bytes: value) }
    }

    /// Bytes or record batches. They are copied once, between the frame and the array that the log takes or gives.
    package mutating func field(_ value: inout [UInt8]?, from first: Int16 = 0, through last: Int16 = .max) {
        guard has(first, last) else { return }
        if mode == .read { value = readBytes() } else { write(bytes: value) }
    }

    private mutating func readBytes() -> [UInt8]? {
        readLength(isShort: false).flatMap { buffer.readBytes(length: $0) }
    }

    /// The length of record batches that the caller sends itself, at a gap of the frame.
    package mutating func gap(ofBytes count: Int) {
        assert(leavesGaps && mode != .read, "only a frame with gaps can lack its batches")
        writeLength(count, isShort: false)
        if mode == .write { gaps.append(buffer.writerIndex) }
        gapBytes += count
    }

    private mutating func write(bytes value: [UInt8]?) {
        if leavesGaps, let count = value?.count, count > 0 { return gap(ofBytes: count) }
        writeLength(value?.count, isShort: false)
        if mode == .measure { size += value?.count ?? 0 } else if let value { buffer.writeBytes(value) }
    }

    // MARK: Arrays

    package mutating func field(_ value: inout [Int32], from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { array(&value, empty: 0) { $0.field(&$1) } }
    }

    package mutating func field(_ value: inout [Int32]?, from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { nullableArray(&value, empty: 0) { $0.field(&$1) } }
    }

    package mutating func field(_ value: inout [Int64], from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { array(&value, empty: 0) { $0.field(&$1) } }
    }

    package mutating func field(_ value: inout [String], from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { array(&value, empty: "") { $0.field(&$1) } }
    }

    package mutating func field(_ value: inout [String]?, from first: Int16 = 0, through last: Int16 = .max) {
        if has(first, last) { nullableArray(&value, empty: "") { $0.field(&$1) } }
    }

    package mutating func field<Element: KafkaHotStructure>(
        _ value: inout [Element], from first: Int16 = 0, through last: Int16 = .max
    ) {
        if has(first, last) { array(&value, empty: Element()) { $0.structure(&$1) } }
    }

    package mutating func field<Element: KafkaHotStructure>(
        _ value: inout [Element]?, from first: Int16 = 0, through last: Int16 = .max
    ) {
        if has(first, last) { nullableArray(&value, empty: Element()) { $0.structure(&$1) } }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    package mutating func field<Element: KafkaStructure>(
        _ value: inout [Element], from first: Int16 = 0, through last: Int16 = .max
    ) {
        if has(first, last) { array(&value, empty: Element()) { $0.structure(&$1) } }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    package mutating func field<Element: KafkaStructure>(
        _ value: inout [Element]?, from first: Int16 = 0, through last: Int16 = .max
    ) {
        if has(first, last) { nullableArray(&value, empty: Element()) { $0.structure(&$1) } }
    }

    /// A structure's fields, and its tagged fields.
    mutating func structure(_ value: inout some KafkaStructure) {
        level &+= 1
        value.code(&self)
        level &-= 1
        taggedFields()
    }

    /// One byte says whether the structure follows.
    mutating func nullableStructure<Value: KafkaStructure>(_ value: inout Value?) {
        var marker: Int8 = value == nil ? -1 : 1
        field(&marker)
        guard marker >= 0, error == nil else { return value = nil }
        var present = value ?? Value()
        structure(&present)
        value = present
    }

    /// Tagged fields are optional by design. Those that arrive are skipped, and none is sent.
    mutating func taggedFields() {
        guard isFlexible, error == nil else { return }
        guard mode == .read else { return writeVarint(0) }
        var count = readVarint()
        while count > 0, error == nil, spend(elements: 1) {
            _ = readVarint()
            let length = readVarint()
            guard length <= buffer.readableBytes else { return fail(.truncated) }
            buffer.moveReaderIndex(forwardBy: length)
            count -= 1
        }
    }

    /// Null is read as empty, and returns false. An array that has the right count already is read in place.
    @discardableResult
    private mutating func array<Element>(
        _ value: inout [Element], empty: @autoclosure () -> Element, _ code: (inout KafkaCoder, inout Element) -> Void
    ) -> Bool {
        guard mode == .read else {
            writeLength(value.count, isShort: false)
            for var element in value { code(&self, &element) }
            return true
        }
        guard let count = readLength(isShort: false), spend(elements: count) else {
            value = []
            return false
        }
        if value.count != count { value = Array(repeating: empty(), count: count) }
        for index in 0..<count where error == nil { code(&self, &value[index]) }
        return true
    }

    private mutating func nullableArray<Element>(
        _ value: inout [Element]?, empty: Element, _ code: (inout KafkaCoder, inout Element) -> Void
    ) {
        guard mode == .read || value != nil else { return writeLength(nil, isShort: false) }
        var elements = value ?? []
        value = array(&elements, empty: empty, code) ? elements : nil
    }

    // MARK: The encodings

    private func has(_ first: Int16, _ last: Int16) -> Bool { first <= version && version <= last && error == nil }

    private mutating func fail(_ error: KafkaCodingError) { self.error = self.error ?? error }

    private mutating func spend(elements count: Int) -> Bool {
        if count > elementsLeft { fail(.tooManyElements) } else { elementsLeft -= count }
        return error == nil
    }

    private mutating func integer<Value: FixedWidthInteger>(_ value: inout Value) {
        guard mode == .read else { return write(value) }
        if let read: Value = buffer.readInteger() { value = read } else { fail(.truncated) }
    }

    private mutating func write<Value: FixedWidthInteger>(_ value: Value) {
        if mode == .measure { size += MemoryLayout<Value>.size } else { buffer.writeInteger(value) }
    }

    /// A length or a count, which is at most the number of bytes that follow; nil for null and after an error.
    private mutating func readLength(isShort: Bool) -> Int? {
        let length: Int? =
            if isFlexible {
                readVarint() - 1
            } else if isShort {
                buffer.readInteger(as: Int16.self).map { Int($0) }
            } else {
                buffer.readInteger(as: Int32.self).map { Int($0) }
            }
        guard let length, length <= buffer.readableBytes else {
            fail(.truncated)
            return nil
        }
        if length < -1 { fail(.invalidLength) }
        return length >= 0 && error == nil ? length : nil
    }

    /// The length of bytes or of an array whose content has not arrived yet; 0 for null. Throws any earlier error too.
    mutating func lengthAhead(atMost most: Int) throws(KafkaCodingError) -> Int {
        var plain: Int32 = 0
        if !isFlexible { field(&plain) }
        let length = isFlexible ? readVarint() - 1 : Int(plain)
        if let error { throw error }
        guard (-1...most).contains(length) else { throw .invalidLength }
        return max(length, 0)
    }

    private mutating func writeLength(_ length: Int?, isShort: Bool) {
        let length = length ?? -1
        guard length < Int(Int32.max) else { return fail(.invalidLength) }
        if isFlexible { return writeVarint(length + 1) }
        if isShort { write(Int16(length)) } else { write(Int32(length)) }
    }

    /// An unsigned number of at most five bytes; 0 after an error.
    private mutating func readVarint() -> Int {
        var value = 0
        for shift in stride(from: 0, to: 35, by: 7) {
            guard let byte: UInt8 = buffer.readInteger() else {
                fail(.truncated)
                return 0
            }
            value |= Int(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        fail(.invalidLength)
        return 0
    }

    private mutating func writeVarint(_ value: Int) {
        var rest = value
        while rest >= 0x80 {
            write(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        write(UInt8(rest))
    }
}

extension String {
    /// Nil unless the bytes are UTF-8. The general check looks up generic metadata, which ASCII does not need.
    fileprivate init?(wire bytes: UnsafeRawBufferPointer) {
        if bytes.allSatisfy({ $0 < 0x80 }) {
            self.init(decoding: bytes, as: UTF8.self)
        } else {
            self.init(validating: bytes, as: UTF8.self)
        }
    }
}
