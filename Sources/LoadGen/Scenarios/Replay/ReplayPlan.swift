// The options of the workload `replay`, and the replay that they ask for.
import ArgumentParser
import LabKit
import LoadCore
import UserInput

struct ReplayOptions: ParsableArguments {
    @Option(
        help: """
            For replay: a file of Redis's MONITOR, one of Twitter's cache traces, or a CSV with time,op,key,size,ttl; \
            also compressed by zstd, gzip or xz.
            """, transform: TypedOption.path)
    var trace: String?

    @Option(
        help: "For replay: 2 is twice as fast as recorded; max is as fast as --clients get their answers (default: 1).",
        transform: TypedValue.word)
    var speed: String?

    @Option(
        help: "For replay: on first creates the keys that the trace reads before it writes them (default: on).",
        transform: TypedValue.word)
    var preload: String?

    @Option(
        help: "For replay: off lets operations on one key overlap and overtake each other (default: on).",
        transform: TypedValue.word)
    var keyOrder: String?

    /// The options of other workloads on keys that a trace replaces, or that need several generators.
    static let replacedNames: Set<String> = [
        "mix", "distribution", "keys", "key-size", "ttl", "scan-length", "data-set", "page-cache", "workers", "meet",
    ]

    var given: [(name: String, isGiven: Bool)] {
        [("trace", trace != nil), ("speed", speed != nil), ("preload", preload != nil), ("key-order", keyOrder != nil)]
    }

    /// Gives `plan` its trace, and `suite` the trace's length.
    func describe(_ plan: inout WorkloadPlan, _ suite: inout SuitePlan, _ options: LabOptions, warmup: Double?)
        throws(LoadGenError)
    {
        suite.warmupSeconds = warmup ?? 0
        let replay = try ReplayPlan(
            self, duration: options.duration, warmupSeconds: suite.warmupSeconds, isOnlyChecked: options.checkOnly)
        (plan.replay, plan.mix, plan.keys) = (replay, replay.mix, UInt32(clamping: replay.preloadedKeys))
        if replay.speed != nil { suite.writeSeconds = replay.windowSeconds(after: suite.warmupSeconds) }
    }
}

struct ReplayPlan: Hashable, Sendable {
    let path: String
    /// Nil for as fast as the servers answer.
    let speed: Double?
    let preloads: Bool
    let keepsOrder: Bool
    let survey: TraceSurvey
    /// The user's `--duration`.
    private let duration: Double?

    private static let speeds: ClosedRange<Double> = 0.001...1e6
    private static let windowSeconds: ClosedRange<Double> = 0.1...3600
    /// A comparison checks its command lines first, and has little time for that.
    private static let checkedOperations: UInt64 = 20_000

    /// Reads the trace as far as it will be replayed.
    /// - Parameter isOnlyChecked: reads only the beginning; the plan can't be run then.
    init(_ options: ReplayOptions, duration: Double?, warmupSeconds: Double, isOnlyChecked: Bool = false)
        throws(LoadGenError)
    {
        guard let path = options.trace else { throw .usage("replay needs its trace: give --trace FILE") }
        let word = options.speed ?? "1"
        let speed = Double(word.hasSuffix("x") ? word.dropLast() : word[...])
        guard word == "max" || speed.map(Self.speeds.contains) == true else {
            throw .usage("--speed: \(TypedValue.quoted(word)) is not max, or a factor from 0.001 to 1000000")
        }
        for (name, value) in [("preload", options.preload), ("key-order", options.keyOrder)] {
            guard ["on", "off"].contains(value ?? "on") else { throw .usage("--\(name) must be on or off") }
        }
        guard speed != nil || warmupSeconds == 0 else { throw .usage("--speed max has no --warmup: leave it out") }
        (self.path, self.speed, self.duration) = (path, speed, duration)
        (preloads, keepsOrder) = (options.preload != "off", options.keyOrder != "off")
        let seconds = speed.map { (warmupSeconds + (duration ?? Self.windowSeconds.upperBound)) * $0 } ?? duration
        survey = try TraceSurvey(
            path: path, limit: seconds.map { UInt64(($0 * 1e9).rounded()) } ?? .max,
            operationsMax: isOnlyChecked ? Self.checkedOperations : .max)
        guard survey.findings.hasTimes || (speed == nil && duration == nil) else {
            throw .usage("\(path) has no column 'time'; add one, or give --speed max and no --duration")
        }
        guard isOnlyChecked || warmupSeconds < self.seconds ?? .infinity else {
            throw .usage("--warmup takes all of the trace's \(LoadCourse.text(seconds: self.seconds ?? 0)) s")
        }
    }

