// The caveats that a command line carries into its report, such as what another benchmark does differently with a
// workload file. They are options, so a release build, a repetition and a comparison all get them.

package enum RunNotes {
    private static let option: String = "--note"

    /// Separates the values of `--note` from the other words of a command line.
    package static func split(_ line: [String]) -> (notes: [String], rest: [String]) {
        var (notes, rest, words) = ([String](), [String](), line[...])
        while let word = words.popFirst() {
            if word.hasPrefix(option + "=") {
                notes.append(String(word.dropFirst(option.count + 1)))
            } else if word == option, let value = words.popFirst() {
                notes.append(value)
            } else {
                rest.append(word)
            }
        }
        return (notes, rest)
    }
}

extension RunReport {
    /// The caveats about the load that the command line gives.
    package var notes: [String] { RunNotes.split(command).notes }
}
