// The steps that every kind of comparison shares: measuring, and printing and storing the result.
import Base
import Foundation
import LabKit
import LoadCore
import UserInput

extension ComparisonStage {
    /// This many points of a curve share the default budget of one measurement.
    private static let pointsPerBudget: Int = 4

    /// Refuses wrong sides, then measures for as long as `options` say. An interruption keeps the complete blocks.
    /// - Parameter arguments: LoadGen's command line; the result stores it without credentials.
    static func measure(
        _ measurements: [Measurement], kind: ComparisonKind, options: BlockOptions, arguments: [String],
        notes: [String] = []
    ) throws(LoadGenError) -> ComparisonReport {
        for measurement in measurements {
            do throws(LoadGenError) {
                for command in measurement.commands { try command.check() }
            } catch {
                guard let place = measurement.place, case .usage(let message) = error else { throw error }
                throw .usage("--vary \(TypedValue.quoted(place.option.label(place.value))), \(message)")
            }
        }
        if let first = measurements.first, measurements.allSatisfy({ $0.untouchedReason != nil }) {
            throw .usage("\(first.name) is not measured (\(first.untouchedReason ?? "")); choose other --rows")
        }
        var result = emptyResult(kind, seed: options.anySeed, quick: options.quick)
        let shown = Secrets.hidden(in: arguments)
        result.command = shown
        result.notes = notes + RunNotes.split(shown).notes.map { "Note: \($0)" }
        result.slowdownLimit = options.failIfSlower
        let measured = measurements.filter { $0.untouchedReason == nil }
        let points = measured.filter { $0.place != nil }.map(\.sides.count).reduce(0, +)
        let length = options.length(
            measurements: points > 0 ? (points + pointsPerBudget - 1) / pointsPerBudget : measured.count)
        let opening = "\(announcement(measured, length)); seed \(result.seed); Ctrl-C keeps complete blocks"
        StandardError.write(TerminalLines.paragraph(opening))
        SignalThread.start()
        let machine = try LocalMachine(data: URL(fileURLWithPath: options.folder).path)
        defer { machine.close() }
        let run = ComparisonRun(measurements, length: length, seed: result.seed, machine: machine)
        run.measure(into: &result)
        // With another build or program, this process only waits; but it drives some peers itself.
        let onlyWaits = kind == .commits || kind == .programs || options.loadgen != nil
        if RunEnvironment.isDebugBuild, kind == .peers || !onlyWaits {
            let check = Check("release_build", passed: false, detail: "LoadGen was built for debug")
            result.checks = [check] + (result.checks ?? []).filter { $0.check != check.check }
        }
        guard options.failIfSlower != nil else { return result }
        do {
            let isValid = result.isValid && result.state == .complete
            try run.history.write(comparison: result.id, isValid: isValid, results: options.results)
        } catch {
            result.notes.append("The sides could not be added to the history: \(error)")
        }
        return result
    }

    private static func announcement(_ measurements: [Measurement], _ length: ComparisonLength) -> String {
        let sides = Set(measurements.map(\.sides)).count == 1 ? measurements[0].sides : []
        let pairing = sides.first.map { "\(sides.dropFirst().joined(separator: ", ")) against \($0): " } ?? ""
        let end =
            switch length {
            case .blocks(let count): "\(count) blocks"
            case .budget(let seconds, _): "until the intervals are narrow or \(NumberText.fixed(seconds, 0)) s are over"
            }
        if let place = measurements.first?.place {
            let values = place.option.label(place.option.values.joined(separator: ", "))
            return "\(sides.count > 1 ? pairing : "")\(place.workload) at \(values), \(end)"
        }
        return "\(pairing)\(NumberText.counted(measurements.count, "measurement")), \(end)"
    }

    /// A result without rows, as of now and of this machine.
    static func emptyResult(_ kind: ComparisonKind, seed: UInt64, quick: Bool) -> ComparisonReport {
        let started = WallTime.now()
        let environment = RunEnvironment.ofProgram()
        return ComparisonReport(
            id: "\(started.compact)-\(kind.rawValue)-\(environment.shortCommit)", kind: kind,
            started: started.iso8601, environment: environment, blocks: 1, seed: seed, quick: quick)
    }

    /// Prints and writes the result.
    static func finish(_ result: ComparisonReport, options: BlockOptions) throws(LoadGenError) -> ExitStatus {
        do {
            // The conclusion is the last thing on the terminal, even if no file can be written.
            defer { StandardOutput.write(ComparisonPage(result).terminal) }
            StandardError.write("written: \(try result.write(results: options.results))\n")
        }
        return try status(of: result, isStrict: options.strict)
    }

    /// Throws if a measurement failed, or if `aa` found a difference, because the method is then unreliable.
    static func status(of result: ComparisonReport, isStrict: Bool) throws(LoadGenError) -> ExitStatus {
        let failed = result.failedChecks
        if failed.contains(where: \.isAboutData) { return .dataLost }
        if result.state == .aborted { return .interrupted }
        let wrong = result.rows.filter(\.differs).map(\.row)
        if result.kind == .aa, !wrong.isEmpty {
            throw .failed("identical sides seemed to differ in: \(wrong.joined(separator: ", "))")
        }
        guard result.failures.isEmpty else {
            throw .failed("\(NumberText.counted(result.failures.count, "measurement")) failed")
        }
        if isStrict, !result.isValid { return .invalid }
        let gate = RegressionGate(result)?.decision
        if gate == .failed || failed.contains(where: { $0.check == Check.threshold }) { return .thresholdMissed }
        return gate == .undecided ? .undecided : .success
    }
}
