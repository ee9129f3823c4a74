// Replaces a workload file on the command line with the options that it stands for, so a run records a command that
// needs no file. The file's notes become options too. They then survive a restart as a release build, and a repeated
// run.
import CommandOptions
import LabScenarios
import LoadCore
import UserInput

/// A command line without a workload file.
struct ExpandedLine {
    /// The commands that take a workload.
    private static let commands: [[String]] = [["run"], ["search"], ["sweep"], ["compare", "run"]]

    private(set) var words: [String]
    private var file: WorkloadFile?

    /// An option that the command line gives or varies replaces the file's key of that name.
    /// - Parameter line: with two dashes before each long option.
    init(_ line: [String]) throws(LoadGenError) {
        words = line
        guard let index = Self.indexOfFile(in: line) else { return }
        var file = try WorkloadFile(path: line[index])
        let varied = Self.values(of: "--vary", in: line).map { "--" + TypedValue.word(String($0.prefix { $0 != "=" })) }
        // The value of a --side may begin with dashes too.
        let own = zip([""] + line, line).filter { $0.0 != "--side" }.map { $0.1 }
        let given = Self.options(setBy: own + varied)
        var ofSides: Set<String> = []
        for side in Self.values(of: "--side", in: line) {
            ofSides.formUnion(Self.options(setBy: try ShellWords.split(side, of: "--side")))
        }
        file.remove(options: given)
        // One client can't keep to a rate, or share several connections.
        if ["search", "sweep"].contains(line[0]) || !given.union(ofSides).isDisjoint(with: ["rate", "connections"]) {
            file.removeDefaultClients()
        }
        // The file's options stay for the other sides.
        file.removeNotes(about: ofSides)
        words.replaceSubrange(index...index, with: file.entries.map(\.word) + file.notes.map { "--note=\($0)" })
        self.file = file
    }

    /// The words for the parser. The first `--load` is the command's own workload, whose options the others replace.
    func withFirstLoad() throws(LoadGenError) -> [String] {
        guard Self.commands.contains(Array(words.prefix(1))), let first = Self.values(of: "--load", in: words).first
        else { return words }
        let given = Self.options(setBy: words)
        let own = try LoadWords(first).words.filter { Self.options(setBy: [$0]).isDisjoint(with: given) }
        return [words[0]] + own + words.dropFirst()
    }

    /// The notes on settings of the file that LoadGen does not follow.
    var notes: [String] { file?.notes ?? [] }

    /// Puts the file and the line before a usage error about an option from the file. Returns nil for any other.
    func located(_ message: String) -> String? { file?.located(message) }

    /// The names of the options among `words`, and of the options that they replace.
    private static func options(setBy words: [String]) -> Set<String> {
        var names = Set(words.filter { $0.hasPrefix("--") }.map { String($0.drop { $0 == "-" }.prefix { $0 != "=" }) })
        if names.contains("from") { names.insert("rate") }
        let payloads: Set = ["compressibility", "payload-file"]
        return names.isDisjoint(with: payloads) ? names : names.union(payloads)
    }

    private static func values(of option: String, in line: [String]) -> [String] {
        zip([""] + line, line).compactMap { (before: String, word: String) -> String? in
            before == option ? word : word.hasPrefix(option + "=") ? String(word.dropFirst(option.count + 1)) : nil
        }
    }

    /// No workload has a point or a slash in its name, so such a word in its place is a file.
    private static func indexOfFile(in line: [String]) -> Int? {
        indexOfWorkload(in: line).flatMap { line[$0].contains { $0 == "." || $0 == "/" } ? $0 : nil }
    }

    /// The place of the workload's name or file; nil if the command takes none.
    static func indexOfWorkload(in line: [String]) -> Int? {
        guard let command = commands.first(where: { line.starts(with: $0) }) else { return nil }
        var index = command.count
        if line.dropFirst(index).first?.hasPrefix("-") == true {
            let flags = DeclaredCommand(LoadGenCommand.self).subcommand(named: command[0])?.flagNames ?? []
            while index < line.count, line[index].hasPrefix("-") {
                let isWhole = line[index].contains("=") || flags.contains(String(line[index].dropFirst(2)))
                index += isWhole ? 1 : 2
            }
        }
        return index < line.count ? index : nil
    }
}
