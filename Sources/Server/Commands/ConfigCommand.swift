// `Server config`: shows a node's effective settings and their sources, checks a configuration file, and prints the
// reference page. It starts nothing, creates no folder, and never prints a secret.
package import ArgumentParser
import Base
import ServerConfig

package struct ConfigCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Shows, checks and documents the settings of a node.",
        subcommands: [Show.self, Check.self, Reference.self])

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints what a node would run with when it is started with the same options, and why.")
        @OptionGroup var node: NodeOptions

        func run() async throws {
            let settings = try node.sources().effective()
            _ = try settings.configuration()
            StandardOutput.write(Self.table(of: settings))
        }

        /// One row for each setting except `port`.
        static func table(of settings: EffectiveSettings) -> TextTable {
            var table = TextTable(["SETTING", "VALUE", "FROM"])
            // `port` has already been merged into `address`.
            for setting in Setting.all where setting != .port {
                let given = settings.given(setting)
                let text = given?.text ?? setting.standard
                table.add([
                    setting.name, given != nil && setting.isSecret ? "(hidden)" : text, given?.source ?? "default",
                ])
            }
            return table
        }
    }

    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Checks a configuration file; ends with status 1 and one sentence when a node would refuse it.")
        @Argument(help: "The file, as for --config.")
        var file: String

        func run() async throws {
            let values = try SettingValues(file: file)
            try EffectiveSettings([values]).configuration().checkExposure()
            StandardOutput.write("\(file) is right: \(values.texts.count) of \(Setting.all.count) settings are given")
        }
    }

    struct Reference: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints Docs/Configuration.md, which is made from the table of settings.")

        func run() async throws {
            StandardOutput.write(page: ConfigurationReference.page)
        }
    }

    package init() {}
}
