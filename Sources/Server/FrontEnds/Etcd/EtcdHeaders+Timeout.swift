// The field `grpc-timeout`, which gRPC calls and requests of the JSON gateway share.

extension EtcdHeaders {
    /// Parses up to eight digits and a unit; nil for anything else.
    package static func nanoseconds(ofTimeout text: String) -> UInt64? {
        guard (2...9).contains(text.utf8.count), let last = text.utf8.last else { return nil }
        var amount: UInt64 = 0
        for byte in text.utf8.dropLast() {
            let digit: UInt8 = byte &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            amount = amount * 10 + UInt64(digit)
        }
        let unit: UInt64
        switch Unicode.Scalar(last) {
        case "H": unit = 3_600_000_000_000
        case "M": unit = 60_000_000_000
        case "S": unit = 1_000_000_000
        case "m": unit = 1_000_000
        case "u": unit = 1_000
        case "n": unit = 1
        default: return nil
        }
        let (product, overflow) = amount.multipliedReportingOverflow(by: unit)
        return overflow ? .max : product
    }
}
