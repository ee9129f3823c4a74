// A scenario as a YAML file: a workload with its options, or several loads, and faults. The file only yields words of
// a command line. The commands parse and check those, so a file can't mean anything else than the options do.
import Base
import CommandOptions
import DocumentInput
import LabKit
import LabScenarios
import LoadCore
import UserInput

/// The content of a workload file. Docs/Measure/Workloads.md describes the format.
struct WorkloadFile {
    /// A value of an option, and where the file has it.
    struct Entry: Hashable {
        var key: String
        var value: String
        var line: Int
        /// Whether the value is only the other benchmark's default. It is dropped if it conflicts with the command
        /// line.
        var isDefault: Bool = false

        var word: String { key == WorkloadFile.workloadKey ? value : "--\(key)=\(value)" }
    }

    /// The keys that a file may have, and each of its `loads`. A fault's command runs only with `--allow-faults`.
    static let keys: [String] =
        [workloadKey] + LoadWords.names + [
            "seed", "slo", "rates", "page-cache", "commit-interval", "transaction-records", "aborts", "transactions",
            "speed", "preload", "key-order", "loads", "faults",
        ]
    private static let keysOfLoad: [String] = [workloadKey, "start"] + LoadWords.names
    private static let workloadKey: String = "workload"
    /// The size limit of a workload file. A larger one is refused.
    private static let bytesMax: Int = 1 << 20
    private static let example: String = "write for example 'workload: kv_a', and 'clients: 16' in the next line"

    private let path: String
    /// The workload comes first.
    private(set) var entries: [Entry] = []
    /// The entries inside of `loads`, for their lines.
    private var inner: [Entry] = []
    private var differences: [ForeignWorkload.Note] = []

    /// - Throws: a usage error that begins with the path and, if the file could be read, the line.
    init(path: String) throws(LoadGenError) {
        self.path = path
        let bytes: [UInt8]
        do throws(InputError) {
            bytes = try TextFile.read(path, bytesMax: Self.bytesMax)
        } catch {
            throw .usage(error.description)
        }
        let text: String
        do throws(InputError) {
            text = try TextFile.string(bytes)
        } catch {
            throw .usage("\(path): \(error)")
        }
        let properties = JavaProperties.settings(in: text)
        if ForeignWorkload.isYCSB(properties) {
            adopt(try ForeignWorkload(ycsb: properties, path: path))
            return
        }
        let document: YAMLDocument
        let root: JSONValue
        do throws(JSONFailure) {
            document = try YAMLDocument(text)
            root = try document.value()
        } catch {
            throw failure("this can't be read as YAML: \(error.what)", at: error.line)
        }
        guard case .object(let fields) = root else {
            let found = root == .null ? "is empty" : "holds \(root.kind), not keys with values"
            throw failure("the file \(found); \(Self.example)", at: document.line(of: []) ?? 1)
        }
        let isOwn = fields.contains { $0.name == Self.workloadKey || $0.name == "loads" }
        if !isOwn, fields.contains(where: { ForeignWorkload.keysOfOpenMessaging.contains($0.name) }) {
            let settings = fields.map {
                Entry(
                    key: $0.name, value: Self.text(of: $0.value) ?? $0.value.kind,
                    line: document.line(of: [$0.name]) ?? 1)
            }
            adopt(try ForeignWorkload(openMessaging: settings, path: path))
            return
        }
        try add(fields, among: Self.keys, below: [], of: document)
    }

    /// How LoadGen differs from the benchmark that this file was written for. Each note begins with the file and line.
    var notes: [String] {
        let name = String(path.split(separator: "/").last ?? "")
        return differences.map { "\(name)\($0.line.map { ":\($0)" } ?? ""): \($0.text)" }
    }

    /// Leaves out the options that the command line gives, and the notes about them.
    mutating func remove(options: Set<String>) {
        removeNotes(about: options)
        entries.removeAll { $0.key != Self.workloadKey && options.contains($0.key) }
    }

    mutating func removeNotes(about options: Set<String>) {
        differences.removeAll { $0.option.map(options.contains) == true }
    }

    /// Leaves the number of clients to LoadGen, unless the file itself names one.
    mutating func removeDefaultClients() {
        guard entries.contains(where: { $0.key == "clients" && $0.isDefault }) else { return }
        remove(options: ["clients"])
        let text = "without a threadcount YCSB has one client; this run has the usual number of --clients"
        differences.insert(ForeignWorkload.Note(text: text, option: "clients"), at: 0)
    }

    /// Puts the file and the line before a usage error that names one of the file's options. Returns nil for any other.
    func located(_ message: String) -> String? {
        for mention in message.matches(of: /--([a-z][a-z-]*)/) {
            let named = (entries + inner).filter { $0.key == mention.1 }
            guard let entry = named.first(where: { message.contains($0.value) }) ?? named.first else { continue }
            return failure(message, at: entry.line).description
        }
        return nil
    }

    private mutating func adopt(_ foreign: ForeignWorkload) {
        entries = foreign.entries
        differences = foreign.notes.sorted { $0.line ?? 0 < $1.line ?? 0 }
    }

