// Reads settings from the environment and the configuration file, and validates them before anything starts. An unknown
// name is refused with a suggestion. Each source yields one string for each setting that it has.
import DocumentInput
import Foundation
import UserInput

/// The values of one source.
package struct SettingValues: Sendable {
    /// The source's name in messages: "the environment", "the configuration file strata.json".
    package let source: String
    package private(set) var texts: [Setting: String] = [:]

    package init(source: String) {
        self.source = source
    }

    /// Stores a value that the caller has validated.
    package mutating func set(_ setting: Setting, _ text: String) {
        texts[setting] = text
    }

    /// Expands the shorthand `port` into `address`, within this source.
    /// - Parameter name: returns a setting's name in this source, for the error message.
    func resolved(calling name: (Setting) -> String) throws(ServerError) -> SettingValues {
        guard let port = texts[.port] else { return self }
        guard texts[.address] == nil else {
            throw .configuration("\(source): give \(name(.address)) or \(name(.port)), not both")
        }
        var values = self
        values.texts[.port] = nil
        values.texts[.address] = "\(ListenAddress.loopback):\(port)"
        return values
    }
}

// MARK: - The environment

extension SettingValues {
    static let environmentName: String = "the environment"

    /// Reads the variables that begin with `STRATA_`.
    /// - Throws: `ServerError` if a variable is unknown or has an invalid value.
    package init(environment: [String: String]) throws(ServerError) {
        self.init(source: Self.environmentName)
        let known = Setting.all.map(\.variable) + [Setting.fileVariable]
        // Foundation has replaced or dropped what is not UTF-8. Unsafe: only `getenv` has the original bytes.
        for variable in known where getenv(variable).map({ String(validatingCString: $0) == nil }) == true {
            throw .configuration("the environment variable \(variable) is not UTF-8; convert it")
        }
        for (variable, text) in environment.sorted(by: { $0.key < $1.key })
        where variable.hasPrefix("STRATA_") && !Self.isServiceLink(variable, text) {
            if variable == Setting.fileVariable || Setting.clientVariables.contains(variable) { continue }
            if Setting.buildVariables.contains(variable) { continue }
            guard let setting = Setting.all.first(where: { $0.variable == variable }) else {
                let hint = NearestName.hint(variable, in: known + Setting.clientVariables)
                throw .configuration("the environment variable \(variable) is not a setting; \(hint)")
            }
            do throws(InputError) {
                set(setting, try setting.parse(text))
            } catch {
                throw .configuration("the environment variable \(variable) is \(TypedValue.quoted(text)); \(error)")
            }
        }
        self = try resolved(calling: \.variable)
    }

    /// Whether Kubernetes set the variable for a service named `strata` or `strata-…`. Such variables share our prefix:
    /// `STRATA_SERVICE_HOST`, `STRATA_PORT=tcp://…`, `STRATA_PORT_9092_TCP_ADDR`.
    private static func isServiceLink(_ variable: String, _ text: String) -> Bool {
        if variable.hasSuffix("_SERVICE_HOST") || variable.contains("_SERVICE_PORT") { return true }
        if variable.hasSuffix("_PORT"), text.contains("://") { return true }
        let parts = variable.split(separator: "_")
        guard let place = parts.firstIndex(of: "PORT"), place + 2 < parts.count else { return false }
        return Int(parts[place + 1]) != nil && ["TCP", "UDP", "SCTP"].contains(parts[place + 2])
    }
}

// MARK: - The file

extension SettingValues {
    /// The size limit of a configuration file.
    package static let fileBytesMax = 1024 * 1024

    /// Reads a configuration file in YAML or JSON: `{"strata": {"id": "node1", "peers": [":7002", ":7003"]}}`.
    package init(file path: String) throws(ServerError) {
        let bytes: [UInt8]
        do throws(InputError) {
            bytes = try TextFile.read(path, bytesMax: Self.fileBytesMax)
        } catch {
            throw .configuration("the configuration file \(error)")
        }
        try self.init(source: "the configuration file \(path)", bytes)
    }

