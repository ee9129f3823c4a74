// Makes the measurements whose samples are runs of LoadGen. So a comparison can load whatever a run can, and has the
// same checks. A sample fails if it did not use its side's options: a fallback to POSIX is never reported as io_uring.
import LabKit
import LabScenarios
import LoadCore
import StorageLab
import UserInput

/// The duration and size of each measurement.
struct MeasurementSize: Hashable, Sendable {
    var diskSeconds = 2.0
    var serverSeconds = 3.0
    var warmupSeconds = 1.0
    var skipListSeconds = 1.0
    /// The faults of one sample of failover.
    var trials = 3
    var fileBytes = 512 << 20
    /// Scales the number of keys in each store.
    var keyShare = 1.0
    var isQuick = false

    var diskOptions: [RunOption] { ["--seconds=\(diskSeconds)", "--file-size=\(fileBytes)"] }

    /// The seconds of a load at these values of `--rate`. A slow one gets up to 10 s, for the latencies of a p99.
    func seconds(at rates: [String]) -> Double {
        let slowest = rates.compactMap { try? TypedOption.rate($0) }.min() ?? .infinity
        return max(serverSeconds, min(10, (12_000 / slowest).rounded(.up) / 10))
    }

    static let full = MeasurementSize()
    static let quick = MeasurementSize(
        diskSeconds: 0.5, serverSeconds: 1, warmupSeconds: 0.3, skipListSeconds: 0.2, trials: 1, fileBytes: 128 << 20,
        keyShare: 0.25, isQuick: true)
}

struct Sampler {
    typealias Subject = SampleCommand.Subject

    let sides: [ComparisonSide]
    let size: MeasurementSize

    /// Measures `LoadGen run` or `LoadGen failover`.
    /// - Parameters:
    ///   - name: begins the names of the rows, in place of the workload's name.
    ///   - isPaced: the rate is fixed, so the p99 is the primary row.
    ///   - countsCosts: false shows the processor time, but bases no advice on it.
    ///   - more: rows after the usual ones. A row that a run has no figure for is left out of the result.
    func workload(
        _ subject: Subject, _ options: [RunOption] = [], name: String? = nil, isPaced: Bool = false,
        readsBack: Bool = false, countsCosts: Bool = true, adding more: [ComparedRow] = []
    ) -> Measurement {
        let name = name ?? subject.name
        func row(_ suffix: String, _ figure: RunFigure, isPrimary: Bool = false) -> ComparedRow {
            ComparedRow("\(name) \(suffix)", of: figure, isPrimary: isPrimary)
        }
        let rates = sides.compactMap { (options + $0.options).value(of: "rate") }
        var lengths: [RunOption] = ["--duration=\(size.seconds(at: rates))", "--warmup=\(size.warmupSeconds)"]
        var rows = Self.speedRows(name, isPaced: isPaced)
        rows.insert(ComparedRow(name + " server CPU", of: .processor, detail: countsCosts ? nil : RowDetail()), at: 2)
        switch subject {
        case .failover: (rows, lengths) = ([ComparedRow(name, of: .gap, isPrimary: true)], ["--trials=\(size.trials)"])
        case .run(.replay): lengths = []
        case .run(.transact): rows += [row("p50", .p50), row("generator CPU", .generatorProcessor)]
        case .run(.skiplist):
            rows = [
                row("put", .memtablePuts, isPrimary: true), row("get", .memtableGets),
                row("time to free", .memtableFree), row("resident memory", .memtableMemory),
            ]
            lengths = ["--duration=\(size.skipListSeconds)"]
        default: break
        }
        if rates.contains(where: RateProfile.isMeant) { rows.append(row("recovery", .recovery)) }
        // Only reading back shows that transactions were atomic.
        let readsBack = readsBack || subject == .run(.transact)
        return runs(name, rows + more, subject, options, lengths: lengths, readsBack: readsBack)
    }

    /// The rate and the p99 of a load, the primary row first. A paced load also has its mean latency, which becomes
    /// primary if a run has too few latencies for a p99.
    static func speedRows(_ name: String, load: String? = nil, isPaced: Bool) -> [ComparedRow] {
        let rate = ComparedRow(name, of: .rate, load: load, isPrimary: !isPaced)
        let tail = ComparedRow(name + " p99", of: .p99, load: load, isPrimary: isPaced)
        let mean = ComparedRow(name + " mean", of: .meanLatency, load: load, detail: RowDetail())
        return isPaced ? [tail, rate, mean] : [rate, tail]
    }

