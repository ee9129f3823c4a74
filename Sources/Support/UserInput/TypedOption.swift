// The values of command-line options, in the types that the commands store.

/// Functions for the `transform` of an option. A plain number is taken as it is, also a negative one: the command
/// checks the range and names it.
package enum TypedOption {
    /// Parses `500` or `10k`.
    package static func count<Number: FixedWidthInteger>(_ text: String) throws -> Number {
        try Number(text) ?? fitted(TypedValue.count(text), text)
    }

    /// Parses `4096` or `4KiB`.
    package static func bytes(_ text: String) throws -> Int {
        try Int(text) ?? fitted(TypedValue.bytes(text), text)
    }

    /// Parses `1024` or `1GiB` as a number of MiB.
    package static func mebibytes(_ text: String) throws -> Int {
        if let number = Int(TypedValue.word(text)) { return number }
        let bytes = try TypedValue.bytes(text)
        guard bytes.isMultiple(of: 1 << 20) else {
            throw InputError("\(TypedValue.quoted(text)) is not a whole number of MiB; write 256, 256MiB or 1GiB")
        }
        return try fitted(bytes >> 20, text)
    }

    /// Parses `0.5`, `20_000` or `1.5k` as operations per second, with or without `/s`.
    package static func rate(_ text: String) throws -> Double {
        var word = TypedValue.trimmed(text).lowercased()
        if word.hasSuffix("/s") { word.removeLast(2) }
        // `10.000` may mean ten thousand. `125.125` stays a fraction, because programs pass such shares of a rate.
        if word.wholeMatch(of: /[1-9][0-9]{0,2}\.[0-9]{2}0/) != nil { throw TypedValue.ambiguousPoint(in: text) }
        let scale = word.hasSuffix("k") ? 1e3 : word.hasSuffix("m") ? 1e6 : 1
        if let number = Double(word.dropLast(scale > 1 ? 1 : 0)) { return number * scale }
        return try Double(TypedValue.count(word))
    }

    /// Parses `0.5` or `500ms` as seconds.
    package static func seconds(_ text: String) throws -> Double {
        try Double(text) ?? TypedValue.seconds(text)
    }

    /// Parses `1.5` or `90s` as minutes.
    package static func minutes(_ text: String) throws -> Double {
        let minute: Duration = .seconds(60)
        if let number = Double(text) { return number }
        return try TypedValue.duration(text, bare: minute) / minute
    }

    /// Parses `3600` or `1h` as whole seconds.
    package static func wholeSeconds<Number: FixedWidthInteger>(_ text: String) throws -> Number {
        try Number(text) ?? fitted(TypedValue.whole(text, of: .seconds(1)), text)
    }

    /// Parses `2000` or `2s` as whole milliseconds.
    package static func milliseconds(_ text: String) throws -> Int {
        try Int(text) ?? fitted(TypedValue.whole(text, of: .milliseconds(1)), text)
    }

    /// Expands `~/`, which a shell leaves in `--file=~/lines.txt`. A name such as `~lines.txt` stays as it is.
    package static func path(_ text: String) throws -> String {
        guard text == "~" || text.hasPrefix("~/") else { return text }
        return try TypedValue.path(text)
    }

    private static func fitted<Number: FixedWidthInteger>(_ value: UInt64, _ text: String) throws -> Number {
        guard let number = Number(exactly: value) else {
            throw InputError("\(TypedValue.quoted(text)) is more than \(Number.max)")
        }
        return number
    }
}

extension RawRepresentable where Self: CaseIterable, RawValue == String {
    /// The case that a person means, in any letter case and with `_` or `-`.
    package init?(typed text: String) {
        guard let value = Self(rawValue: text) ?? TypedValue.choice(text, Self.self) else { return nil }
        self = value
    }
}
