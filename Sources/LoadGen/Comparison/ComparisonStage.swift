// Runs `LoadGen compare`: finds or builds the sides, measures them, and prints and stores the result.
import Foundation
import LabCluster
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
        let sides = try sides(command, arguments: arguments)
        let measurements = try command.measurements(on: sides)
        var notes: [String] = []
        if command.runsOnlyMainRows {
            notes.append("--quick measures only the main rows. Leave it out for all, or choose others with --rows.")
        }
        let isOwnBuild = command.kind != .commits && command.options.loadgen == nil
        if !isOwnBuild, let old = sides.first(where: { !givesSamples($0.executable) }) {
            throw .usage(
                "\(old.executable) is too old for a comparison, or does not run; measure its server with "
                    + "compare run WORKLOAD --side '--server PATH'")
        }
        var result = try measure(
            measurements, kind: command.kind, options: command.options, arguments: arguments, notes: notes)
        if command.hasOwnLoad, command.vary.isEmpty { result.workload = measurements[0].name }
        return try finish(result, options: command.options)
    }

    /// Whether this LoadGen has the workloads and options that ``Sampler`` uses.
    private static func givesSamples(_ executable: String) -> Bool {
        ChildRun.ask(executable, ["run", "ingest", "--check-only", "--debug-ok"])?.status == 0
    }

    private static func sides(
        _ command: CompareCommand, arguments: [String]
    ) throws(LoadGenError) -> [ComparisonSide] {
        guard command.kind == .commits else {
            let loadgen = try loadgen(command.options, arguments: arguments)
            guard command.kind == .run else { return command.kind.sides(executable: loadgen) }
            return try command.typedSides(executable: loadgen)
        }
        guard let checkout = PackageCheckout.containing(executable: try executable())?.folder else {
            throw .usage("compare commits needs a checkout of Strata; run a LoadGen that was built inside one")
        }
        var builds: [CommitBuild] = []
        for word in command.words.prefix(2) { builds.append(try CommitBuild(word, checkout: checkout)) }
        var sides: [ComparisonSide] = []
        for build in builds {
            sides.append(
                ComparisonSide(name: build.name, executable: try build.build(checkout: checkout)))
        }
        return sides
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
