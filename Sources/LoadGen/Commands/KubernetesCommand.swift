// `LoadGen kubernetes`: a workload shaped like that of Kubernetes's API server, over etcd's API.
import ArgumentParser
import LabScenarios
import LoadCore

struct KubernetesCommand: ParsableCommand, LabCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "kubernetes",
        abstract: "Updates, lists and watches objects as Kubernetes does, on Strata or on etcd.",
        discussion: """
            Clients update values of 2 KiB (--value-size) by compare-and-set. Meanwhile another client lists them in \
            pages at one revision, and watchers follow the changes. Every answer and every event is checked.

            --endpoints takes the client addresses of anything that speaks etcd's v3 API: etcd, or the gRPC ports of \
            Strata with --history on. The connections are spread over exactly these addresses.
            """,
        shouldDisplay: false)

    @OptionGroup var workload: KubernetesOptions
    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { .kubernetes }

    func adjust(_ plan: inout SuitePlan) throws(LoadGenError) { try workload.adjust(&plan, options) }
}
