// Formats numbers for people: digits in groups of three, and fewer decimals for larger values.

/// Texts of numbers for tables and progress lines.
public enum NumberText {
    /// Formats an integer in groups of three digits: `1 204 331`.
    public static func grouped(_ value: UInt64) -> String {
        let digits = String(value)
        var text = ""
        for (index, digit) in digits.enumerated() {
            if index > 0, (digits.count - index) % 3 == 0 { text += " " }
            text.append(digit)
        }
        return text
    }

    /// A rate or count of at least zero, rounded to a whole number above ten.
    public static func rate(_ value: Double) -> String {
        guard value >= 0, let whole = UInt64(exactly: value.rounded()) else { return "–" }
        return value >= 10 ? grouped(whole) : fixed(value, 1)
    }

    /// Three significant digits, as many as one run can support: `0.0115`, `4.92`, `23 400`, `1.06 M`.
    package static func threeDigits(_ value: Double) -> String {
        guard value >= 1e-9, value < 1e15 else { return value == 0 ? "0" : "–" }
        if value >= 999_500 { return threeDigits(value / 1e6) + " M" }
        var (scaled, decimals, step) = (value, 0, 1.0)
        while scaled < 99.95 { (scaled, decimals) = (scaled * 10, decimals + 1) }
        while value / step >= 999.5 { step *= 10 }
        return decimals > 0 ? fixed(value, decimals) : grouped(UInt64((value / step).rounded() * step))
    }

    /// A count with its noun: `1 client`, `64 clients`, `2 batches`.
    public static func counted(_ count: Int, _ noun: String) -> String {
        "\(count) \(noun)\(count == 1 ? "" : noun.hasSuffix("ch") ? "es" : "s")"
    }

    /// An estimated duration, no more exact than an estimate is: `25 s`, `3 min`, `1.5 h`.
    public static func roughly(seconds: Double) -> String {
        if seconds < 88 { return fixed(max(5, (seconds / 5).rounded() * 5), 0) + " s" }
        return seconds < 5400 ? fixed((seconds / 60).rounded(.up), 0) + " min" : fixed(seconds / 3600, 1) + " h"
    }

    /// Seconds as milliseconds: `0.115`, `4.92`, `391`.
    public static func milliseconds(_ seconds: Double?) -> String {
        guard let seconds, seconds.isFinite else { return "–" }
        let value = seconds * 1000
        return fixed(value, value < 1 ? 3 : value < 10 ? 2 : value < 100 ? 1 : 0)
    }

    /// A whole number from ten on, and two significant digits below: `1 204`, `3.1`, `0.00078`, `0`.
    static func significant(_ value: Double?) -> String {
        guard let value, value >= 0, value < 1e15 else { return "–" }
        if value == 0 { return "0" }
        if value >= 1 { return rate(value) }
        guard let zeros = [0.1, 0.01, 0.001, 0.0001, 0.00001].firstIndex(where: { value >= $0 }) else {
            return "<0.00001"
        }
        return fixed(value, zeros + 2)
    }

    /// Formats a number with `digits` digits after the point. Returns `–` for NaN, for magnitudes from 10¹⁵ on,
    /// and if all digits together do not fit in 64 bits.
    public static func fixed(_ value: Double, _ digits: Int) -> String {
        guard value.isFinite, abs(value) < 1e15 else { return "–" }
        var scale = 1.0
        for _ in 0..<digits { scale *= 10 }
        guard let scaled = UInt64(exactly: (abs(value) * scale).rounded()), scale < 1e20 else { return "–" }
        let sign = value < 0 && scaled > 0 ? "-" : ""
        if digits == 0 { return sign + String(scaled) }
        let whole = scaled / UInt64(scale)
        let fraction = String(scaled % UInt64(scale))
        return sign + String(whole) + "." + String(repeating: "0", count: digits - fraction.count) + fraction
    }
}
