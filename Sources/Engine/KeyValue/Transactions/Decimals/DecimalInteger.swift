// Decimal numbers as Redis reads them (`string2ll`): one spelling for each number. `+5`, `05`, `-0`, blanks and numbers
// beyond 64 bits are no integers. It must never trap, whatever the bytes.

/// The integers in commands, and in the values that increments store.
package enum DecimalInteger {
    /// Reads all of `bytes`; nil when they are not exactly one integer.
    package static func signed(_ bytes: UnsafeRawBufferPointer) -> Int64? {
        guard bytes.first == UInt8(ascii: "-") else { return unsigned(bytes).flatMap(Int64.init(exactly:)) }
        guard let magnitude = unsigned(.init(rebasing: bytes.dropFirst())), magnitude > 0 else { return nil }
        if magnitude == Int64.min.magnitude { return .min }
        return Int64(exactly: magnitude).map { -$0 }
    }

    /// As ``signed(_:)``, without a sign.
    package static func unsigned(_ bytes: UnsafeRawBufferPointer) -> UInt64? {
        guard let first = bytes.first else { return nil }
        if first == UInt8(ascii: "0"), bytes.count > 1 { return nil }
        var value: UInt64 = 0
        for byte in bytes {
            guard byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") else { return nil }
            let (tenfold, isTooLarge) = value.multipliedReportingOverflow(by: 10)
            let (sum, isTooLargeStill) = tenfold.addingReportingOverflow(UInt64(byte - UInt8(ascii: "0")))
            guard !isTooLarge, !isTooLargeStill else { return nil }
            value = sum
        }
        return value
    }

    /// Lends a number's text.
    @inline(__always)  // so that the memory lies on the stack
    static func withText(
        of number: Int64, _ body: (UnsafeRawBufferPointer) throws(KeyspaceError) -> Void
    ) throws(KeyspaceError) {
        // Unsafe: 20 bytes hold a sign and 19 digits, and only those that were written are lent.
        try withUnsafeTemporaryAllocation(byteCount: 20, alignment: 1) { (text) throws(KeyspaceError) in
            var (start, rest) = (text.count, number.magnitude)
            repeat {
                start -= 1
                (text[start], rest) = (UInt8(ascii: "0") + UInt8(rest % 10), rest / 10)
            } while rest > 0
            if number < 0 {
                start -= 1
                text[start] = UInt8(ascii: "-")
            }
            try body(UnsafeRawBufferPointer(rebasing: text[start...]))
        }
    }
}
