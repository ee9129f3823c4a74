// `LoadGen run`: one workload, chosen by its options.
import ArgumentParser
import LabComparison
import LabScenarios
import LoadCore

struct RunCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Measures one workload, at full speed or at a given rate.",
        discussion: Workload.help)

    /// Declared only for the help. `normalise(_:)` passes a command line with `--vary` to `compare`.
    @Option(
        help: ArgumentHelp(
            "Measure " + CompareCommand.varyHelp + " Such a run takes the options of compare, such as --side."))
    var vary: String?

    @OptionGroup(title: "The load") var workload: WorkloadOptions
    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .run }

    /// Rewrites `run … --vary …` as `compare run … --vary …`.
    static func normalise(_ arguments: [String]) -> [String] {
        let isCurve = arguments.first == _commandName && arguments.contains { $0.starts(with: /--?vary(=|$)/) }
        return isCurve ? [CompareCommand._commandName] + arguments : arguments
    }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        options.shorten(&plan)
        if options.duration == nil { plan.writeSeconds = options.quick ? 1 : 5 }
        try workload.adjust(&plan, options)
    }
}
