// The arithmetic of Redis's INCRBYFLOAT on x86: `strtold`, one addition of 80-bit floats, and `%.17Lf` without trailing
// zeros. It is done with integers, because `long double` is another type on Arm and replicas must store equal bytes.

/// A number of the x87's extended format: `significand` times 2 to the power of `exponent`, or an infinity.
struct ExtendedFloat {
    private var isNegative: Bool = false
    private var isInfinite: Bool = false
    private var significand: Natural = Natural()
    private var exponent: Int = 0

    static let zero: ExtendedFloat = ExtendedFloat()

    private static let significandBits: Int = 64
    /// The smallest subnormal number is 2 to this power.
    private static let exponentMin: Int = -16_445
    /// Finite numbers are below 2 to this power.
    private static let exponentMax: Int = 16_384
    /// No number has a digit this far from the point, in base 10.
    private static let decimalPlacesMax: Int = 5000
    private static let textBytesMax: Int = 5119
    private static let printedDecimals: Int = 17

    private init() {}

    /// The work of computing with a number, in reads of a row. It grows with the digits and with the exponent.
    static func cost(of text: [UInt8]) -> Int {
        guard text.count <= textBytesMax else { return 0 }
        let power = text.lastIndex { "eEpP".utf8.contains($0) }.flatMap {
            readExponent(text[$0...], after: text[$0])
        }
        return (text.count + min(abs(power ?? 0), decimalPlacesMax)) / 4
    }

    /// Reads a decimal or hexadecimal number, or an infinity. Nil for anything else, blanks included, and for a number
    /// that is too large for the format or so small that it would become 0.
    init?(text: [UInt8]) {
        guard text.count <= Self.textBytesMax else { return nil }
        var rest = text.map { (0x41...0x5A).contains($0) ? $0 | 0x20 : $0 }[...]
        isNegative = Self.readSign(&rest)
        if rest.elementsEqual("inf".utf8) || rest.elementsEqual("infinity".utf8) {
            isInfinite = true
            return
        }
        let isHexadecimal = rest.starts(with: "0x".utf8)
        if isHexadecimal { rest.removeFirst(2) }
        guard let decimals = readSignificand(&rest, radix: isHexadecimal ? 16 : 10),
            let power = Self.readExponent(rest, after: UInt8(ascii: isHexadecimal ? "p" : "e"))
        else { return nil }
        guard !significand.isZero else { return }
        if isHexadecimal {
            exponent = power - 4 * decimals
        } else {
            guard scale(byPowerOfTen: power - decimals) else { return nil }
        }
        round()
        guard !isInfinite, !significand.isZero else { return nil }
    }

    /// The rounded sum; nil unless it is finite.
    func adding(_ other: ExtendedFloat) -> ExtendedFloat? {
        guard !isInfinite, !other.isInfinite else { return nil }
        var sum = aligned(with: other)
        var smaller = other.aligned(with: self)
        if sum.significand < smaller.significand { swap(&sum, &smaller) }
        sum.significand.add(smaller.significand, negated: sum.isNegative != smaller.isNegative)
        sum.round()
        return sum.isInfinite ? nil : sum
    }

    /// A finite number with at most 17 decimals and no exponent. Zero has no sign.
    var text: [UInt8] {
        var scaled = significand
        scaled.multiply(byPowerOfTen: Self.printedDecimals)
        if exponent >= 0 { scaled.shiftLeft(by: exponent) } else { scaled.shiftRightRounding(by: -exponent) }
        var text = scaled.digits(atLeast: Self.printedDecimals + 1)
        text.insert(UInt8(ascii: "."), at: text.count - Self.printedDecimals)
        while text.last == UInt8(ascii: "0") { text.removeLast() }
        if text.last == UInt8(ascii: ".") { text.removeLast() }
        return isNegative && !scaled.isZero ? [UInt8(ascii: "-")] + text : text
    }

    /// The same number with the lower of the two exponents.
    private func aligned(with other: ExtendedFloat) -> ExtendedFloat {
        var aligned = self
        aligned.exponent = min(exponent, other.exponent)
        aligned.significand.shiftLeft(by: exponent - aligned.exponent)
        return aligned
    }

    /// Rounds to the nearest number of the format.
    private mutating func round() {
        let excess = max(significand.bitCount - Self.significandBits, Self.exponentMin - exponent)
        if excess > 0 {
            significand.shiftRightRounding(by: excess)
            exponent += excess
        }
        isInfinite = significand.bitCount + exponent > Self.exponentMax
    }

    /// Returns false if the result is far outside the format.
    private mutating func scale(byPowerOfTen power: Int) -> Bool {
        guard power <= Self.decimalPlacesMax, power >= -Self.decimalPlacesMax - Self.textBytesMax else { return false }
        guard power < 0 else {
            significand.multiply(byPowerOfTen: power)
            return true
        }
        // A power of ten has fewer than 10/3 bits a digit, so the quotient has more bits than rounding keeps. One more
        // bit below them records a remainder, which decides a tie.
        let shift = Self.significandBits + 4 + -power * 10 / 3
        significand.shiftLeft(by: shift)
        let isInexact = significand.divide(byPowerOfTen: -power)
        significand.multiply(by: 2, adding: isInexact ? 1 : 0)
        exponent = -shift - 1
        return true
    }

    /// Reads digits with at most one point. Returns how many follow the point; nil if there are no digits at all.
    private mutating func readSignificand(_ rest: inout ArraySlice<UInt8>, radix: UInt32) -> Int? {
        var count = 0
        var point: Int?
        while let byte = rest.first {
            if byte == UInt8(ascii: "."), point == nil {
                point = count
            } else if let digit = Self.digit(byte, radix: radix) {
                significand.multiply(by: radix, adding: digit)
                count += 1
            } else {
                break
            }
            rest.removeFirst()
        }
        return count == 0 ? nil : count - (point ?? count)
    }

    /// The exponent that makes up all of `text`; 0 for no text. A huge one is cut to one that is still out of range.
    private static func readExponent(_ text: ArraySlice<UInt8>, after letter: UInt8) -> Int? {
        var rest = text
        guard let first = rest.popFirst() else { return 0 }
        let isNegative = readSign(&rest)
        guard first == letter, !rest.isEmpty else { return nil }
        var power = 0
        for byte in rest {
            guard let digit = digit(byte, radix: 10) else { return nil }
            power = min(power * 10 + Int(digit), 1_000_000)
        }
        return isNegative ? -power : power
    }

    /// Skips a sign, and returns whether it was a minus.
    private static func readSign(_ rest: inout ArraySlice<UInt8>) -> Bool {
        guard rest.first == UInt8(ascii: "-") || rest.first == UInt8(ascii: "+") else { return false }
        return rest.removeFirst() == UInt8(ascii: "-")
    }

    private static func digit(_ byte: UInt8, radix: UInt32) -> UInt32? {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(byte - UInt8(ascii: "0"))
        case UInt8(ascii: "a")...UInt8(ascii: "f") where radix == 16: UInt32(byte - UInt8(ascii: "a")) + 10
        default: nil
        }
    }
}
