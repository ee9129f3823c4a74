// `LoadGen report merge`: runs of several generators, on one machine or on many, as one run.
import ArgumentParser
import Base
import CommandOptions
import Foundation
import LabKit
import LoadCore
import UserInput

struct MergeCommand: ParsableCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "merge",
        abstract: "Merges the runs of several load generators that ran at the same time.",
        discussion: """
            Histograms are merged, never percentiles. The result says whether the generators ran together. Each \
            generator of one `run … --meet NAME/COUNT` has the total already, so any of them is enough.
            """)

    @Argument(help: "Runs: ids, folders, paths of run.json, or files with what `run --json` printed.")
    var runs: [String]

    @Option(help: "Folder for results.", typed: TypedOption.path)
    var results: String = "Results"

    @Option(help: "A name by which to find the run later.")
    var name: String?

    @Flag(help: "Write no result files.")
    var noWrite = false

    @Flag(help: "Exit with 4 when the run is not valid.")
    var strict = false

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        var parts: [RunReport] = []
        for run in runs { parts.append(try read(run)) }
        guard var merged = parts.first else { throw .usage("name two runs or more") }
        let totals = parts.filter { $0.meeting?.isTotal == true }
        guard totals.isEmpty || parts.allSatisfy({ $0.meeting?.id == merged.meeting?.id }) else {
            throw .usage("these generators did not all start together; merge only the runs of one --meet")
        }
        guard !totals.isEmpty || parts.count > 1 else { throw .usage("name two runs or more") }
        // Generators that start in the same second may get the same name.
        for named in Dictionary(grouping: parts, by: \.run).values where totals.isEmpty {
            guard Set(named.map(\.scenarios)).count == named.count else { throw .usage("a run is named twice") }
        }
        (merged.scenarios, merged.checks, merged.meeting) = ([], [], nil)
        merged = totals.first ?? merged
        (merged.name, merged.seconds) = (name, parts.map(\.seconds).max() ?? 0)
        let load = merged.identity.load
        merged.command = [ProgramName.loadGen] + Secrets.hidden(in: arguments)
        var files: [String] = []
        do throws(LabError) {
            if totals.isEmpty { try RunMerge.add(parts, to: &merged) }
            if let started = WallTime(iso8601: merged.started) { merged.nameRun(started: started) }
            merged.identity.load = load
            merged.run += Self.suffix(for: parts.map(\.run))
            if !noWrite { files = try RunFiles.write(merged, results: results) }
        } catch {
            throw .failed(error.description)
        }
        StandardOutput.write(ConsoleReport.render(merged, files: files))
        return LabRun.status(of: merged, isStrict: strict)
    }

    /// Returns the count and a hash of the merged runs, so that merges with the same start time get different folders.
    static func suffix(for runs: [String]) -> String {
        let hash = runs.sorted().joined(separator: "\n").utf8.reduce(UInt64(runs.count)) {
            SeededRandom.mix($0 &* 31 &+ UInt64($1))
        }
        return "-\(runs.count)-" + String(hash & 0xFFFF_FFFF | 1 << 32, radix: 16).dropFirst()
    }

    /// Reads a stored run, or a pod's log in which other lines surround the report.
    private func read(_ run: String) throws(LoadGenError) -> RunReport {
        var isFolder: ObjCBool = false
        guard FileManager.default.fileExists(atPath: run, isDirectory: &isFolder), !isFolder.boolValue else {
            return try StoredRun.read(StoredRun.path(run, results: results))
        }
        let text = try StoredRun.text(of: run)
        return try LoadGenError.wrapping(JSONReport.decode(Self.report(in: text))) { .usage("\(run): \($0)") }
    }

    /// The lines from a single `{` to a single `}`; the whole text if there are no such lines.
    static func report(in text: String) -> String {
        let lines: [Substring] = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" }
        guard let first = lines.firstIndex(of: "{"), let last = lines.lastIndex(of: "}"), first < last else {
            return text
        }
        return lines[first...last].joined(separator: "\n")
    }
}