    /// With the warm-up; nil if that depends on the servers.
    private var seconds: Double? { speed.map { Double(survey.nanoseconds) / 1e9 / $0 } }

    /// Infinite for a replay that is as fast as the servers answer.
    func windowSeconds(after warmupSeconds: Double) -> Double {
        // A microsecond more, so that no rounding puts the last operation after the window.
        seconds.map { max($0 - warmupSeconds, Self.windowSeconds.lowerBound) + 1e-6 } ?? .infinity
    }

    var preloadedKeys: UInt64 { preloads ? survey.unwrittenKeys : 0 }

    var mix: KeyValueMix {
        let all = Double(survey.counts.reduce(0, +))
        func percent(_ kind: OperationKind) -> Double {
            let exact = 100 * Double(survey.counts[kind.rawValue]) / all
            // A rare kind must not be rounded to zero.
            return (1...99).contains(exact) ? (exact * 10).rounded() / 10 : exact
        }
        return KeyValueMix(read: percent(.read), update: percent(.update), delete: percent(.delete))
    }

    /// For the title of a result.
    var text: String {
        let name = path.split(separator: "/").last.map(String.init) ?? path
        let pace = speed.map { $0 == 1 ? "at its own speed" : "at \(Self.text(of: $0)) times its speed" }
        return
            "\(NumberText.grouped(survey.operations)) operations on about \(NumberText.grouped(survey.keys)) keys of "
            + "\(TypedValue.quoted(name)) (\(survey.findings.format.rawValue)), \(pace ?? "as fast as they go")"
    }

    private static func text(of number: Double) -> String { Int(exactly: number).map(String.init) ?? "\(number)" }

    /// The keys of a workload file that say how the trace is replayed.
    var values: [(String, String?)] {
        [
            ("speed", speed.map(Self.text) ?? "max"), ("preload", preloads ? "on" : "off"),
            ("key-order", keepsOrder ? "on" : "off"), ("duration", duration.map { "\($0)s" }),
        ]
    }

    /// The remarks of `--dry-run` about the trace, as comments of a workload file.
    var remarks: String {
        let length = seconds.map { " It takes \(LoadCourse.text(seconds: $0)) s." } ?? ""
        return (["\(text): \(mix.text).\(length)"] + summary().sentences).map { "# \($0)\n" }.joined()
    }

    /// - Parameter more: further notes that are known only after the run.
    func summary(adding more: [String] = []) -> ReplaySummary {
        func commands(_ counts: [String: UInt64]) -> [ReplaySummary.Command] {
            counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map { .init(name: $0.key, count: $0.value) }
        }
        let findings = survey.findings
        var notes: [String] = []
        if findings.isCut, duration == nil { notes.append("A run lasts an hour at most, so the rest is left out.") }
        if findings.isCut, duration != nil { notes.append("The trace goes on after --duration.") }
        if survey.hasWholeSeconds, speed != nil {
            notes.append("The times are whole seconds, so each second's operations are spread evenly over it.")
        }
        let counted = [
            ("Preloaded keys whose size is guessed, from --value-size", preloads ? survey.unsizedKeys : 0),
            ("Writes whose size is guessed, from --value-size", survey.unsizedWrites),
            ("Expiry commands that are sent as the TTL of the write before them", findings.mergedExpiries),
            ("Lines that are out of time order, and are replayed in file order", findings.disordered),
        ]
        notes += counted.filter { $1 > 0 }.map { "\($0): \(NumberText.grouped($1))." }
        if let line = findings.unfinishedLine { notes.append("Line \(line) is cut off, and is left out.") }
        if !findings.ignoredColumns.isEmpty {
            let names = findings.ignoredColumns.prefix(10).map(TypedValue.quoted).joined(separator: ", ")
            notes.append("Columns that are not used: \(names).")
        }
        if preloads, survey.keys > KeyFilter.keysUsualMax {
            notes.append("The trace has so many keys that the preload misses some of them.")
        }
        return ReplaySummary(
            format: findings.format.rawValue, speed: speed, operations: survey.operations, preloadedKeys: preloadedKeys,
            skipped: commands(findings.skipped), simplified: commands(findings.simplified),
            split: commands(findings.split), notes: notes + more)
    }
}
