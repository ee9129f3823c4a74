// `LoadGen report verify`: checks the files and numbers of a stored run. It starts no server and changes nothing.
import ArgumentParser
import CommandOptions
import Foundation
import LabKit
import LoadCore
import UserInput

struct VerifyCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Checks the files and the numbers of a stored run, and prints the results of the run's checks.",
        discussion: """
            Exits with 1 if the run's files were changed or its numbers are inconsistent. Otherwise it exits as the \
            run itself did: for example with 3 if data was lost, or with 4 under --strict if the run is not valid.
            """)

    @Argument(help: "A run: its id, its folder, or the path of a run.json.")
    var run: String

    @Option(help: "Folder for results.", typed: TypedOption.path)
    var results: String = "Results"

    @Flag(help: "Exit with 4 when the run is not valid.")
    var strict = false

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        let file = StoredRun.path(run, results: results)
        let report = try StoredRun.read(file)
        let url = URL(fileURLWithPath: file)
        let isRun = url.lastPathComponent == "run.json"
        let audit = RunAudit.checks(report, folder: isRun ? url.deletingLastPathComponent().path : nil)
        StandardOutput.write("\(report.run): \(report.valid ? "valid" : "NOT VALID")\n")
        for check in audit + report.checks {
            let word = check.passed ? "ok  " : check.voidsRun ? "FAIL" : "note"
            StandardOutput.write("\(word) \(check.check): \(check.detail)\n")
        }
        if audit.contains(where: { !$0.passed && $0.voidsRun }) { return .failed }
        return LabRun.status(of: report, isStrict: strict)
    }
}
