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
        assert(subject.isWorkload, "only run and failover write a sample")
        let name = name ?? subject.name
        var figures: [(suffix: String, RunFigure)] = [("", .rate), (" p99", .p99), (" server CPU", .processor)]
        let rates = sides.compactMap { (options + $0.options).value(of: "rate") }
        var lengths: [RunOption] = ["--duration=\(size.seconds(at: rates))", "--warmup=\(size.warmupSeconds)"]
        var compared = ComparedOption.allCases
        if isPaced { figures.swapAt(0, 1) }
        switch subject {
        case .failover: (figures, lengths) = ([("", .gap)], ["--trials=\(size.trials)"])
        case .run(.replay): lengths = []
        case .run(.transact): figures += [(" p50", .p50), (" generator CPU", .generatorProcessor)]
        case .run(.skiplist):
            figures = [
                (" put", .memtablePuts), (" get", .memtableGets), (" time to free", .memtableFree),
                (" resident memory", .memtableMemory),
            ]
            (lengths, compared) = (["--duration=\(size.skipListSeconds)"], [.allocator])
        default: break
        }
        let usual = figures.enumerated().map { place, figure in
            let detail = figure.1 == .processor && !countsCosts ? RowDetail() : nil
            return ComparedRow(name + figure.suffix, of: figure.1, isPrimary: place == 0, detail: detail)
        }
        let recovery = rates.contains(where: RateProfile.isMeant) ? ComparedRow(name + " recovery", of: .recovery) : nil
        let mean = isPaced ? ComparedRow(name + " mean", of: .meanLatency, detail: RowDetail()) : nil
        let rows = usual + [recovery, mean].compactMap(\.self) + more
        // A debug build must not rebuild itself here. Its check release_build voids the comparison.
        let flags: [RunOption] = size.isQuick ? ["--debug-ok", "--quick"] : ["--debug-ok"]
        // Only reading back shows that transactions were atomic.
        let readsBack = readsBack || subject == .run(.transact)
        let commands = sides.map { side in
            let given = options + side.values(of: compared.filter { side.changed[$0] != nil }) + side.options
            // Phases with times bring their own duration.
            let hasPhases = given.value(of: "rate")?.contains(":") == true
            let defaults = lengths.filter { given.value(of: $0.name) == nil && !(hasPhases && $0.name == "duration") }
            return SampleCommand(side: side, subject: subject, options: defaults + given + flags, readsBack: readsBack)
        }
        return measurement(name, rows, commands) { side, folder, seed throws(LoadGenError) in
            try commands[side].outcome(of: commands[side].runWorkload(folder: folder, seed: seed), rows: rows)
        }
    }

    /// Measures what the user asks for with `compare run`.
    /// - Parameter point: makes it one value of a curve.
    func workload(
        typed words: [String], at point: (option: VariedOption, value: String)? = nil
    ) throws(LoadGenError) -> Measurement {
        let sorted = try RunWords(RunNotes.split(words).rest)
        guard sorted.operands.count == 1 else {
            let found =
                sorted.operands.isEmpty ? "" : ", not \(TypedValue.quoted(sorted.operands.joined(separator: " ")))"
            throw .usage("compare run needs one workload, such as kv_write\(found); put each --side in quotes")
        }
        let (known, word) = (Workload(argument: sorted.operands[0]), TypedValue.word(sorted.operands[0]))
        let subject = word == Subject.failover.name ? .failover : known.map(Subject.run) ?? .runUnknown(word)
        var (options, name) = (sorted.options, subject.name)
        if let (option, value) = point {
            options += try RunWords(["--" + option.label(value)]).options
            name += " at " + option.label(value)
            guard !(options + sides.flatMap(\.options)).contains(where: { $0.name == "profile" }) else {
                throw .usage("--profile compares sides under one load: leave it or --vary out")
            }
        }
        let hasRate =
            sides.contains { (options + $0.options).value(of: "rate") != nil }
            || known == .replay
                && sides.contains { (options + $0.options).value(of: "speed").map(TypedValue.word) != "max" }
        var details = known == .skiplist || subject == .failover ? [] : Self.details(of: known, name: name)
        if point != nil { details.removeAll { $0.figure != .p50 && $0.figure != .residentMemory } }
        var measurement = workload(
            subject, options, name: name, isPaced: hasRate || known?.needsRate == true, adding: details)
        measurement.place = point.map { CurvePlace(option: $0.option, value: $0.value, workload: subject.name) }
        return measurement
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
