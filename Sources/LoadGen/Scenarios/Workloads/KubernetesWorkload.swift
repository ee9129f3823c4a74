// `LoadGen kubernetes`: the calls of a Kubernetes API server, against anything that speaks etcd's API. Clients update
// objects by compare-and-set, while one lists them in pages and watchers follow them with their previous values.
import ArgumentParser
import Base
import LabCluster
import LabKit
package import LoadCore
import UserInput

package struct KubernetesPlan: Hashable, Sendable {
    package var keys: Int = 10_000
    var watchers: Int = 100
    /// Updates due per second; nil for a closed loop.
    var rate: Double?
    var thresholds: [WorkloadPlan.Threshold] = []

    package static let valueBytes: Int = 2048
    static let listsPerSecond: Double = 10
    /// The allowed numbers of objects. An option outside this bound, or outside the next two, is refused.
    static let keysRange: ClosedRange<Int> = 20...1_000_000
    /// The allowed numbers of watchers.
    static let watchersRange: ClosedRange<Int> = 0...10_000
    /// The largest object.
    static let valueBytesMax: Int = 64 << 10

    package init(isQuick: Bool) {
        if isQuick { keys = 3000 }
    }

    package func shape(clients: Int, codec: KeyValueCodec) -> EtcdShape {
        var shape = EtcdShape(keys: keys, clients: clients, codec: codec)
        shape.watchers = watchers
        shape.wantsPrevious = true
        return shape
    }

    package func phase(warmupSeconds: Double, windowSeconds: Double, seed: UInt64) -> EtcdPhase {
        EtcdPhase(
            .compareAndSet, .time(warmupSeconds: warmupSeconds, windowSeconds: windowSeconds),
            pace: rate.map { Pace(arrivals: .poisson(seed: seed), perSecond: $0) }, listsPerSecond: Self.listsPerSecond)
    }
}

package struct KubernetesOptions: ParsableArguments {
    @Option(help: "Objects, of 20 kinds (default: 10k, with --quick 3k).", transform: TypedOption.count)
    var keys: Int?

    @Option(help: "Watchers, each of one kind (default: 100).", transform: TypedOption.count)
    var watchers: Int?

    @Option(
        help: "Updates per second, timed from when each is due (default: as fast as --clients get their answers).")
    var rate: String?

    @Option(help: "Seconds before the measured window (default: 1).", transform: TypedOption.seconds)
    var warmup: Double?

    @Option(help: "A limit for the updates; missing it exits with 99: p99<10ms, rate>5k; may be repeated.")
    var threshold: [String] = []

    package init() {}

    /// The shared options that this workload refuses, and whether each is given.
    static func useless(_ options: LabOptions) -> KeyValuePairs<String, Bool> {
        [
            "partitions": options.partitions != nil, "trials": options.trials != nil, "no-failover": options.noFailover,
        ]
    }

    /// Makes `suite` a run of this workload.
    package func adjust(_ suite: inout SuitePlan, _ options: LabOptions) throws(LoadGenError) {
        if let name = Self.useless(options).first(where: \.value)?.key {
            throw .usage("kubernetes has no use for --\(name): leave it out")
        }
        if suite.valueSizes.count > 1 { throw .usage("kubernetes takes one --value-size, not a range") }
        options.shorten(&suite)
        suite.writeSeconds = options.duration ?? (options.quick ? 1 : 5)
        suite.warmupSeconds = warmup ?? suite.warmupSeconds
        suite.valueBytes = options.valueSize?.upperBound ?? KubernetesPlan.valueBytes
        if options.endpoints == nil { suite.serverArguments += ["--history", "on"] }
        var plan = KubernetesPlan(isQuick: options.quick)
        plan.keys = keys ?? plan.keys
        plan.watchers = watchers ?? plan.watchers
        if let rate { plan.rate = try RateOptions.rate(rate, of: "rate") }
        for text in threshold { plan.thresholds.append(.init(objective: try RateOptions.objective(text))) }
        try OptionValue.check("keys", plan.keys, KubernetesPlan.keysRange)
        try OptionValue.check("clients", suite.clients, 1...plan.keys)
        try OptionValue.check("watchers", plan.watchers, KubernetesPlan.watchersRange)
        try OptionValue.check(
            "value-size", suite.valueBytes, KeyValueCodec.valueBytesMin...KubernetesPlan.valueBytesMax)
        guard (0...600).contains(suite.warmupSeconds) else {
            throw .usage("--warmup must be between 0 and 600 seconds")
        }
        suite.kubernetes = plan
    }
}
