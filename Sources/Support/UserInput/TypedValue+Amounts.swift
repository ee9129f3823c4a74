// Sizes and counts. The units are those of SI and IEC, in any letter case: k and kB are 1000, Ki and KiB are 1024.

extension TypedValue {
    private static let countUnits: [String: UInt128] = [
        "": 1, "k": 1_000, "m": 1_000_000, "g": 1_000_000_000, "t": 1_000_000_000_000,
    ]
    private static let byteUnits: [String: UInt128] = {
        var units: [String: UInt128] = ["": 1, "b": 1, "byte": 1, "bytes": 1]
        var (decimal, binary): (UInt128, UInt128) = (1, 1)
        for letter in ["k", "m", "g", "t", "p"] {
            (decimal, binary) = (decimal * 1000, binary * 1024)
            (units[letter], units[letter + "b"]) = (decimal, decimal)
            (units[letter + "i"], units[letter + "ib"]) = (binary, binary)
        }
        return units
    }()

    /// Parses a size such as `1GiB`, `1gb`, `512k` or `64 MiB`. A bare number counts bytes.
    ///
    /// `k`, `M`, `G`, `T` and `P`, with or without `B`, are powers of 1000. With an `i` they are powers of 1024. A
    /// fraction of such a unit is rounded down to whole bytes.
    package static func bytes(_ text: String) throws(InputError) -> UInt64 {
        try amount(text, units: byteUnits, roundsDown: true, expected: "a size such as 4096, 512kB or 1GiB")
    }

    /// Parses a whole number such as `10k`, `1.5M`, `1_000` or `1e6`.
    package static func count(_ text: String) throws(InputError) -> UInt64 {
        try amount(text, units: countUnits, roundsDown: false, expected: "a number such as 500, 10k or 1.5M")
    }

    private static func amount(
        _ text: String, units: [String: UInt128], roundsDown: Bool, expected: String
    ) throws(InputError) -> UInt64 {
        let terms = try Quantity.terms(of: text, expected: expected)
        let number = terms[0]
        guard let factor = terms.count == 1 ? units[number.unit] : powerOfTen(in: terms) else {
            throw InputError("\(quoted(text)) is not \(expected)")
        }
        if number.isAmbiguous { throw ambiguousPoint(in: text) }
        guard let product = number.times(factor),
            let value: UInt64 = UInt64(exactly: product.value)
        else { throw InputError("\(quoted(text)) is too large") }
        guard product.isExact || roundsDown && factor > 1 else {
            throw InputError("\(quoted(text)) is not a whole number")
        }
        return value
    }

    /// The factor of a number with an exponent, such as `1e6`; nil for any other terms.
    private static func powerOfTen(in terms: [Quantity]) -> UInt128? {
        guard terms.count == 2, terms[0].unit == "e", terms[1].unit.isEmpty,
            let exponent: (value: UInt128, isExact: Bool) = terms[1].times(1), exponent.isExact, exponent.value <= 30
        else { return nil }
        return (0..<Int(exponent.value)).reduce(1) { (power: UInt128, _: Int) in power * 10 }
    }

    static func ambiguousPoint(in text: String) -> InputError {
        InputError("\(quoted(text)) has a point that may mark a fraction or thousands; write 1.5 or 1500")
    }
}
