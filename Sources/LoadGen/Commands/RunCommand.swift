// `LoadGen run`: one workload, chosen by its options.
import ArgumentParser
import LabScenarios
import LoadCore

struct RunCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Measures one workload: as fast as it goes, or at a given rate.",
        discussion: Workload.help)

    @OptionGroup(title: "The load") var workload: WorkloadOptions
    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .run }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        options.shorten(&plan)
        if options.duration == nil { plan.writeSeconds = options.quick ? 1 : 5 }
        try workload.adjust(&plan, options)
    }
}
