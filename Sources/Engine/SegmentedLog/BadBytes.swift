// Tells damage from a torn write, where the bytes themselves allow that. A power cut leaves each sector old or new, or
// new at only one of its ends. It must never be taken for damage: in doubt, the write was torn. This file does no I/O.
import CEngine

/// The bytes of a frame or of a journal's batch whose checksum does not match.
struct BadBytes {
    /// The smallest unit in which a disk writes.
    static let sectorBytes: Int = 512
    /// CRC-32C's polynomial, with the lowest power in the highest bit.
    private static let polynomial: UInt32 = 0x82F6_3B78

    private let bytes: [UInt8]
    /// The place of the first byte within its sector.
    private let shift: Int
    /// The checksum covers the bytes from here on. The header before them is intact.
    private let bodyStart: Int
    /// The difference between the stored and the actual checksum. It depends only on which bits are wrong.
    private let syndrome: UInt32

    init(_ bytes: [UInt8], at position: UInt64, bodyStart: Int, checksum: UInt32) {
        (self.bytes, self.bodyStart, shift) = (bytes, bodyStart, Int(position % UInt64(Self.sectorBytes)))
        // Unsafe: the buffer is only read during the call.
        syndrome = bytes[bodyStart...].withUnsafeBytes { checksum ^ strata_crc32c(0, $0.baseAddress, $0.count) }
    }

    /// The place and the mask of the bit whose flip would explain the checksum, if there is one.
    ///
    /// Other errors look like that by chance, once in 2^32 times for each bit of the body.
    /// - Complexity: O(bits of the body).
    var flippedBit: (offset: Int, mask: UInt8)? {
        var found: (offset: Int, mask: UInt8)?
        forEachBit { offset, mask, effect in
            if effect == syndrome { found = (offset, mask) }
        }
        return found
    }

    /// Whether no interrupted write over zeros can have left these bytes.
    /// - Parameter holeBytes: see ``gaps(in:shift:holeBytes:)``.
    /// - Complexity: O(bits of the body), or O(bytes) if a sector is blank.
    func isDamageOverZeros(holeBytes: Int) -> Bool {
        let size = Self.sectorBytes
        let hasBlankSector = stride(from: -shift, to: bytes.count, by: size).contains { start in
            bytes[max(start, 0)..<min(start + size, bytes.count)].allSatisfy { $0 == 0 }
        }
        if hasBlankSector { return false }
        let isGap = Self.gaps(in: bytes, shift: shift, holeBytes: holeBytes)
        // The checksum is linear. So the gaps explain it only if the syndrome is a sum of their bits' effects. Gaussian
        // elimination keeps one such sum for each leading bit.
        var sums = [UInt32](repeating: 0, count: UInt32.bitWidth)
        func rest(of value: UInt32) -> UInt32 {
            var value = value
            while value != 0, sums[value.leadingZeroBitCount] != 0 { value ^= sums[value.leadingZeroBitCount] }
            return value
        }
        forEachBit { offset, _, effect in
            guard isGap[offset], case let sum = rest(of: effect), sum != 0 else { return }
            sums[sum.leadingZeroBitCount] = sum
        }
        if rest(of: syndrome) != 0 { return true }
        // Four bytes of gaps explain any checksum. One flipped bit elsewhere is then the far likelier cause.
        return flippedBit.map { !isGap[$0.offset] } ?? false
    }

    /// Marks the zeros that may stand for unwritten bytes: runs that reach an end of the bytes or of a sector.
    /// - Parameters:
    ///   - shift: the place of the first byte within its sector.
    ///   - holeBytes: runs of this length count anywhere, because a copy in memory does not go in order.
    static func gaps(in bytes: [UInt8], shift: Int, holeBytes: Int) -> [Bool] {
        var isGap = [Bool](repeating: false, count: bytes.count)
        var start = 0
        for end in 0...bytes.count where end == bytes.count || bytes[end] != 0 {
            // The run touches a sector's edge if the bytes on its two sides lie in different sectors.
            let isAtEdge =
                start == 0 || end == bytes.count || (shift + start - 1) / sectorBytes != (shift + end) / sectorBytes
            if isAtEdge || end - start >= holeBytes { for place in start..<end { isGap[place] = true } }
            start = end + 1
        }
        return isGap
    }

    /// Finds the bit whose flip makes `isValid` true, and returns the place of its byte and the mended header.
    static func mend(header: [UInt8], isValid: ([UInt8]) -> Bool) -> (offset: Int, bytes: [UInt8])? {
        for bit in 0..<8 * header.count {
            var bytes = header
            bytes[bit / 8] ^= 1 << UInt8(bit % 8)
            if isValid(bytes) { return (bit / 8, bytes) }
        }
        return nil
    }

    /// Calls `body` with each bit of the body, and with the change of the checksum that its flip causes.
    private func forEachBit(_ body: (_ offset: Int, _ mask: UInt8, _ effect: UInt32) -> Void) {
        var (bit, effect) = (8 * bytes.count, UInt32(1))
        while bit > 8 * bodyStart {
            bit -= 1
            effect = (effect >> 1) ^ (effect & 1 == 0 ? 0 : Self.polynomial)
            body(bit / 8, 1 << UInt8(bit % 8), effect)
        }
    }
}
