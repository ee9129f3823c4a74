// Runs `LoadGen compare`: finds or builds the sides, measures them, and prints and stores the result.
import Foundation
import LabKit
package import LoadCore

package enum ComparisonStage {
    /// Must be called on the main thread, which starts the measurements.
    package static func run(_ command: CompareCommand, arguments: [String]) throws(LoadGenError) -> ExitStatus {
        if command.kind == .runs {
            let seed = command.options.anySeed
            let runs = try StoredRuns(command.words, results: command.options.results)
            var result = emptyResult(.runs, seed: seed, quick: false)
            result.isInterleaved = false
            result.notes = runs.notes
            result.rows = runs.rows(seed: seed)
            return try finish(result, options: command.options)
        }
        if command.kind == .programs {
            let programs = try SampledPrograms(sides: command.sides, figures: command.figures).measurement
            let result = try measure([programs], kind: .programs, options: command.options, arguments: arguments)
            return try finish(result, options: command.options)
        }
        // A wrong command line is refused before anything is built.
        _ = try command.measurements()
        let measurements =
            command.kind == .commits
            ? try command.measurements(commits: builds(of: Array(command.words.prefix(2))))
            : try command.measurements(by: loadgen(command.options, arguments: arguments))
        let note = "--quick measures only the main rows. Leave it out for all, or choose others with --rows."
        let notes = command.runsOnlyMainRows ? [note] : []
        var result = try measure(
            measurements, kind: command.kind, options: command.options, arguments: arguments, notes: notes)
        if command.hasOwnLoad, command.vary.isEmpty { result.workload = measurements[0].name }
        return try finish(result, options: command.options)
    }

    /// The sides of `compare commits`. Scripts/build-release builds their programs, and keeps them for the next time.
    /// Call it before `SignalThread` starts, so that Ctrl-C stops a build.
    private static func builds(of words: [String]) throws(LoadGenError) -> [ComparisonSide] {
        guard let checkout = PackageCheckout.containing(executable: try executable()) else {
            throw .usage("compare commits needs a checkout of Strata; run a LoadGen that was built inside one")
        }
        let commits = try words.map { word throws(LoadGenError) -> String in
            let line = [
                "git", "-C", checkout, "rev-parse", "--verify", "--quiet", "--end-of-options", word + "^{commit}",
            ]
            guard let output = CommandCapture.run(line), output.status == 0, output.text.count >= 40 else {
                throw .usage("'\(word)' is not a commit of \(checkout)")
            }
            return output.text
        }
        return try zip(words, commits).map { word, commit throws(LoadGenError) in
            let (line, short) = ([checkout + "/Scripts/build-release", commit, "Server", "LoadGen"], commit.prefix(9))
            return ComparisonSide(
                name: commit.hasPrefix(word) ? String(short) : "\(word) (\(short))",
                executable: try ReleaseBuild.folder(builtBy: line, namedBy: line) + "/LoadGen")
        }
    }

    /// The LoadGen that takes the samples. A debug build first replaces itself by the release build.
    static func loadgen(_ options: BlockOptions, arguments: [String]) throws(LoadGenError) -> String {
        if let named = options.loadgen { return named }
        try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: options.debugOk)
        return try executable()
    }

    package static func executable() throws(LoadGenError) -> String {
        try LoadGenError.wrapping(PackageCheckout.runningExecutable())
    }
}