    /// Reads the content of a configuration file, without a byte order mark. One parser reads both formats.
    package init(source: String, _ bytes: [UInt8]) throws(ServerError) {
        self.init(source: source)
        let example = #"write {"strata": {"id": "node1", "address": ":7001"}}"#
        let file: YAMLDocument
        let document: JSONValue
        do {
            file = try YAMLDocument(TextFile.string(bytes))
            document = try file.value()
        } catch {
            throw .configuration("\(source) can't be read as YAML or JSON: \(error)")
        }
        guard case .object(let top) = document else {
            throw .configuration("\(source) holds \(document.kind); an object is expected: \(example)")
        }
        for field in top {
            let first = Self.path(of: [field.name])[0]
            guard first == "strata" else {
                let belongs = Setting.all.contains { $0.path[0] == first }
                let hint =
                    belongs ? "it belongs within \"strata\": \(example)" : NearestName.hint(first, in: ["strata"])
                throw .configuration("\(source): \(TypedValue.quoted(field.name)) is not a known key; \(hint)")
            }
            if case .object = field.value { continue }
            if field.name == "strata" {
                throw .configuration("\(source): 'strata' is \(field.value.kind); an object is expected: \(example)")
            }
        }
        guard !top.isEmpty else { throw .configuration("\(source) has no \"strata\"; \(example)") }
        try take(top, below: []) { names in source + (file.line(of: names).map { ", line \($0)" } ?? "") }
        self = try resolved(calling: \.key)
    }

    /// Splits nested names at their dots, so that `log.level` means `level` within `log`. No key has many parts.
    private static func path(of names: [String]) -> [String] {
        names.flatMap { (name: String) -> [String] in
            name.split(separator: ".", maxSplits: 8, omittingEmptySubsequences: false).map { String($0) }
        }
    }

    /// Validates and stores nested fields.
    /// - Parameters:
    ///   - parents: the names above the fields, as they are written in the file.
    ///   - place: gives a key's source and, if known, its line for error messages.
    private mutating func take(
        _ fields: [JSONValue.Field], below parents: [String], place: ([String]) -> String
    ) throws(ServerError) {
        for field in fields {
            let names = parents + [field.name]
            let path = Array(Self.path(of: names).dropFirst())
            let key = names.joined(separator: ".")
            let subject = "\(place(names)): \(TypedValue.quoted(key))"
            if let setting = Setting.all.first(where: { $0.path == path }) {
                guard texts[setting] == nil else { throw .configuration("\(subject) appears twice; give it once") }
                set(setting, try Self.text(of: field.value, for: setting, subject: subject))
                continue
            }
            let below = Setting.all.filter { $0.path.count > path.count && $0.path.starts(with: path) }
            guard !below.isEmpty else {
                let nested = Setting.all.first { $0.path.count > 1 && $0.flag == "--" + field.name }
                let example: String = (nested?.path ?? []).reversed().reduce("…") { "{\"\($1)\": \($0)}" }
                let hint =
                    nested.map { _ in "it is nested: \(example.dropFirst().dropLast())" }
                    ?? NearestName.hint(key, in: Setting.all.map(\.key))
                throw .configuration("\(subject) is not a known key; \(hint)")
            }
            guard case .object(let inner) = field.value else {
                let keys = below.map { "'\($0.key)'" }.joined(separator: ", ")
                throw .configuration("\(subject) is \(field.value.kind); an object with \(keys) is expected")
            }
            try take(inner, below: names, place: place)
        }
    }

    /// Checks that a JSON value suits its setting, and converts it to the setting's plain form.
    /// - Parameter subject: the place and the key, for the error message.
    private static func text(of value: JSONValue, for setting: Setting, subject: String) throws(ServerError) -> String {
        let typed: String?
        switch (setting.kind, value) {
        case (_, .number(let digits)): typed = digits
        case (.flag, .bool(let flag)), (.word, .bool(let flag)): typed = "\(flag)"
        case (.peers, .array(let items)), (.advertised, .array(let items)), (.hostNames, .array(let items)),
            (.faults, .array(let items)):
            typed = joined(items)
        case (_, .string(let bytes)): typed = String(decoding: bytes, as: UTF8.self)
        default: typed = nil
        }
        guard let typed else {
            let tilde = setting.kind == .text ? " (YAML reads a ~ alone as null)" : ""
            throw .configuration(
                "\(subject) is \(value.kind); \(setting.expectation) is expected"
                    + (value == .null ? "; leave the key out for the default\(tilde)" : ""))
        }
        do throws(InputError) {
            return try setting.parse(typed)
        } catch {
            throw .configuration("\(subject) is \(value.kind); \(error)")
        }
    }

    /// Joins the items with commas. Returns nil unless each is a number, or a non-empty string without a comma.
    private static func joined(_ items: [JSONValue]) -> String? {
        var texts: [String] = []
        for item in items {
            if case .number(let digits) = item {
                texts.append(digits)
                continue
            }
            guard case .string(let bytes) = item, !bytes.contains(UInt8(ascii: ",")), !bytes.isEmpty else { return nil }
            texts.append(String(decoding: bytes, as: UTF8.self))
        }
        return texts.joined(separator: ",")
    }
}