    /// Adds the keys of the file, or of one of its loads.
    private mutating func add(
        _ fields: [JSONValue.Field], among keys: [String], below place: [String], of document: YAMLDocument
    ) throws(LoadGenError) {
        for field in fields { try add(field, among: keys, below: place, of: document) }
        let index = entries.firstIndex { $0.key == Self.workloadKey }
        guard (index == nil) == entries.contains(where: { $0.key == "load" }) else {
            let reason = index == nil ? "the key 'workload' is missing; \(Self.example)" : "give 'workload' or 'loads'"
            throw failure(reason, at: document.line(of: place) ?? 1)
        }
        if let index { return entries.insert(entries.remove(at: index), at: 0) }
        let ofOneLoad = Set(LoadWords.names).subtracting(["name", "duration", "warmup"])
        if let stray = entries.first(where: { ofOneLoad.contains($0.key) }) {
            throw failure("'\(stray.key)' is about one load; write it into each that it is meant for", at: stray.line)
        }
    }

    private mutating func load(_ value: JSONValue, at place: [String], of document: YAMLDocument) throws(LoadGenError)
        -> Entry
    {
        let line = document.line(of: place) ?? 1
        guard case .object(let fields) = value else { throw failure("a load has keys; \(Self.example)", at: line) }
        var load = self
        load.entries = []
        try load.add(fields, among: Self.keysOfLoad, below: place, of: document)
        inner += load.entries
        return Entry(key: "load", value: load.entries.map(\.word.shellWord).joined(separator: " "), line: line)
    }

    private mutating func add(
        _ field: JSONValue.Field, among keys: [String], below place: [String], of document: YAMLDocument
    ) throws(LoadGenError) {
        func line(_ below: String...) -> Int { document.line(of: place + [field.name] + below) ?? 1 }
        let key = try key(field.name, among: keys, at: line())
        var items: [Entry] = []
        switch (key, field.value) {
        case ("loads", .array(let values)):
            for (index, value) in values.enumerated() {
                items.append(try load(value, at: [field.name, "\(index)"], of: document))
            }
        case ("faults", .object(let pairs)):
            for pair in pairs {
                let fault = try entry(key, pair.value, at: line(pair.name))
                items.append(
                    Entry(key: "at", value: pair.name.replacing(" ", with: "") + " " + fault.value, line: fault.line))
            }
        case ("loads", _): throw failure("'loads' is a list; begin each load with '- workload:'", at: line())
        case ("faults", _): throw failure("'faults' has times as keys, as in '30s: kill leader for 5s'", at: line())
        case ("mix", .object(let pairs)), ("topic-setting", .object(let pairs)):
            for pair in pairs {
                var item = try entry(key, pair.value, at: line(pair.name))
                item.value = pair.name + "=" + item.value
                items.append(item)
            }
        case ("threshold", .array(let values)), ("topic-setting", .array(let values)), ("rates", .array(let values)),
            ("rate", .array(let values)):
            for (index, value) in values.enumerated() { items.append(try entry(key, value, at: line("\(index)"))) }
        default: items = [try entry(key, field.value, at: line())]
        }
        guard !items.isEmpty else { throw failure("'\(key)' is empty; give a value or leave it out", at: line()) }
        if key == "mix" || key == "rates" || key == "rate" {
            items = [Entry(key: key, value: items.map(\.value).joined(separator: ","), line: line())]
        }
        for item in items { try check(item) }
        entries += items
    }

    /// Returns the one of `keys` that `name` means.
    private func key(_ name: String, among keys: [String], at line: Int) throws(LoadGenError) -> String {
        guard let key = TypedValue.choice(name, among: keys) else {
            let run = DeclaredCommand(RunCommand.self)
            let word = TypedValue.word(name)
            let reason =
                run.optionNames.contains(word) || run.flagNames.contains(word)
                ? "does not describe a load; give --\(word) on the command line"
                : "is not a known key; " + NearestName.hint(word, in: keys)
            throw failure("\(TypedValue.quoted(name)) \(reason)", at: line)
        }
        if let earlier = entries.first(where: { $0.key == key }) {
            throw failure("'\(key)' is in line \(earlier.line) already; give it once", at: line)
        }
        return key
    }

    /// Nil for a list or a mapping.
    private static func text(of value: JSONValue) -> String? {
        switch value {
        case .null: ""
        case .bool(let flag): "\(flag)"
        case .number(let digits): digits
        case .string(let bytes): TypedValue.trimmed(String(decoding: bytes, as: UTF8.self))
        case .array, .object: nil
        }
    }

    private func entry(_ key: String, _ value: JSONValue, at line: Int) throws(LoadGenError) -> Entry {
        guard let text = Self.text(of: value) else {
            throw failure("'\(key)' has \(value.kind) where it takes one value", at: line)
        }
        guard !text.isEmpty else { throw failure("'\(key)' is empty; give a value or leave it out", at: line) }
        guard !text.unicodeScalars.contains(where: { $0.properties.generalCategory == .control }) else {
            throw failure("'\(key)' is \(TypedValue.quoted(text)); write one line without control characters", at: line)
        }
        return Entry(key: key, value: text, line: line)
    }

    /// Checks the values whose later errors would not name their option.
    private func check(_ entry: Entry) throws(LoadGenError) {
        if entry.key == Self.workloadKey, Workload(argument: entry.value) == nil {
            let hint = NearestName.hint(entry.value, in: Workload.allValueStrings)
            throw failure("\(TypedValue.quoted(entry.value)) is not a workload; \(hint)", at: entry.line)
        }
        guard entry.key == "threshold" || entry.key == "slo" else { return }
        do throws(LabError) {
            _ = try Objective(parsing: String(entry.value.trimmingPrefix(/[^:<>]*:/)))
        } catch {
            throw failure(error.description, at: entry.line)
        }
    }

    private func failure(_ reason: String, at line: Int) -> LoadGenError { .usage("\(path):\(line): \(reason)") }
}
