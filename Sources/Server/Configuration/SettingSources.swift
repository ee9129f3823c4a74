// Reads settings from the environment and the configuration file, and validates them before anything starts. An unknown
// name is refused with a suggestion. Each source yields one string for each setting that it has.
import Configuration
import Foundation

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

    /// The values as a provider for `ConfigReader`, which merges the sources.
    var provider: InMemoryProvider {
        var values: [AbsoluteConfigKey: ConfigValue] = [:]
        for (setting, text) in texts {
            values[AbsoluteConfigKey(["strata"] + setting.path)] = ConfigValue(.string(text), isSecret: false)
        }
        return InMemoryProvider(name: source, values: values)
    }
}

// MARK: - The environment

extension SettingValues {
    /// Reads the variables that begin with `STRATA_`.
    /// - Throws: `ServerError` if a variable is unknown or has an invalid value.
    package init(environment: [String: String]) throws(ServerError) {
        self.init(source: "the environment")
        let known = Setting.all.map(\.variable) + [Setting.fileVariable]
        // Foundation has replaced or dropped what is not UTF-8. Unsafe: only `getenv` has the original bytes.
        for variable in known where getenv(variable).map({ String(validatingCString: $0) == nil }) == true {
            throw .configuration("the environment variable \(variable) is not UTF-8; convert it")
        }
        for (variable, text) in environment.sorted(by: { $0.key < $1.key })
        where variable.hasPrefix("STRATA_") && !Self.isServiceLink(variable, text) {
            if variable == Setting.fileVariable { continue }
            guard let setting = Setting.all.first(where: { $0.variable == variable }) else {
                throw .configuration(
                    "the environment variable \(variable) is not a setting; \(NearestName.hint(variable, in: known))")
            }
            guard setting.problem(with: text) == nil else {
                throw .configuration(
                    "the environment variable \(variable) is '\(text)'; \(setting.expectation) is expected")
            }
            set(setting, text)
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

    /// Reads a configuration file, YAML or JSON by its name: `{"strata": {"id": "node1", "peers": [":7002", ":7003"],
    /// "peer": {"port": 7004}}}`.
    package init(file path: String) throws(ServerError) {
        let bytes: [UInt8]
        do {
            let handle = try FileHandle(forReadingFrom: URL(fileURLWithPath: path))
            defer { try? handle.close() }
            bytes = Array(try handle.read(upToCount: Self.fileBytesMax + 1) ?? Data())
        } catch {
            let cause = (error as NSError).userInfo[NSUnderlyingErrorKey] as? NSError ?? error as NSError
            let reason =
                cause.domain == NSPOSIXErrorDomain
                ? String(cString: strerror(CInt(truncatingIfNeeded: cause.code))) : cause.localizedDescription
            throw .configuration("the configuration file \(path) can't be read: \(reason)")
        }
        let isYAML = [".yaml", ".yml"].contains { path.lowercased().hasSuffix($0) }
        try self.init(source: "the configuration file \(path)", bytes, isYAML: isYAML)
    }

    /// Reads the content of a configuration file.
    package init(source: String, _ bytes: [UInt8], isYAML: Bool) throws(ServerError) {
        self.init(source: source)
        let example = #"write {"strata": {"id": "node1", "address": ":7001"}}"#
        guard bytes.count <= Self.fileBytesMax else {
            throw .configuration("\(source) has more than \(Self.fileBytesMax) bytes; is it the right one?")
        }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .configuration("\(source) is not UTF-8; convert it")
        }
        let document: JSONValue
        do throws(JSONFailure) {
            document = try isYAML ? YAMLDocument(text).value() : JSONReader.read(bytes, valuesMax: YAMLSize.valuesMax)
        } catch {
            throw .configuration("\(source) is not \(isYAML ? "YAML" : "JSON"): \(error); \(example)")
        }
        // Almost all JSON is valid YAML. If this parse fails, errors have no line numbers.
        let lines = try? YAMLDocument(text)
        guard case .object(let top) = document else {
            throw .configuration("\(source) holds \(document.kind); an object is expected: \(example)")
        }
        for field in top where field.name != "strata" {
            let belongs = Setting.all.contains { $0.path[0] == field.name }
            throw .configuration(
                "\(source): '\(field.name)' is not a known key; "
                    + (belongs
                        ? "it belongs within \"strata\": \(example)" : NearestName.hint(field.name, in: ["strata"])))
        }
        guard let strata = top.first?.value else {
            throw .configuration("\(source) has no \"strata\"; \(example)")
        }
        guard case .object(let fields) = strata else {
            throw .configuration("\(source): 'strata' is \(strata.kind); an object is expected: \(example)")
        }
        try take(fields, below: []) { path in
            source + (lines?.line(of: ["strata"] + path).map { ", line \($0)" } ?? "")
        }
        self = try resolved(calling: \.key)
    }

    /// Validates and stores nested fields. `place` gives a key's source and, if known, its line for error messages.
    private mutating func take(
        _ fields: [JSONValue.Field], below path: [String], place: ([String]) -> String
    ) throws(ServerError) {
        for field in fields {
            let path = path + [field.name]
            let key = "strata." + path.joined(separator: ".")
            if let setting = Setting.all.first(where: { $0.path == path }) {
                set(setting, try text(of: field.value, for: setting, place))
                continue
            }
            let below = Setting.all.filter { $0.path.count > path.count && $0.path.starts(with: path) }
            guard !below.isEmpty else {
                let nested = Setting.all.first { $0.name == field.name || $0.flag == "--" + field.name }
                let example: String = (nested?.path ?? []).reversed().reduce("…") { "{\"\($1)\": \($0)}" }
                let hint =
                    nested.map { _ in "it is nested: \(example.dropFirst().dropLast())" }
                    ?? NearestName.hint(key, in: Setting.all.map(\.key))
                throw .configuration("\(place(path)): '\(key)' is not a known key; \(hint)")
            }
            guard case .object(let inner) = field.value else {
                let names = below.map { "'\($0.key)'" }.joined(separator: ", ")
                throw .configuration(
                    "\(place(path)): '\(key)' is \(field.value.kind); an object with \(names) is expected")
            }
            try take(inner, below: path, place: place)
        }
    }

    /// Checks that a JSON value suits its setting, and converts it to the text that a flag would have.
    private func text(
        of value: JSONValue, for setting: Setting, _ place: ([String]) -> String
    ) throws(ServerError) -> String {
        let text: String?
        switch (setting.kind, value) {
        case (.number, .number(let digits)): text = digits
        case (.flag, .bool(let flag)): text = "\(flag)"
        case (.peers, .array(let items)), (.advertised, .array(let items)), (.faults, .array(let items)):
            text = Self.joined(items)
        case (_, .string(let bytes)): text = String(decoding: bytes, as: UTF8.self)
        default: text = nil
        }
        guard let text, setting.problem(with: text) == nil else {
            throw .configuration(
                "\(place(setting.path)): '\(setting.key)' is \(value.kind); \(setting.expectation) is expected"
                    + (value == .null ? ", or no such key for the default" : ""))
        }
        return text
    }

    /// Joins the items with commas. Returns nil unless each is a non-empty string without a comma.
    private static func joined(_ items: [JSONValue]) -> String? {
        var texts: [String] = []
        for item in items {
            guard case .string(let bytes) = item, !bytes.contains(UInt8(ascii: ",")), !bytes.isEmpty else { return nil }
            texts.append(String(decoding: bytes, as: UTF8.self))
        }
        return texts.joined(separator: ",")
    }
}
