// An option that a comparison gives to a run of LoadGen. Only the side's LoadGen can judge it, because that may be
// another build. A test has this build judge the options of every preset.

/// Presets write an option as it is typed: `"--clients=8"`.
struct RunOption: Hashable, Sendable, ExpressibleByStringInterpolation {
    let name: String
    /// Nil for a flag.
    let value: String?

    /// The option as one argument.
    var word: String { "--" + name + (value.map { "=" + $0 } ?? "") }

    static func typed(_ name: String, value: String?) -> RunOption { RunOption(name: name, value: value) }

    static func serverFlags(_ words: [String]) -> RunOption { "--server-options=\(ComparisonText.shellLine(words))" }
}

extension RunOption {
    init(stringLiteral word: String) {
        let parts = word.dropFirst("--".count).split(separator: "=", maxSplits: 1).map(String.init)
        self.init(name: parts[0], value: parts.dropFirst().first)
    }
}

extension [RunOption] {
    /// The value of the option with this name. The last one counts, as in `run`.
    func value(of name: String) -> String? { last { $0.name == name }?.value }
}
