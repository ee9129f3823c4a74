// A decimal number with the unit after it. The arithmetic is exact, because a Double can't hold every 64-bit number.

/// One term of a typed value, such as `1.5h` or `64 MiB`.
struct Quantity {
    /// The longest text of a number with its unit. A longer text is refused.
    private static let textBytesMax: Int = 128

    private let integer: String
    private let fraction: String
    /// In lower case; empty for a bare number.
    let unit: String

    /// Whether the point may as well separate thousands, as in `1.000`.
    var isAmbiguous: Bool { fraction.count == 3 && (1...3).contains(integer.count) && integer.first != "0" }

    /// Splits a text into its terms: `1m30s` has two.
    /// - Parameter expected: what the text should be, with examples, for the error.
    static func terms(of text: String, expected: String) throws(InputError) -> [Quantity] {
        let quoted = TypedValue.quoted(text)
        let unknown = InputError("\(quoted) is not \(expected)")
        var rest: Substring = TypedValue.trimmed(text).lowercased()[...]
        guard !rest.isEmpty, rest.utf8.count <= textBytesMax else { throw unknown }
        if rest.hasPrefix("-") { throw InputError("\(quoted) is negative") }
        if rest.contains(",") {
            throw InputError("\(quoted) has a comma, which may mark a fraction or thousands; write 1.5 or 1500")
        }
        if rest.hasPrefix("+") { rest.removeFirst() }
        var terms: [Quantity] = []
        repeat {
            let integer = digits(from: &rest)
            var fraction = ""
            if rest.hasPrefix(".") {
                rest.removeFirst()
                fraction = digits(from: &rest)
            }
            guard !integer.isEmpty || !fraction.isEmpty else { throw unknown }
            rest = rest.drop(while: \.isWhitespace)
            let unit: Substring = rest.prefix(while: \.isLetter)
            rest = rest[unit.endIndex...].drop(while: \.isWhitespace)
            terms.append(Quantity(integer: integer, fraction: fraction, unit: String(unit)))
        } while !rest.isEmpty
        return terms
    }

    /// Multiplies the number by `factor`, rounding down. Returns nil on overflow.
    func times(_ factor: UInt128) -> (value: UInt128, isExact: Bool)? {
        // Long multiplication, from the last digit of the fraction.
        var carry: UInt128 = 0
        var isExact = true
        guard factor <= UInt128.max / 10, let whole = UInt128("0" + integer) else { return nil }
        for digit in fraction.utf8.reversed() {
            let sum = UInt128(digit - UInt8(ascii: "0")) * factor + carry
            isExact = isExact && sum % 10 == 0
            carry = sum / 10
        }
        let product = whole.multipliedReportingOverflow(by: factor)
        guard !product.overflow, carry <= UInt128.max - product.partialValue else { return nil }
        return (product.partialValue + carry, isExact)
    }

    /// Removes the leading digits from `rest` and returns them. An underscore may stand between two digits.
    private static func digits(from rest: inout Substring) -> String {
        func isDigit(_ character: Character?) -> Bool { character?.isASCII == true && character?.isNumber == true }
        var digits = ""
        while isDigit(rest.first) {
            digits.append(rest.removeFirst())
            if rest.first == "_", isDigit(rest.dropFirst().first) { rest.removeFirst() }
        }
        return digits
    }
}
