// `Server doctor`: checks whether a machine can run a node with the given options, and suggests fixes. It writes only
// one temporary file, which it removes.
package import ArgumentParser
import Base
import Foundation
import PosixIO
package import ServerConfig

package struct DoctorCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "doctor", abstract: "Checks whether a machine is fit for a node, and says what to fix.",
        discussion: """
            Takes the options of the node, from the command line, the environment and --config. The exit status is 1 \
            if a check has the verdict bad.
            """)

    @OptionGroup(title: "Options of a node") package var node: NodeOptions
    @OptionGroup(title: "Security of the calls to peers") var security: SecurityOptions

    package init() {}

    package func run() async throws {
        var configuration = try node.sources().effective().configuration()
        var findings: [DoctorFinding] = []
        do {
            try configuration.settleStoredData(on: PosixFileSystem())
        } catch {
            findings.append(DoctorFinding(check: "data folder", found: "refused", verdict: .bad, remedy: "\(error)"))
        }
        let options = try security.clientOptions()
        findings += [
            MachineChecks.openFiles(),
            MachineChecks.memory(totalBytes: configuration.memoryBytes, storeBytes: configuration.storeBytes),
            MachineChecks.processors(threads: configuration.threads), MachineChecks.ioUring(),
            MachineChecks.space(in: configuration.data), MachineChecks.syncLatency(in: configuration.data),
        ]
        findings += await NetworkChecks(configuration: configuration, options: options).run()
        findings += DoctorFinding.certificates(of: configuration)
        var table = TextTable(["CHECK", "FOUND", "VERDICT", "WHAT TO DO"])
        for finding in findings {
            table.add([finding.check, finding.found, finding.verdict.rawValue, finding.remedy ?? ""])
        }
        StandardOutput.write(table)
        let bad = findings.filter { $0.verdict == .bad }.map(\.check)
        guard bad.isEmpty else {
            throw CommandError.failed("a node can't run well here: see \(bad.joined(separator: ", ")) above")
        }
    }
}

/// What one check has found.
struct DoctorFinding: Hashable, Sendable {
    enum Verdict: String, Hashable, Sendable {
        case good
        /// A node runs, slower or less safely than it could.
        case poor
        /// A node would not start, or not run well. The command fails.
        case bad
    }

    var check: String
    var found: String
    var verdict: Verdict
    /// Nil when there is nothing to do.
    var remedy: String?
}
