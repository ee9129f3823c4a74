// The measurement of the user's own workload or scenario, under the sides of `compare run` or of a preset.
import LabKit
import LabScenarios
import LoadCore
import UserInput

extension Sampler {
    /// - Parameter point: makes it one value of a curve.
    func workload(
        typed words: [String], at point: (option: VariedOption, value: String)? = nil
    ) throws(LoadGenError) -> Measurement {
        let sorted = try RunWords(RunNotes.split(words).rest)
        var options = sorted.options
        if let (option, value) = point {
            options += try RunWords(["--" + option.label(value)]).options
            guard !(options + sides.flatMap(\.options)).contains(where: { $0.name == "profile" }) else {
                throw .usage("--profile compares sides under one load: leave it or --vary out")
            }
        }
        let changed = sides.flatMap(\.changed.keys)
        if let option = changed.first(where: { options.value(of: $0.rawValue) != nil }) {
            throw .usage("this preset chooses --\(option.rawValue) for each side: leave it out")
        }
        let place = point.map { " at " + $0.option.label($0.value) } ?? ""
        var measurement: Measurement
        if sorted.operands.isEmpty, options.value(of: "load") != nil {
            measurement = try scenario(options, place: place)
        } else if sorted.operands.count == 1 {
            measurement = workload(named: sorted.operands[0], options, place: place)
        } else {
            let found =
                sorted.operands.isEmpty ? "" : ", not \(TypedValue.quoted(sorted.operands.joined(separator: " ")))"
            throw .usage("these options need one workload, such as kv_write\(found); put each --side in quotes")
        }
        if measurement.commands.first?.subject == .run(.skiplist),
            let option = changed.first(where: { $0 != .allocator })
        {
            throw .usage(
                "--\(option.rawValue) has no effect on skiplist, which runs no server; choose another workload")
        }
        let name = String(measurement.name.dropLast(place.count))
        measurement.place = point.map { CurvePlace(option: $0.option, value: $0.value, workload: name) }
        return measurement
    }

    /// - Parameter place: follows the name in the rows of a curve.
    private func workload(named operand: String, _ options: [RunOption], place: String) -> Measurement {
        let (known, word) = (Workload(argument: operand), TypedValue.word(operand))
        let subject = word == Subject.failover.name ? .failover : known.map(Subject.run) ?? .runUnknown(word)
        let name = (options.value(of: "name") ?? subject.name) + place
        let isPaced = sides.contains { Self.isPaced(known, options + $0.options) }
        var more = known == .skiplist || subject == .failover ? [] : Self.details(of: known, name: name)
        if !place.isEmpty { more.removeAll { $0.figure != .p50 && $0.figure != .residentMemory } }
        return workload(subject, options, name: name, isPaced: isPaced, adding: gapRows(name, options) + more)
    }

    /// Each `--load` has its own rows. The servers' costs belong to no single load, so there are no rows for them.
    /// - Parameter place: follows a load's name in the rows of a curve.
    func scenario(_ options: [RunOption], place: String = "") throws(LoadGenError) -> Measurement {
        var (names, rows, readsBack): ([String], [ComparedRow], Bool) = ([], [], false)
        for text in options.filter({ $0.name == "load" }).compactMap(\.value) {
            let load = try RunWords(ShellWords.split(text, of: "--load"))
            guard let operand = load.operands.first else { throw .usage("each --load begins with a workload") }
            let known = Workload(argument: operand)
            let name = load.options.value(of: "name") ?? known?.row ?? operand
            names.append(name)
            rows += Self.speedRows(name + place, load: name, isPaced: Self.isPaced(known, load.options))
            rows += gapRows(name + place, load: name, options)
            readsBack = readsBack || known == .transact
        }
        let name = options.value(of: "name") ?? ComparisonText.listed(names)
        return runs(name + place, rows, .scenario, options, lengths: [], readsBack: readsBack)
    }

    private static func isPaced(_ workload: Workload?, _ options: [RunOption]) -> Bool {
        options.value(of: "rate") != nil || workload?.needsRate == true
            || workload == .replay && options.value(of: "speed").map(TypedValue.word) != "max"
    }

    /// The row of the longest gap, if there are faults.
    private func gapRows(_ name: String, load: String? = nil, _ options: [RunOption]) -> [ComparedRow] {
        let hasFaults = (options + sides.flatMap(\.options)).value(of: "at") != nil
        return hasFaults ? [ComparedRow(name + " longest gap", of: .longestGap, load: load)] : []
    }
}
