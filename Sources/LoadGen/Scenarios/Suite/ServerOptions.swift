// The options that choose the build and the flags of the servers that LoadGen starts. The server judges its own flags.
package import ArgumentParser
import Foundation
package import LabCluster
package import LoadCore
import UserInput

package struct ServerOptions: ParsableArguments {
    @Option(
        name: .customLong("server-options"), parsing: .unconditionalSingleValue,
        help: "Further flags of each server, in quotes: '--compression zstd --threads 2'.")
    var flags: [String] = []

    @Option(help: "Another build of the server (default: the one beside this program).", transform: TypedOption.path)
    var server: String?

    @Option(help: "To test a comparison: pause the servers for this percentage of the time, 1 to 80.")
    var slowDown: Int?

    @Option(
        help: "Delays what each node sends to another by this time, such as 2ms or 500us; at most 1s.",
        transform: { try Double($0).map { $0 / 1000 } ?? TypedOption.seconds($0) })
    package var linkDelay: Double?

    private static let slowDownRange: ClosedRange<Int> = 1...80

    package init() {}

    /// The first of these options that was given.
    var given: String? {
        let options = [
            ("--server-options", !flags.isEmpty), ("--server", server != nil), ("--slow-down", slowDown != nil),
            ("--link-delay", linkDelay != nil),
        ]
        return options.first(where: \.1)?.0
    }

    /// Whether the servers are not those that were built with this program.
    package var isOtherBuild: Bool { server != nil }

    /// The share of the time in which the servers stand still.
    package var stoppedShare: Double { Double(slowDown ?? 0) / 100 }

    /// Returns the words of `--server-options`, after it has checked all options.
    package func arguments() throws(LoadGenError) -> [String] {
        if let slowDown { try OptionValue.check("slow-down", slowDown, Self.slowDownRange) }
        if let linkDelay, !(0...1).contains(linkDelay) { throw .usage("--link-delay must be between 0 and 1s") }
        var words: [String] = []
        for text in flags { words += try ShellWords.split(text, of: "--server-options") }
        for word in words where word.hasPrefix("-") {
            let name = word.drop { $0 == "-" }.prefix { $0 != "=" }
            if ServerProgram.ownSettings.contains(name.replacing("-", with: ".").description) {
                throw .usage("LoadGen chooses the servers' --\(name) itself: leave it out")
            }
            if ["help", "h", "version"].contains(name) { throw .usage("--\(name) is not a setting of the servers") }
        }
        return words
    }

    package func program() throws(LoadGenError) -> ServerProgram {
        guard let server else { return ServerProgram(path: try EmbeddedCluster.serverExecutable()) }
        var isFolder: ObjCBool = false
        guard FileManager.default.fileExists(atPath: server, isDirectory: &isFolder), !isFolder.boolValue,
            FileManager.default.isExecutableFile(atPath: server)
        else { throw .usage("there is no program at \(TypedValue.quoted(server)); --server needs the server's file") }
        return ServerProgram(path: URL(fileURLWithPath: server).path)
    }
}
