// `LoadGen broker` and `LoadGen groups`: only the scenarios of topics and consumer groups, to compare two builds.
import ArgumentParser
import LabScenarios
import LoadCore

struct BrokerCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "broker",
        abstract: "Runs only the topic scenarios (batches, single records, delivery times), and verifies ingest.",
        shouldDisplay: false)

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .broker }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        options.shorten(&plan)
    }
}

/// `LoadGen groups`.
struct GroupsCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "groups",
        abstract: "Measures a consumer group of 100 members on a new cluster: its rebalances and offset commits.",
        shouldDisplay: false)

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .groups }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) { plan.injectsFaults = false }
}
