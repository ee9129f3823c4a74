// Durations and points in time. Durations are added up in attoseconds, the unit of `Duration`.
import Foundation

extension TypedValue {
    private static let second: UInt128 = 1_000_000_000_000_000_000
    /// The longest duration that is accepted, about 290 years. Callers can convert it to nanoseconds of 64 bits.
    private static let secondsMax: UInt128 = 9_200_000_000
    private static let timeUnits: [(names: [String], attoseconds: UInt128)] = [
        (["ns", "nanosecond", "nanoseconds"], second / 1_000_000_000),
        (["us", "\u{b5}s", "\u{3bc}s", "microsecond", "microseconds"], second / 1_000_000),
        (["ms", "millisecond", "milliseconds"], second / 1_000),
        (["s", "sec", "second", "seconds"], second),
        (["m", "min", "minute", "minutes"], second * 60),
        (["h", "hour", "hours"], second * 3_600),
        (["d", "day", "days"], second * 86_400),
        (["w", "week", "weeks"], second * 604_800),
    ]

    /// Parses a duration such as `1s`, `300ms`, `1.5h`, `7d`, `1m30s` or `5 min`, of at most 290 years.
    /// - Parameter unit: the unit of a bare number.
    package static func duration(_ text: String, bare unit: Duration) throws(InputError) -> Duration {
        let total: UInt128
        if let number = Double(trimmed(text)), number.isFinite, number >= 0, text.contains(where: \.isLetter) {
            // A bare number with an exponent.
            total = UInt128(exactly: (number * Double(attoseconds(of: unit))).rounded()) ?? UInt128.max
        } else {
            total = try attoseconds(in: text, bare: unit)
        }
        guard total <= secondsMax * second else { throw tooLong(text) }
        return Duration(secondsComponent: Int64(total / second), attosecondsComponent: Int64(total % second))
    }

    /// Parses a duration into a whole number of `unit`, which is also the unit of a bare number.
    package static func whole(_ text: String, of unit: Duration) throws(InputError) -> UInt64 {
        if let number = UInt64(trimmed(text)) { return number }
        let total = try attoseconds(in: text, bare: unit)
        if try Quantity.terms(of: text, expected: "a duration").contains(where: { $0.unit.isEmpty && $0.isAmbiguous }) {
            throw ambiguousPoint(in: text)
        }
        let size = max(1, attoseconds(of: unit))
        guard total % size == 0 else {
            let name = timeUnits.first { $0.attoseconds == size }?.names.last ?? "\(unit)"
            throw InputError("\(quoted(text)) is not a whole number of \(name)")
        }
        guard let number = UInt64(exactly: total / size) else { throw tooLong(text) }
        return number
    }

    /// Parses a duration into seconds, which are also the unit of a bare number.
    package static func seconds(_ text: String) throws(InputError) -> Double {
        let parsed = try duration(text, bare: .seconds(1))
        // Through decimal text, so that `300ms` is exactly the Double that `0.3` is.
        return Double(trimmed(text)) ?? Double("\(attoseconds(of: parsed))e-18") ?? 0
    }

    /// Parses a point in time into milliseconds since 1970: a bare number of them, or an ISO 8601 date with an optional
    /// time. The time is UTC unless it has an offset.
    package static func timestamp(_ text: String) throws(InputError) -> Int64 {
        let typed = trimmed(text)
        let early = InputError("\(quoted(text)) is before 1970")
        if let milliseconds = Int64(typed) {
            guard milliseconds >= 0 else { throw early }
            return milliseconds
        }
        let advice = "write 2026-01-31, 2026-01-31T12:00:00Z or milliseconds since 1970"
        // No date is longer, and the patterns need not see a huge text.
        let short = typed.utf8.count <= 64 ? typed.uppercased() : ""
        if short.prefixMatch(of: #/[0-9]{1,2}[-./][0-9]{1,2}[-./][0-9]{2}/#) != nil {
            throw InputError("\(quoted(text)) is ambiguous: the day or the month may come first; \(advice)")
        }
        guard let milliseconds = milliseconds(ofDate: short) else {
            throw InputError("\(quoted(text)) is not a point in time; \(advice)")
        }
        guard milliseconds >= 0 else { throw early }
        return milliseconds
    }

    private static func attoseconds(in text: String, bare unit: Duration) throws(InputError) -> UInt128 {
        let expected = "a duration such as 300ms, 1.5s, 5m, 2h or 7d"
        let terms = try Quantity.terms(of: text, expected: expected)
        var total: UInt128 = 0
        for term in terms {
            let factor =
                term.unit.isEmpty && terms.count == 1
                ? attoseconds(of: unit) : timeUnits.first { $0.names.contains(term.unit) }?.attoseconds
            guard let factor else { throw InputError("\(quoted(text)) is not \(expected)") }
            guard let part = term.times(factor)?.value, part <= UInt128.max - total else {
                throw tooLong(text)
            }
            total += part
        }
        return total
    }

    private static func attoseconds(of duration: Duration) -> UInt128 { UInt128(clamping: duration.attoseconds) }

    private static func tooLong(_ text: String) -> InputError { InputError("\(quoted(text)) is too long a time") }

    /// Returns nil unless `text` is a date that exists, with an optional time.
    private static func milliseconds(ofDate text: String) -> Int64? {
        let pattern =
            #/
            ([0-9]{4}-[0-9]{2}-[0-9]{2})
            (?: [T\s] ([0-9]{2}:[0-9]{2}) (?: (:[0-9]{2}) (?: [.,] ([0-9]+) )? )?
                \s? (?: Z | UTC | ([-+][0-9]{2} (?: :? [0-5][0-9] )?) )? )?
            /#
        guard let (_, day, minute, second, fraction, zone) = text.wholeMatch(of: pattern)?.output else { return nil }
        let style = Date.ISO8601FormatStyle()
        let time = "\(day)T\(minute ?? "00:00")\(second ?? ":00")"
        // Foundation reads 30 February as 2 March, and 25:00 as the next day. Such a time prints differently.
        guard (try? style.parse(time + "Z")).map(style.format) == time + "Z",
            let date = try? style.parse(time + (zone ?? "Z")),
            let thousandths = Int64("\(fraction ?? "")000".prefix(3))
        else { return nil }
        return Int64(date.timeIntervalSince1970) * 1000 + thousandths
    }
}
