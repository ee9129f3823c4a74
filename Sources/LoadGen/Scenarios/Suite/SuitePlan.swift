// How long each part of a run takes and how large it is: the numbers behind `main` and `quick`.
package import LabCluster
import LabKit
package import LoadCore

/// What a run does.
package struct SuitePlan: Hashable, Sendable {
    package enum Kind: String, Hashable, Sendable {
        case main, quick, failover, chaos, broker, groups, partitions, soak, search, sweep, run, kubernetes
    }

    package var kind: Kind
    package var nodes = 3
    package var clients = clientsUsual
    /// The size of the largest value.
    package var valueBytes = 256
    /// Set if the sizes of values are a range.
    var valueBytesLeast: Int?
    package var trials = trialsQuick
    /// Partitions of the ingest topic.
    package var partitions = 6
    /// Whether leaders are killed under load.
    package var injectsFaults = true
    package var seed: UInt64
    /// Measured windows, in seconds; each has a warm-up in front of it.
    var ingestSeconds = 5.0
    package var writeSeconds = 8.0
    var readSeconds = 5.0
    package var warmupSeconds = 1.0
    /// The window of each broker row after ingest.
    var rowSeconds = 3.0
    var rowWarmupSeconds = 0.5
    /// The duration of chaos and soak.
    package var chaosSeconds = 60.0
    /// The faults that chaos may inject.
    package var chaosFaults = Set(ChaosFault.allCases)
    /// Whether the topic of the record log is compacted.
    package var compactsRecordLog: Bool = false
    /// Whether chaos also runs transactions on topics.
    package var hasTransactions: Bool = false
    /// Undisturbed load before each fault of a failover.
    var settleSeconds = 1.0
    /// The fault of each trial of a failover. It hits the leader, except in a rolling restart.
    package var fault = LeaderFault.kill
    /// Connections to each node during a failover. Each carries one write at a time.
    var failoverConnections = OfferedWrites.connectionsUsual
    /// The network between the nodes.
    package var network = NetworkKind.loopback
    /// Set for `search` and `sweep`.
    package var rates: RatePlan?
    /// Set for `run`, `search` and `sweep`.
    package var workload: WorkloadPlan?
    /// The plans of the loads that run beside the workload.
    var besides: [SuitePlan] = []
    /// When such a load begins, and whether it then runs as long as the first one.
    var start: Moment = .seconds(0)
    var endsWithFirst: Bool = false
    var faults: [PlannedFault] = []
    /// The user's way to do the faults of the leader.
    var faultCommand: String?
    /// Set for `kubernetes`.
    var kubernetes: KubernetesPlan?
    /// Where the workload's keys are kept between runs.
    package var dataSet: DataSet?
    package var keepData = false
    /// The bytes that the run may send to running servers that don't tell their free space.
    var writeLimit: Int = 1 << 30
    package var progress = ProgressStyle.auto
    /// Extra command-line options for each server.
    package var serverArguments: [String] = []
    /// The processes behind `--endpoints`; empty if they are unknown.
    package var serverProcesses: [Int32] = []
    /// Whether the run is one sample of a comparison. A sample skips the work whose results the comparison does not
    /// use.
    package var isSample: Bool = false
    /// Whether a sample reads back what it wrote to the embedded cluster.
    var isReadBack: Bool = false
    /// Applies to the embedded cluster only.
    package var security = SecurityLevel.off
    /// Leaves out the skip list and the broker's rows after ingest.
    var isHeadlineOnly = false
    package var name: String?
    package var command: [String]

    static let clientsUsual = 64
    /// Enough to see that a fault is survived.
    package static let trialsQuick = 3
    /// The most clients of a run. This bound and those below keep a run's ledger within memory and its table readable.
    /// Options beyond them are refused.
    package static let clientsMax = 10_000
    /// The largest value. A replay skips and counts a command with a larger one.
    static let valueBytesMax = 1 << 20
    static let trialsMax = 1000
    package static let nodesMax = 9
    package static let partitionsMax = 1000

    init(_ kind: Kind, seed: UInt64, command: [String]) {
        self.kind = kind
        self.seed = seed
        self.command = command
        if kind == .quick { shorten() }
    }

    /// Shortens the windows for a smoke test, except `chaosSeconds`.
    package mutating func shorten() {
        ingestSeconds = 2
        writeSeconds = 3
        readSeconds = 2
        warmupSeconds = 0.5
        settleSeconds = 0.4
        rowSeconds = 0.8
        rowWarmupSeconds = 0.2
        // A smoke test must pass on a slow disk: two nodes carry 1,000 writes a second that take 250 ms each.
        failoverConnections = 128
    }

    /// Estimates how long the run takes: its windows, plus the usual time for starting, preloading and reading back.
    /// Nil if the time depends on the cluster alone.
    /// - Parameter isEmbedded: whether LoadGen starts the cluster.
    package func expectedSeconds(isEmbedded: Bool) -> Double? {
        let frame: Double = isEmbedded ? 5 : 2
        let writes = warmupSeconds + writeSeconds
        let rows = isHeadlineOnly ? 0 : Double(Suite.brokerSteps) * (rowWarmupSeconds + rowSeconds)
        // What was ingested is read back.
        let topics = 1.5 * (warmupSeconds + ingestSeconds) + rows
        let faults = Double(trials) * (settleSeconds + 1.2)
        let preparation = workload.map { $0.mix.needsKeys ? Double($0.keys) / 20_000 : 2 } ?? 0
        switch kind {
        case .main, .quick:
            let reads: Double = (kind == .main ? 2 : 1) * (warmupSeconds + readSeconds)
            let hasFaults = isEmbedded && injectsFaults && nodes > 2
            return frame + (kind == .main ? 6 : 1) + topics + writes + reads + (hasFaults ? faults : 0)
        case .broker: return frame + topics
        case .failover: return frame + faults
        case .chaos, .soak: return frame + 1.1 * chaosSeconds
        case .run: return frame + writes + preparation
        case .kubernetes: return frame + writes + Double(kubernetes?.keys ?? 0) / 5000
        case .search, .sweep:
            return rates.map { frame + preparation + $0.expectedTrials * writes }
        case .groups, .partitions: return nil
        }
    }

    /// The most connections that the run's loops have at a time.
    package var connectionsMax: Int {
        let hasFailover = kind == .failover || ([.main, .quick].contains(kind) && injectsFaults)
        let keys = workload.map { $0.workload.mix == nil ? 0 : clients } ?? clients
        return max(keys, hasFailover ? nodes * failoverConnections : 0) + besides.reduce(0) { $0 + $1.connectionsMax }
    }

    /// This plan, and those of the loads beside its workload.
    package var loads: [SuitePlan] { [self] + besides }
    /// The time of the workload, with its warm-up.
    var loadSeconds: Double { warmupSeconds + writeSeconds }
    /// Whether all work of the servers during the window is for the workload, and nothing disturbs them.
    var isOneSteadyLoad: Bool { besides.isEmpty && faults.isEmpty }

    /// The `delete.retention.ms` of the record log; nil unless it is compacted. A replica may be a minute late with a
    /// round of cleaning, and false clocks may be two hours apart. A shorter time would let readers miss tombstones.
    var recordLogDeleteRetentionMilliseconds: UInt64? {
        guard compactsRecordLog else { return nil }
        return chaosFaults.contains(where: \.needsFalseClock) ? 3 * 3_600_000 : 60_000
    }

    var valueSizes: ClosedRange<Int> { (valueBytesLeast ?? valueBytes)...valueBytes }
    /// Whether the rate of each row should be the same throughout its window.
    var expectsSteadyLoad: Bool { rates == nil && !isAboutFaults }
    /// Whether the run begins with load alone, which must cause no election.
    var expectsNoElection: Bool { !isAboutFaults && kind != .partitions }
    /// Whether a second window would measure the same as the first. A comparison has its blocks instead.
    var mayRepeatWindows: Bool {
        guard !isSample, !isAboutFaults, isOneSteadyLoad, kind != .soak else { return false }
        guard let workload else { return true }
        let keepsKeys = workload.mix.insert == 0 && workload.mix.delete == 0 && workload.expirySeconds == 0
        return keepsKeys && workload.teamSize == 1 && !workload.isProfiled
    }
    /// The basis of the run's time limits for waiting for a quiet machine and for repeating windows. It is 0 for a
    /// smoke test.
    package var quietTimeoutSeconds: Double {
        guard writeSeconds > RepeatBudget.windowSecondsMin else { return 0 }
        return min(expectedSeconds(isEmbedded: false) ?? .infinity, 3 * writeSeconds)
    }
    /// Whether faults come while the cluster is loaded.
    var isAboutFaults: Bool { kind == .failover || kind == .chaos || !faults.isEmpty }
}
