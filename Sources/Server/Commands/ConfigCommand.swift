// `Server config`: shows a node's effective settings and their sources, checks a configuration file, and prints the
// reference page. It starts nothing, creates no folder, and never prints a secret.
package import ArgumentParser
import Base
import FileIO
import Foundation
import FrontEndKit
import PosixIO
import ServerConfig
import StrataNode

package struct ConfigCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Shows, checks and documents the settings of a node.",
        subcommands: [Show.self, Check.self, Reference.self])

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints the value and the source of each setting, as a node with the same options would have it.")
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
            abstract: "Checks a configuration file. If a node would refuse it, prints why and exits with status 1.")
        @Argument(help: "The file, as for --config.")
        var file: String

        func run() async throws {
            let values = try SettingValues(file: file)
            try Self.check(EffectiveSettings([values]).configuration())
            StandardOutput.write("\(file) is valid: \(values.texts.count) of \(Setting.all.count) settings are given")
        }

        /// Makes the checks of a starting node. A port may be in use, because the node may be running.
        static func check(_ given: ServerConfiguration) throws {
            var node = given
            try node.settleStoredData(on: PosixFileSystem())
            try node.checkExposure()
            var name = node.id
            if let tls: TLSSettings = node.tls {
                let missing: [String] = [tls.certificate, tls.key, tls.authority].filter { access($0, F_OK) != 0 }
                guard missing.isEmpty else {
                    throw ServerError.configuration("TLS files can't be found: \(missing.joined(separator: ", "))")
                }
                name = try NodeCertificates(tls, node: node.id).current.node
            }
            try node.checkListeners(mayBeInUse: true)
            try checkDataFolder(of: node, named: name)
            if let file = node.traceFile { try checkOutput(file, of: .traceFile, data: node.data) }
            if let file = node.access.auditFile { try checkOutput(file, of: .auditFile, data: node.data) }
        }

        private static func checkDataFolder(of node: ServerConfiguration, named name: String?) throws(ServerError) {
            var existing = node.data
            while access(existing, F_OK) != 0, existing != ".", existing != "/" { existing = folder(of: existing) }
            guard access(existing + "/", W_OK | X_OK) == 0 else {
                throw .dataFolder(node.data, "\(existing) is not a folder in which this user can write")
            }
            let disk = PosixFileSystem()
            if let name, let owner = DataFolder.storedName(in: node.data, fileSystem: disk), owner != name {
                throw .dataFolder(node.data, "it belongs to the node \(owner), not to \(name)")
            }
            if node.access.isOffByDefault, StoredUsers.exist(in: node.data, fileSystem: disk) {
                throw AccessSettings.usersWouldBeIgnored
            }
        }

        /// Throws unless the node can write a file. The node makes its data folder first, with the folders above it.
        private static func checkOutput(_ file: String, of setting: Setting, data: String) throws(ServerError) {
            let parent = folder(of: file)
            let isWritable: Bool
            if access(file, F_OK) == 0 {
                isWritable = access(file, W_OK) == 0 && access(file + "/", F_OK) != 0
            } else if access(parent, F_OK) == 0 {
                isWritable = access(parent + "/", W_OK | X_OK) == 0
            } else {
                let made = URL(fileURLWithPath: data).standardized.pathComponents + ["node"]
                isWritable = made.starts(with: URL(fileURLWithPath: parent).standardized.pathComponents)
            }
            if isWritable { return }
            throw .configuration("\(setting.flag) \(file) can't be written; name a file in a folder that exists")
        }

        /// The folder that holds a path.
        private static func folder(of path: String) -> String {
            let parents: ArraySlice<Substring> = path.split(separator: "/").dropLast()
            let folder: String = (path.hasPrefix("/") ? "/" : "") + parents.joined(separator: "/")
            return folder.isEmpty ? "." : folder
        }
    }

    struct Reference: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints Docs/Run/Configuration.md, which is made from the table of settings.")

        func run() async throws {
            StandardOutput.write(page: ConfigurationReference.page)
        }
    }

    package init() {}
}
