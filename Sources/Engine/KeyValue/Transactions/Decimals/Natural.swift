// Natural numbers of any size, with just the operations that exact conversions between bases 2 and 10 need.

struct Natural: Comparable {
    /// Digits of base 2^32, the lowest first. The last one is not 0.
    private var limbs: [UInt32] = []

    var isZero: Bool { limbs.isEmpty }

    var bitCount: Int { limbs.last.map { 32 * limbs.count - $0.leadingZeroBitCount } ?? 0 }

    static func < (left: Natural, right: Natural) -> Bool {
        guard left.limbs.count == right.limbs.count else { return left.limbs.count < right.limbs.count }
        return left.limbs.reversed().lexicographicallyPrecedes(right.limbs.reversed())
    }

    mutating func multiply(by factor: UInt32, adding addend: UInt32 = 0) {
        var carry = UInt64(addend)
        for index in limbs.indices {
            carry += UInt64(limbs[index]) * UInt64(factor)
            limbs[index] = UInt32(truncatingIfNeeded: carry)
            carry >>= 32
        }
        if carry != 0 { limbs.append(UInt32(carry)) }
    }

    /// Rounds down, and returns the remainder.
    mutating func divide(by divisor: UInt32) -> UInt32 {
        var remainder: UInt32 = 0
        for index in limbs.indices.reversed() {
            (limbs[index], remainder) = divisor.dividingFullWidth((high: remainder, low: limbs[index]))
        }
        trim()
        return remainder
    }

    mutating func multiply(byPowerOfTen exponent: Int) {
        for done in stride(from: 0, to: exponent, by: 9) { multiply(by: Self.powerOfTen(min(9, exponent - done))) }
    }

    /// Rounds down, and returns whether there was a remainder.
    mutating func divide(byPowerOfTen exponent: Int) -> Bool {
        var isInexact = false
        for done in stride(from: 0, to: exponent, by: 9) {
            if divide(by: Self.powerOfTen(min(9, exponent - done))) != 0 { isInexact = true }
        }
        return isInexact
    }

    mutating func shiftLeft(by bits: Int) {
        guard !isZero else { return }
        multiply(by: 1 << UInt32(bits % 32))
        limbs.insert(contentsOf: repeatElement(0, count: bits / 32), at: 0)
    }

    /// Divides by 2^bits, with `bits` above 0, and rounds to the nearest number. A tie goes to the even one.
    mutating func shiftRightRounding(by bits: Int) {
        let dropped = min(limbs.count, (bits - 1) / 32)
        var isAboveHalf = limbs.prefix(dropped).contains { $0 != 0 }
        limbs.removeFirst(dropped)
        if divide(by: 1 << UInt32((bits - 1) % 32)) != 0 { isAboveHalf = true }
        let hasHalf = divide(by: 2) == 1
        let isOdd = !(limbs.first ?? 0).isMultiple(of: 2)
        if hasHalf, isAboveHalf || isOdd { multiply(by: 1, adding: 1) }
    }

    /// Adds `other`, or subtracts it. It must not be the larger of the two.
    mutating func add(_ other: Natural, negated: Bool) {
        var carry: Int64 = 0
        for index in limbs.indices {
            let term = index < other.limbs.count ? Int64(other.limbs[index]) : 0
            carry += Int64(limbs[index]) + (negated ? -term : term)
            limbs[index] = UInt32(truncatingIfNeeded: carry)
            carry >>= 32
        }
        limbs.append(UInt32(carry))
        trim()
    }

    /// The decimal digits as ASCII, with leading zeros if there are fewer than `count`.
    func digits(atLeast count: Int) -> [UInt8] {
        let zero = UInt8(ascii: "0")
        var rest = self
        var digits: [UInt8] = []
        while !rest.isZero || digits.count < count {
            var group = rest.divide(by: Self.powerOfTen(9))
            for _ in 0..<9 {
                digits.append(zero + UInt8(group % 10))
                group /= 10
            }
        }
        while digits.count > count, digits.last == zero { digits.removeLast() }
        return digits.reversed()
    }

    private static func powerOfTen(_ exponent: Int) -> UInt32 {
        repeatElement(10, count: exponent).reduce(1, *)
    }

    private mutating func trim() {
        while limbs.last == 0 { limbs.removeLast() }
    }
}
