// `LoadGen search` and `LoadGen sweep`: the commands that offer load at one rate after another.
import ArgumentParser
import LabScenarios
import LoadCore

struct SearchCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "search",
        abstract: "Finds the highest rate that meets an objective (--slo) without a growing queue.",
        discussion: Workload.help)

    @OptionGroup(title: "The load") var workload: WorkloadOptions
    @OptionGroup var rate: RateOptions
    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .search }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        try rate.adjust(&plan, workload, options)
    }
}

struct SweepCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "sweep", abstract: "Measures latency against throughput, and finds the knee of the curve.",
        discussion: Workload.help)

    @Option(help: "The rates, per second, separated by commas (default: doubled from --from until one fails).")
    var rates: String?

    @OptionGroup(title: "The load") var workload: WorkloadOptions
    @OptionGroup var rate: RateOptions
    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .sweep }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        try rate.adjust(&plan, workload, options, rates: rates)
    }
}
