// `LoadGen partitions` and `LoadGen soak`: a cluster's use of resources with many partitions, and over a long time.
import ArgumentParser
import LabKit
import LabScenarios
import LoadCore
import UserInput

struct PartitionsCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "partitions",
        abstract: "Measures idle cost, failover and start time with many partitions (default: --partitions 1000).",
        shouldDisplay: false)

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .partitions }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        if options.partitions == nil { plan.partitions = SuitePlan.partitionsMax }
    }
}

struct SoakCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "soak",
        abstract: "Loads topics with a short retention, and checks that memory, open files and disk use don't grow.",
        shouldDisplay: false)

    @Option(help: "The length of the run (default: 1).", transform: TypedOption.minutes)
    var minutes: Double?

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .soak }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        guard minutes.map({ $0 > 0 && $0 <= ChaosCommand.minutesMax }) ?? true else {
            throw LoadGenError.usage(
                "--minutes must be above 0 and at most \(NumberText.fixed(ChaosCommand.minutesMax, 0))")
        }
        if let minutes { plan.chaosSeconds = minutes * 60 }
        plan.makeSoak()
    }
}
