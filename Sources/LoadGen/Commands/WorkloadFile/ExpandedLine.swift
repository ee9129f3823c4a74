// Replaces a workload file on the command line by its words. So a run records a command that needs no file.
// The notes become words too, so that they reach the report, also of a release build or of a repetition.
import CommandOptions
import LoadCore

/// A command line without a workload file.
struct ExpandedLine {
    /// The commands that take a workload.
    private static let commands: [[String]] = [["run"], ["search"], ["sweep"], ["compare", "run"]]

    private(set) var words: [String]
    private var file: WorkloadFile?

    /// An option on the command line replaces the file's key of that name.
    /// - Parameter line: with two dashes before each long option.
    init(_ line: [String]) throws(LoadGenError) {
        words = line
        guard let index = Self.indexOfFile(in: line) else { return }
        var file = try WorkloadFile(path: line[index])
        var given = Set(line.filter { $0.hasPrefix("--") }.map { String($0.dropFirst(2).prefix { $0 != "=" }) })
        if given.contains("from") { given.insert("rate") }
        let payloads: Set = ["compressibility", "payload-file"]
        if !given.isDisjoint(with: payloads) { given.formUnion(payloads) }
        file.remove(options: given)
        words.replaceSubrange(index...index, with: file.entries.map(\.word) + file.notes.map { "--note=\($0)" })
        self.file = file
    }

    /// What the file asks for and does not get.
    var notes: [String] { file?.notes ?? [] }

    /// Puts the file and the line before a usage error about an option from the file. Returns nil for any other.
    func located(_ message: String) -> String? { file?.located(message) }

    /// No workload has a point or a slash in its name, so such a word in its place is a file.
    private static func indexOfFile(in line: [String]) -> Int? {
        guard let command = commands.first(where: { line.starts(with: $0) }) else { return nil }
        var index = command.count
        if line.dropFirst(index).first?.hasPrefix("-") == true {
            let flags = DeclaredCommand(LoadGenCommand.self).subcommand(named: command[0])?.flagNames ?? []
            while index < line.count, line[index].hasPrefix("-") {
                let isWhole = line[index].contains("=") || flags.contains(String(line[index].dropFirst(2)))
                index += isWhole ? 1 : 2
            }
        }
        return index < line.count && line[index].contains(where: { $0 == "." || $0 == "/" }) ? index : nil
    }
}
