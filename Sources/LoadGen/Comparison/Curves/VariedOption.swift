// The value of `--vary`: an option of the load or of the servers, and the values that a curve gives it.
import CommandOptions
import LabKit
import LoadCore
import UserInput

struct VariedOption: Codable, Hashable, Sendable {
    /// The option's name, without leading dashes.
    let name: String
    /// The values as they were typed. Numbers are sorted in ascending order.
    let values: [String]

    /// The most values of `--vary`. More are refused.
    static let valuesMax: Int = 24
    private static let example: String = "--vary clients=1,8,64"
    /// Options that may be given several times, so a side may set them beside `--vary`.
    private static let repeating: Set<String> = ["server-options", "topic-setting", "threshold"]

    /// Parses `clients=1,8,64`. Values that have commas are separated by semicolons.
    init(parsing text: String) throws(LoadGenError) {
        guard Secrets.hidden(inOptions: text) == text else {
            throw .usage("the values of --vary name the results, so they can't hold credentials; use --side for each")
        }
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        name = String(TypedValue.word(parts[0]).drop { $0 == "-" })
        guard parts.count == 2, name.wholeMatch(of: /[a-z][a-z0-9-]*/) != nil else {
            throw .usage("--vary \(TypedValue.quoted(text)) is not OPTION=VALUES; write for example \(Self.example)")
        }
        guard !RunWords.declared.flagNames.contains(name) else {
            throw .usage("--\(name) takes no value, so it can't vary; compare it with --side '' --side '--\(name)'")
        }
        let typed = parts[1].split(separator: parts[1].contains(";") ? ";" : ",")
            .map { TypedValue.trimmed(String($0)) }.filter { !$0.isEmpty }
        guard (2...Self.valuesMax).contains(typed.count) else {
            throw .usage("--vary needs 2 to \(Self.valuesMax) values, separated by commas, as in \(Self.example)")
        }
        let numbers = Self.numbers(typed)
        guard Set(typed).count == typed.count, Set(numbers ?? []).count == (numbers ?? []).count else {
            throw .usage("--vary \(TypedValue.quoted(text)) has a value twice; leave one out")
        }
        values = numbers.map { zip($0, typed).sorted { $0.0 < $1.0 }.map(\.1) } ?? typed
    }

    /// The values as counts, bytes or seconds; nil unless all are of one such kind.
    var numbers: [Double]? { Self.numbers(values) }

    private static func numbers(_ values: [String]) -> [Double]? {
        let parsers: [(String) throws -> Double] = [
            TypedOption.rate, { Double(try TypedOption.bytes($0)) }, TypedOption.seconds,
            { try TypedOption.rate($0.replacing("%", with: "")) },
        ]
        return parsers.lazy.compactMap { try? values.map($0) }.first { $0.allSatisfy { abs($0) < 1e18 } }
    }

    /// `clients=8`
    func label(_ value: String) -> String { "\(name)=\(value)" }

    /// Refuses a side that would override the values.
    func check(_ side: ComparisonSide) throws(LoadGenError) {
        let flags = side.options.filter { $0.name == "server-options" }.compactMap(\.value)
            .flatMap { (try? ShellWords.split($0, of: "--side")) ?? [] }.filter { $0.hasPrefix("-") }
        let isServerFlag = !RunWords.declared.optionNames.contains(name) || ComparedOption(rawValue: name) != nil
        let isSet =
            side.options.contains { $0.name == name }
            || isServerFlag && flags.contains { $0.drop { $0 == "-" }.prefix { $0 != "=" } == name }
        guard isSet, !Self.repeating.contains(name) else { return }
        throw .usage("side \(TypedValue.quoted(side.name)) sets --\(name), and so does --vary; leave one out")
    }
}

extension Sampler {
    /// One measurement for each value, with the same rows.
    /// - Parameter words: the workload and the options that all sides share.
    func curve(over option: VariedOption, typed words: [String]) throws(LoadGenError) -> [Measurement] {
        for side in sides { try option.check(side) }
        return try option.values.map { value throws(LoadGenError) in try workload(typed: words, at: (option, value)) }
    }
}
