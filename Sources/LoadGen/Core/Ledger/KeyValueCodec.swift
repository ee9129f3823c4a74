// The keys and values of the key-value workloads. Both are computed from numbers, so that nothing has to be remembered
// but the number of a key and the version of its value: any byte that comes back can be checked.
import Base
import LabKit

/// Makes and recognises keys and values of one run.
package struct KeyValueCodec: Sendable {
    /// A key is `<8 hex digits of the run><8 hex digits of the key's number>`, and then zeros up to its size.
    package static let keySizes: ClosedRange<Int> = 16...1024
    /// A value begins with the key's number and its version, 4 bytes each. A shorter value could not be identified.
    package static let valueBytesMin = 8
    /// The first key that is written at an offered rate. Lower key numbers belong to kv_write.
    package static let firstOfferedKey: UInt32 = 1 << 24

    package let seed: UInt64
    package let keyBytes: Int
    /// The size of the largest value.
    package let valueBytes: Int
    /// Sizes are spread evenly from this to `valueBytes`.
    private let valueBytesLeast: Int
    private let tag: UInt32
    package let payload: Payload

    package init(seed: UInt64, valueBytes: Int) { self.init(seed: seed, sizes: valueBytes...valueBytes) }

    package init(seed: UInt64, sizes: ClosedRange<Int>, keyBytes: Int = keySizes.lowerBound, payload: Payload? = nil) {
        precondition(sizes.lowerBound >= Self.valueBytesMin, "a value holds at least its key's number and its version")
        (self.seed, self.keyBytes, self.payload) = (seed, keyBytes, payload ?? .random)
        (valueBytesLeast, valueBytes) = (sizes.lowerBound, sizes.upperBound)
        tag = UInt32(truncatingIfNeeded: SeededRandom.mix(seed))
    }

    package func writeKey(_ key: UInt32, into buffer: UnsafeMutableRawBufferPointer) {
        KeyValueCodec.writeKey(key, tag: tag, bytes: keyBytes, into: buffer)
    }

    /// - Parameter tag: the run's tag.
    package static func writeKey(_ key: UInt32, tag: UInt32, bytes: Int, into buffer: UnsafeMutableRawBufferPointer) {
        hexadecimal(tag, into: buffer, at: 0)
        hexadecimal(key, into: buffer, at: 8)
        for place in keySizes.lowerBound..<bytes { buffer[place] = UInt8(ascii: "0") }
    }

    /// The prefix of the run's keys and the suffix of its topics: 8 hexadecimal digits.
    package var tagText: String { String(keyText(0).prefix(8)) }

    package func keyText(_ key: UInt32) -> String {
        String(unsafeUninitializedCapacity: keyBytes) { buffer in
            writeKey(key, into: UnsafeMutableRawBufferPointer(buffer))
            return keyBytes
        }
    }

    package var sizes: ClosedRange<Int> { valueBytesLeast...valueBytes }
    /// The mean bytes of a key and its value.
    package var payloadBytes: Int { keyBytes + (valueBytesLeast + valueBytes) / 2 }
    /// The most bytes that a request needs.
    package var scratchBytes: Int { 2 * keyBytes + valueBytes }

    private func size(key: UInt32, version: UInt32) -> Int {
        guard valueBytesLeast < valueBytes else { return valueBytes }
        return valueBytesLeast + Int(SeededRandom.mix(UInt64(key) << 32 | UInt64(version)) % UInt64(sizes.count))
    }

    private func written(_ key: UInt32, in scratch: UnsafeMutableRawBufferPointer) -> UnsafeRawBufferPointer {
        writeKey(key, into: scratch)
        return UnsafeRawBufferPointer(rebasing: scratch[..<keyBytes])
    }

    package func get(_ key: UInt32, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        .get(key: written(key, in: scratch))
    }

    package func put(
        _ key: UInt32, version: UInt32, expirySeconds: Int = 0, in scratch: UnsafeMutableRawBufferPointer
    ) -> Request {
        let value = UnsafeMutableRawBufferPointer(
            rebasing: scratch[keyBytes..<keyBytes + size(key: key, version: version)])
        writeValue(key: key, version: version, into: value)
        return .put(key: written(key, in: scratch), value: UnsafeRawBufferPointer(value), expirySeconds: expirySeconds)
    }

    package func delete(_ key: UInt32, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        .delete(keys: written(key, in: scratch), keyBytes: keyBytes)
    }

    package func scan(_ keys: Range<UInt32>, limit: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        let end = written(keys.upperBound, in: UnsafeMutableRawBufferPointer(rebasing: scratch[keyBytes...]))
        return .scan(key: written(keys.lowerBound, in: scratch), end: end, limit: limit)
    }

    /// The number of the key that a value says it belongs to.
    package func claimedKey(of value: UnsafeRawBufferPointer) -> UInt32? {
        value.count >= Self.valueBytesMin ? UInt32(littleEndian: value.loadUnaligned(as: UInt32.self)) : nil
    }

    /// Fills `buffer` with the value of a version.
    package func writeValue(key: UInt32, version: UInt32, into buffer: UnsafeMutableRawBufferPointer) {
        buffer.storeBytes(of: key.littleEndian, toByteOffset: 0, as: UInt32.self)
        buffer.storeBytes(of: version.littleEndian, toByteOffset: 4, as: UInt32.self)
        payload.fill(buffer, from: Self.valueBytesMin, seed: random(key: key, version: version))
    }

    private func random(key: UInt32, version: UInt32) -> SeededRandom {
        SeededRandom(seed: seed, stream: UInt64(key) << 32 | UInt64(version))
    }

    /// Returns the version if `bytes` exactly matches a value that this run generates for `key`.
    package func version(of key: UInt32, in bytes: UnsafeRawBufferPointer) -> UInt32? {
        guard claimedKey(of: bytes) == key else { return nil }
        let version = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
        guard bytes.count == size(key: key, version: version) else { return nil }
        return payload.matches(bytes, from: Self.valueBytesMin, seed: random(key: key, version: version))
            ? version : nil
    }

    private static func hexadecimal(_ value: UInt32, into buffer: UnsafeMutableRawBufferPointer, at offset: Int) {
        var value = value
        for position in stride(from: 7, through: 0, by: -1) {
            let digit = UInt8(truncatingIfNeeded: value & 0xF)
            buffer[offset + position] = digit < 10 ? 48 + digit : 87 + digit
            value >>= 4
        }
    }
}
