// `LoadGen compare programs`: each side is a command line, for a load that `LoadGen run` can't make. The program takes
// one sample and prints its figures. The blocks, the statistics and the report are those of every comparison.
import LabCluster
import LabKit
import LoadCore
import UserInput

struct SampledPrograms {
    private static let sampleSecondsMax: Double = 3600

    /// One row for each `--figure`. The first is the primary row.
    private var rows: [ComparedRow] = []
    private var sides: [(label: String?, words: [String])] = []

    /// Parses the values of `--side` and `--figure`.
    init(sides texts: [String], figures: [String]) throws(LoadGenError) {
        for figure in figures.isEmpty ? ["rate=ops/s"] : figures {
            let parts = figure.split(separator: "=").map { TypedValue.trimmed(String($0)) }
            guard parts.count == 2, let unit = Quantity(rawValue: parts[1].replacing("us/", with: "µs/")) else {
                let units = Quantity.allCases.map(\.rawValue).joined(separator: ", ")
                throw .usage("--figure \(TypedValue.quoted(figure)) is not NAME=UNIT; the units are \(units)")
            }
            guard !rows.contains(where: { $0.name == parts[0] }) else {
                throw .usage("two figures are named \(TypedValue.quoted(parts[0])); rename one")
            }
            rows.append(ComparedRow(parts[0], unit, isPrimary: rows.isEmpty))
        }
        for text in texts {
            var words = try ShellWords.split(text, of: "--side")
            let label = words.first?.hasPrefix(ComparisonSide.label) == true ? words.removeFirst() : nil
            guard !words.isEmpty, label != ComparisonSide.label else {
                throw .usage("--side \(TypedValue.quoted(text)) is not a command; write 'name=WORD PROGRAM ARGUMENTS'")
            }
            sides.append((label, words))
        }
    }

    var measurement: Measurement {
        Measurement(name: rows[0].name, sides: ComparisonSide.names(of: sides), rows: rows, knowsServers: false) {
            index, folder, _ throws(LoadGenError) in
            // env searches the PATH, and takes variables before the program.
            let output = try ChildRun.run(
                "/usr/bin/env", sides[index].words, log: folder + ".log", secondsMax: Self.sampleSecondsMax)
            return SideOutcome(figures: try figures(in: output))
        }
    }

    /// The numbers on the last line of a program's output, one for each row.
    func figures(in output: String) throws(LoadGenError) -> [Double?] {
        let line = output.split(whereSeparator: \.isNewline).last ?? ""
        let figures = line.split(whereSeparator: \.isWhitespace).map { Double($0) }
        guard figures.count == rows.count, !figures.contains(nil) else {
            throw .failed(
                "a program's last line must be one number for each --figure, not \(TypedValue.quoted(String(line)))")
        }
        return figures
    }
}
