// Runs `LoadGen compare`: finds or builds the sides, measures them, and prints and stores the result.
import Base
import Foundation
import LabKit
package import LoadCore

package enum ComparisonStage {
    /// Must be called on the main thread, which starts the measurements.
    package static func run(_ command: CompareCommand, arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try command.check()
        let seed = command.options.anySeed
        if command.kind == .runs {
            let runs = try StoredRuns(command.sides, results: command.options.results)
            var result = emptyResult(.runs, blocks: 1, seed: seed, quick: false)
            result.isInterleaved = false
            result.notes = runs.notes
            result.rows = runs.rows(seed: seed)
            return try finish(result, results: command.options.results)
        }
        let measurements = try command.measurements()
        let sides = try sides(command, arguments: arguments)
        let rows = measurements.reduce(0) { $0 + $1.rows.count } * (sides.count - 1)
        let blocks = command.options.blockCount(rows: rows)
        let others: String = sides.dropFirst().map(\.name).joined(separator: ", ")
        StandardError.write("\(others) against \(sides[0].name), the baseline\n")
        var result = emptyResult(command.kind, blocks: blocks, seed: seed, quick: command.options.quick)
        if command.isTour {
            result.notes.append(
                "--quick measures the disk and the log only. Leave it out for stores and whole servers, or add "
                    + "--rows server.")
        }
        let works = measurements.map { $0.work(sides, command.options.quick ? .quick : .full) }
        try measure(works, into: &result, data: command.options.folder)
        return try finish(result, results: command.options.results)
    }

    /// Runs each measurement for `result.blocks` blocks, or until it fails, and fills `result`. An interruption keeps
    /// the complete blocks.
    /// - Parameter data: the folder that holds the data meanwhile.
    static func measure(
        _ works: [ComparedWork], into result: inout ComparisonReport, data: String
    ) throws(LoadGenError) {
        let rows = works.reduce(0) { $0 + $1.rows.count * ($1.sides.count - 1) }
        StandardError.write("rows: \(rows), blocks: \(result.blocks), seed \(result.seed)\n")
        let needed = PairedComparison.blocksNeeded(rows: rows)
        if result.blocks < needed {
            let note = "No difference can be proven with \(result.blocks) blocks; for this table it takes \(needed)."
            result.notes.append(note)
            StandardError.write(note + "\n")
        }
        SignalThread.start()
        let begun = MonotonicClock.now()
        let run = ComparisonRun(works, blocks: result.blocks, seed: result.seed, data: data)
        let duration: String? = run.secondsLeft.map { "this takes about \(NumberText.roughly(seconds: $0))" }
        StandardError.write(
            (duration ?? "the first block will show how long this takes") + "; Ctrl-C keeps the complete blocks\n")
        do throws(LoadGenError) {
            try run.measure()
        } catch {
            guard error == .interrupted else { throw error }
            result.state = .aborted
        }
        result.seconds = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        result.steal = run.steal
        result.failures = run.failures.map { "\($0.measurement): \($0.reason)" }
        result.rows = run.rows
    }

    private static func sides(
        _ command: CompareCommand, arguments: [String]
    ) throws(LoadGenError) -> [ComparisonSide] {
        guard command.kind == .commits else {
            if let loadgen = command.options.loadgen { return command.kind.sides(executable: loadgen) }
            try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: false)
            return command.kind.sides(executable: try executable())
        }
        guard let checkout = PackageCheckout.containing(executable: try executable())?.folder else {
            throw .usage("commits are built from the checkout that LoadGen was built in, and there is none")
        }
        var builds: [CommitBuild] = []
        for word in command.sides { builds.append(try CommitBuild(word, checkout: checkout)) }
        let data = URL(fileURLWithPath: command.options.folder).path
        var sides: [ComparisonSide] = []
        for build in builds {
            sides.append(
                ComparisonSide(name: build.name, executable: try build.build(checkout: checkout, data: data)))
        }
        return sides
    }

    package static func executable() throws(LoadGenError) -> String {
        do {
            return try PackageCheckout.runningExecutable()
        } catch {
            throw .failed(error.description)
        }
    }

    /// A result without rows, as of now and of this machine.
    static func emptyResult(_ kind: ComparisonKind, blocks: Int, seed: UInt64, quick: Bool) -> ComparisonReport {
        let started = WallTime.now()
        let executable = try? PackageCheckout.runningExecutable()
        let checkout = executable.flatMap { PackageCheckout.containing(executable: $0)?.folder }
        let environment = RunEnvironment.capture(
            dataFolder: FileManager.default.currentDirectoryPath, checkout: checkout)
        return ComparisonReport(
            id: "\(started.compact)-\(kind.rawValue)-\(environment.shortCommit)", kind: kind,
            started: started.iso8601, environment: environment, blocks: blocks, seed: seed, quick: quick)
    }

    /// Prints and writes the result. Throws if `aa` found a difference, because the method is then unreliable.
    package static func finish(_ result: ComparisonReport, results: String) throws(LoadGenError) -> ExitStatus {
        do {
            // The conclusion is the last thing on the terminal, even if no file can be written.
            defer { StandardOutput.write(ComparisonText.markdown(result)) }
            StandardError.write("written: \(try result.write(results: results))\n")
        }
        if result.state == .aborted { return .interrupted }
        let wrong = result.rows.filter { $0.verdict == .better || $0.verdict == .worse }.map(\.row)
        if result.kind == .aa, !wrong.isEmpty {
            throw .failed("equal things were told apart: \(wrong.joined(separator: ", "))")
        }
        guard result.failures.isEmpty else {
            throw .failed("\(result.failures.count) measurements gave no figure")
        }
        return .success
    }
}
