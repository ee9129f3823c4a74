// Decodes text as editors and shells save it. The first bytes decide the encoding, so the result does not depend on how
// the input is cut into chunks.

/// Converts input that arrives in chunks to UTF-8 without a byte order mark (BOM).
///
/// UTF-16 is recognised by its BOM, or by four Latin characters at the start. All other bytes pass unchanged.
package struct TextStream: Sendable {
    private enum Encoding: Equatable, Sendable {
        case unchanged
        case utf16(isBigEndian: Bool)
        case utf32
    }

    /// The UTF-32 mark comes before the UTF-16 mark with which it begins.
    private static let marks: [(bytes: [UInt8], encoding: Encoding)] = [
        ([0xef, 0xbb, 0xbf], .unchanged), ([0xff, 0xfe, 0, 0], .utf32), ([0, 0, 0xfe, 0xff], .utf32),
        ([0xff, 0xfe], .utf16(isBigEndian: false)), ([0xfe, 0xff], .utf16(isBigEndian: true)),
    ]
    /// The bytes that show UTF-16 without a BOM.
    private static let sampleBytes: Int = 8

    /// Nil until enough bytes have arrived.
    private var encoding: Encoding?
    /// The first bytes while the encoding is unknown; later the start of an unfinished UTF-16 character.
    private var pending: [UInt8] = []

    package init() {}

    /// Adds a chunk, and returns the text that is complete so far.
    /// - Throws: ``InputError`` for UTF-32, and for damaged UTF-16.
    package mutating func append(_ bytes: [UInt8]) throws(InputError) -> [UInt8] {
        pending = pending.isEmpty ? bytes : pending + bytes
        return try drain(isAtEnd: false)
    }

    /// Ends the input, and returns the rest of the text.
    package mutating func finish() throws(InputError) -> [UInt8] {
        let text = try drain(isAtEnd: true)
        guard pending.isEmpty else {
            throw InputError("the text is UTF-16 and ends in the middle of a character; save it as UTF-8")
        }
        return text
    }

    private mutating func drain(isAtEnd: Bool) throws(InputError) -> [UInt8] {
        if encoding == nil { detectEncoding(isAtEnd: isAtEnd) }
        switch encoding {
        case nil: return []
        case .unchanged?:
            defer { pending = [] }
            return pending
        case .utf16(let isBigEndian)?: return try drainUTF16(isBigEndian: isBigEndian)
        case .utf32?: throw InputError("the text is UTF-32; save it as UTF-8")
        }
    }

    /// Sets `encoding` and removes the BOM, unless more bytes could change the answer.
    private mutating func detectEncoding(isAtEnd: Bool) {
        for mark in Self.marks {
            if pending.starts(with: mark.bytes) {
                pending.removeFirst(mark.bytes.count)
                encoding = mark.encoding
                return
            }
            if !isAtEnd, mark.bytes.starts(with: pending) { return }
        }
        let sample = pending.prefix(Self.sampleBytes)
        for isBigEndian in [false, true] where Self.isLatinUTF16(sample, isBigEndian: isBigEndian) {
            if sample.count < Self.sampleBytes, !isAtEnd { return }
            guard sample.count >= 4, sample.count % 2 == 0 else { break }
            encoding = .utf16(isBigEndian: isBigEndian)
            return
        }
        encoding = .unchanged
    }

    private static func isLatinUTF16(_ sample: ArraySlice<UInt8>, isBigEndian: Bool) -> Bool {
        sample.enumerated().allSatisfy { (index: Int, byte: UInt8) -> Bool in
            if (index % 2 == 0) == isBigEndian { return byte == 0 }
            return (0x20...0x7e).contains(byte) || byte >= 0xa0 || byte == 0x09 || byte == 0x0a || byte == 0x0d
        }
    }

    private mutating func drainUTF16(isBigEndian: Bool) throws(InputError) -> [UInt8] {
        let bytes = pending
        func unit(at index: Int) -> UInt32 {
            let (first, second) = (UInt32(bytes[index]), UInt32(bytes[index + 1]))
            return isBigEndian ? first << 8 | second : second << 8 | first
        }
        var text: [UInt8] = []
        text.reserveCapacity(bytes.count / 2)
        var position = 0
        while position + 2 <= bytes.count {
            var code = unit(at: position)
            if (0xd800..<0xdc00).contains(code) {
                guard position + 4 <= bytes.count else { break }
                position += 2
                let low = unit(at: position)
                if (0xdc00..<0xe000).contains(low) { code = 0x10000 + (code - 0xd800) << 10 + (low - 0xdc00) }
            }
            guard let scalar = Unicode.Scalar(code) else {
                throw InputError("the text is UTF-16 with half of a surrogate pair; save it as UTF-8")
            }
            UTF8.encode(scalar) { text.append($0) }
            position += 2
        }
        pending = Array(bytes[position...])
        return text
    }
}
