// Sorts the words of a side, or of `compare run`, into options of `LoadGen run` and flags of the servers. It knows only
// the names. `run` and the server judge the values.
import ArgumentParser
import CommandOptions
import LabScenarios
import LoadCore

struct RunWords {
    private struct Run: ParsableCommand {
        @OptionGroup var workload: WorkloadOptions
        @OptionGroup var options: LabOptions
    }

    static let declared: DeclaredCommand = DeclaredCommand(Run.self)
    /// Options of `run` that a comparison sets itself, or that would leave it without a sample.
    private static let reserved: Set<String> = [
        "sample", "check-only", "dry-run", "seed", "results", "json", "no-write", "keep-data", "strict", "meet",
        "vary", "stop-early",
    ]

    /// The words that are neither an option nor its value.
    private(set) var operands: [String] = []
    /// The servers' flags come last, as one option.
    private(set) var options: [RunOption] = []

    init(_ words: [String]) throws(LoadGenError) {
        let (optionNames, flagNames) = (Self.declared.optionNames, Self.declared.flagNames)
        var serverWords: [String] = []
        var rest = words[...]
        while let word = rest.popFirst() {
            guard word.hasPrefix("-") else {
                operands.append(word)
                continue
            }
            let body = word.drop { $0 == "-" }
            let name = String(body.prefix { $0 != "=" })
            let lacksValue = name.count == body.count
            guard !Self.reserved.contains(name) else {
                throw .usage("--\(name) can't be given to the runs of a comparison: leave it out")
            }
            if optionNames.contains(name), lacksValue {
                guard let value = rest.popFirst() else { throw .usage("--\(name) needs a value") }
                options.append(.typed(name, value: value))
            } else if optionNames.contains(name) || flagNames.contains(name) {
                options.append(.typed(name, value: lacksValue ? nil : String(body.dropFirst(name.count + 1))))
            } else {
                serverWords.append(word)
                if lacksValue, rest.first?.hasPrefix("-") == false { serverWords.append(rest.removeFirst()) }
            }
        }
        if !serverWords.isEmpty { options.append(.serverFlags(serverWords)) }
    }
}
