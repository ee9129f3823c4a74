// `LoadGen broker`: the suite's rows about topics alone, for comparing two builds.
import ArgumentParser

struct BrokerCommand: ParsableCommand, LabCommand {
    static let configuration = CommandConfiguration(
        commandName: "broker",
        abstract: "Writes and reads topics: batches, single records, delivery times; verifies the ingest topic.")

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .broker }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) {
        if options.quick, options.duration == nil { plan.shorten() }
    }
}
