// The settings of the servers that a run started, as run.json holds them. It never holds a secret.

/// One setting of the servers that LoadGen started.
package struct ServerSetting: Codable, Hashable, Sendable {
    /// Where a value came from.
    package enum Source: String, Codable, Hashable, Sendable {
        case standard = "default"
        case flag, environment, file
    }

    /// As in `Server config show`: `store.memory`.
    package var name: String
    /// Nil for a secret.
    package var value: String?
    package var source: Source

    package init(name: String, value: String?, source: Source) {
        self.name = name
        self.value = value
        self.source = source
    }

    /// The environment variable that sets it: `STRATA_STORE_MEMORY`.
    package var variable: String { "STRATA_" + name.uppercased().replacing(".", with: "_") }
}

extension RunReport {
    /// The settings that the command line does not show, as variables: `STRATA_COMPRESSION=zstd`.
    package var inheritedSettings: [String] {
        (serverSettings ?? []).filter { $0.source == .environment || $0.source == .file }.compactMap { setting in
            setting.value.map { "\(setting.variable)=\($0)" }
        }
    }
}
