// Runs `LoadGen compare`: finds or builds the sides, measures them, and prints and stores the result.
import Foundation
import LabKit
package import LoadCore

package enum ComparisonStage {
    /// Must be called on the main thread, which starts the measurements.
    package static func run(_ command: CompareCommand, arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try command.check()
        if command.kind == .runs {
            let seed = command.options.anySeed
            let runs = try StoredRuns(command.sides, results: command.options.results)
            var result = emptyResult(.runs, seed: seed, quick: false)
            result.isInterleaved = false
            result.notes = runs.notes
            result.rows = runs.rows(seed: seed)
            return try finish(result, options: command.options)
        }
        let measurements = try command.measurements()
        let sides = try sides(command, arguments: arguments)
        var notes: [String] = []
        if command.isTour {
            notes.append(
                "--quick measures the disk and the log only. Leave it out for stores and whole servers, or add "
                    + "--rows server.")
        }
        let works = measurements.map { $0.work(sides, command.options.quick ? .quick : .full) }
        let result = try measure(
            works, kind: command.kind, options: command.options, arguments: arguments, notes: notes)
        return try finish(result, options: command.options)
    }

    private static func sides(
        _ command: CompareCommand, arguments: [String]
    ) throws(LoadGenError) -> [ComparisonSide] {
        guard command.kind == .commits else {
            if let loadgen = command.options.loadgen { return command.kind.sides(executable: loadgen) }
            try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: command.options.debugOk)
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
}