    /// - Parameter lengths: the options that say how long a sample takes, unless others are given.
    func runs(
        _ name: String, _ rows: [ComparedRow], _ subject: Subject, _ options: [RunOption], lengths: [RunOption],
        readsBack: Bool
    ) -> Measurement {
        assert(subject.isWorkload, "only run and failover write a sample")
        let compared = subject == .run(.skiplist) ? [.allocator] : ComparedOption.allCases
        // A debug build must not rebuild itself here. Its check release_build voids the comparison.
        let flags: [RunOption] = size.isQuick ? ["--debug-ok", "--quick"] : ["--debug-ok"]
        let commands = sides.map { side in
            let given = options + side.values(of: compared) + side.options
            // Phases and faults bring their own times.
            let hasTimes = given.value(of: "rate")?.contains(":") == true || given.value(of: "at") != nil
            let defaults = lengths.filter { given.value(of: $0.name) == nil && !(hasTimes && $0.name == "duration") }
            return SampleCommand(side: side, subject: subject, options: defaults + given + flags, readsBack: readsBack)
        }
        return measurement(name, rows, commands) { side, folder, seed throws(LoadGenError) in
            try commands[side].outcome(of: commands[side].runWorkload(folder: folder, seed: seed), rows: rows)
        }
    }

    /// The rows that explain a difference, and give no advice.
    static func details(of workload: Workload?, name: String) -> [ComparedRow] {
        func row(_ suffix: String, _ figure: RunFigure, cause: String? = nil) -> ComparedRow {
            ComparedRow("\(name) \(suffix)", of: figure, detail: RowDetail(cause: cause))
        }
        var rows = workload == .transact ? [] : [row("p50", .p50)]
        for kind in workload?.mix == nil ? [] : KeyValueMix.kindNames {
            rows += [("p50", 0.5), ("p99", 0.99)].map { row("\(kind) \($0)", .latency(of: kind, quantile: $1)) }
        }
        rows += WriteStages.names.map { stage, place in row("stage \(stage)", .stage(stage), cause: place) }
        let costs: KeyValuePairs<String, RunFigure> = [
            "user time": .userTime, "kernel time": .kernelTime, "context switches": .contextSwitches,
            "page faults": .pageFaults, "system calls": .systemCalls, "syncs": .syncs, "disk flushes": .diskFlushes,
            "disk bytes": .diskBytes, "network bytes": .networkBytes,
        ]
        // Most page faults of a new process don't depend on its load, so any slower side has more for an operation.
        rows += costs.map {
            row($0, $1, cause: $1 == .pageFaults || ComparisonRow.machineCounters.contains($0) ? nil : $0)
        }
        return rows + [row("resident memory", .residentMemory)]
    }

    /// Measures `LoadGen disk`.
    func disk(_ name: String, _ pattern: DiskPattern, _ options: [RunOption] = []) -> Measurement {
        let rows = ComparedRow.marked([(name, .rate)])
        let commands = commands(.disk(pattern), options + size.diskOptions, setting: [.io])
        return measurement(name, rows, commands) { side, folder, seed throws(LoadGenError) in
            let sample = try commands[side].runDisk(folder: folder, seed: seed)
            return try SideOutcome(all: [sample.operationsPerSecond], of: rows)
        }
    }

    /// Measures `LoadGen storage`: it runs `verbs` in their order, and each of `counted` is a row.
    func storage(
        _ name: String, _ verbs: [StorageVerb], counted: Set<StorageVerb>, keys: Int, _ options: [RunOption] = []
    ) -> Measurement {
        let (counted, compared) = (verbs.filter(counted.contains), [ComparedOption.io, .allocator, .engine])
        let rows = ComparedRow.marked(counted.map { ("\(name) \($0)", .rate) } + [("\(name) peak memory", .memory)])
        let options = options + ["--num=\(Int(Double(keys) * size.keyShare))"]
        let commands = commands(.storage(verbs), options, setting: compared)
        return measurement(name, rows, commands) { side, folder, seed throws(LoadGenError) in
            try commands[side].run(folder: folder, seed: seed)
            let result = try StorageResult(below: folder)
            try commands[side].requireAskedValues(in: result.report)
            return try SideOutcome(all: counted.map(result.rate) + [result.mebibytes("peak")], of: rows)
        }
    }

    private func commands(_ subject: Subject, _ options: [RunOption], setting: [ComparedOption]) -> [SampleCommand] {
        sides.map { SampleCommand(side: $0, subject: subject, options: options + $0.values(of: setting)) }
    }

    private func measurement(
        _ name: String, _ rows: [ComparedRow], _ commands: [SampleCommand],
        measure: @escaping Measurement.Measure<SideOutcome>
    ) -> Measurement {
        Measurement(
            name: name, sides: sides.map(\.name), rows: rows, commands: commands,
            knowsServers: commands.allSatisfy { $0.options.value(of: "endpoints") == nil }, measure: measure)
    }
}
