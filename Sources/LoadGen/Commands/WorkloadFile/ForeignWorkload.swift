// The translation of another benchmark's workload file into options. Whatever LoadGen does differently gets a note,
// also if it follows from a default. A note shows only the values of known keys, because others may be passwords.
import LoadCore
import UserInput

struct ForeignWorkload {
    /// A key of the file, with its text and its line.
    typealias Setting = WorkloadFile.Entry

    /// A difference from the other benchmark.
    struct Note {
        /// The line in the file; nil if the note is about a default or about the whole file.
        var line: Int?
        var text: String
        /// The note no longer holds if the command line gives this option.
        var option: String?
    }

    /// The value of a key, or its default, which has no line.
    struct Number {
        var key: String
        var value: Double
        var line: Int?

        /// The nearest whole number, as an option takes it.
        var text: String { String(Int64(min(value, 1e18).rounded())) }
    }

    /// The options that the file means, the workload first.
    private(set) var entries: [WorkloadFile.Entry] = []
    private(set) var notes: [Note] = []
    let path: String
    /// The settings that have not been translated yet.
    private var settings: [Setting]

    /// The note about unused keys names at most this many.
    private static let namesMax: Int = 20
    /// A name becomes part of a folder's name.
    private static let nameCharactersMax: Int = 80

    init(_ settings: [Setting], path: String) {
        (self.settings, self.path) = (settings.filter { !$0.value.isEmpty }, path)
    }

    mutating func take(_ key: String) -> Setting? {
        settings.firstIndex { $0.key == key }.map { settings.remove(at: $0) }
    }

    mutating func number(_ key: String, else standard: Double, upTo limit: Double = 1e15) throws(LoadGenError) -> Number
    {
        guard let setting = take(key) else { return Number(key: key, value: standard) }
        guard let value = Double(setting.value), (0...limit).contains(value) else {
            throw .usage(
                "\(path):\(setting.line): \(key) is \(TypedValue.quoted(setting.value)); write a number from 0 to "
                    + "\(Int64(limit))")
        }
        return Number(key: key, value: value, line: setting.line)
    }

    /// As in Java, every word but `true` is false.
    mutating func flag(_ key: String, else standard: Bool) -> (value: Bool, line: Int?) {
        take(key).map { ($0.value.lowercased() == "true", $0.line) } ?? (standard, nil)
    }

    mutating func add(_ option: String, _ value: String, _ line: Int? = nil, isDefault: Bool = false) {
        entries.append(WorkloadFile.Entry(key: option, value: value, line: line ?? 1, isDefault: isDefault))
    }

    /// Adds an option with the nearest value that LoadGen allows.
    /// - Parameter unit: the number's unit, for the note.
    mutating func add(_ option: String, _ number: Number, within range: ClosedRange<Int>, _ unit: String) {
        var allowed = number
        allowed.value = min(max(number.value, Double(range.lowerBound)), Double(range.upperBound))
        add(option, allowed.text, number.line)
        guard allowed.text != number.text else { return }
        note(
            "\(number.key) is not honoured: the run has \(allowed.text) \(unit), not \(number.text)", number.line,
            unless: option)
    }

    /// Names the run, by default after its file.
    mutating func addName(_ name: String? = nil) {
        let file = String(path.split(separator: "/").last ?? "").replacing(/\.(properties|ya?ml)$/, with: "")
        let scalars = (name ?? file).unicodeScalars.filter { $0.properties.generalCategory != .control }
        let text = String(String.UnicodeScalarView(scalars.prefix(Self.nameCharactersMax)))
        if !text.isEmpty { add("name", text) }
    }

    mutating func note(_ text: String, _ line: Int? = nil, unless option: String? = nil) {
        notes.append(Note(line: line, text: text, option: option))
    }

    /// - Parameter setting: must have a known key, because the note shows its value.
    mutating func refuse(_ setting: Setting, _ reason: String, unless option: String? = nil) {
        let text = TypedValue.quoted("\(setting.key)=\(setting.value)") + " is not honoured: " + reason
        note(text, setting.line, unless: option)
    }

    /// Names the keys that were not taken.
    mutating func noteRest() {
        guard let first = settings.first else { return }
        let names = settings.prefix(Self.namesMax).map { TypedValue.quoted($0.key) }.joined(separator: ", ")
        let more = settings.count > Self.namesMax ? " and \(settings.count - Self.namesMax) more" : ""
        note("LoadGen does not use \(names)\(more)", first.line)
    }
}
