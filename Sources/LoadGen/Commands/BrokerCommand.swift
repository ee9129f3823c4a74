// `LoadGen broker` and `LoadGen groups`: only the scenarios of topics and consumer groups, to compare two builds.
import ArgumentParser
import LabScenarios
import LoadCore

struct BrokerCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "broker",
        abstract: "Writes and reads topics: batches, single records, delivery times; verifies the ingest topic.",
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
        abstract: "A hundred members of a consumer group divide a topic on a fresh cluster, then commit all the time.",
        shouldDisplay: false)

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .groups }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) { plan.injectsFaults = false }
}
