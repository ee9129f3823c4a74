// The transcripts in Docs, typed into a shell line by line, on the ports that they name. What the programs
// answer must be what the page shows. Runs alone: the ports are fixed.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct TranscriptTests {
        private static let package = URL(fileURLWithPath: #filePath)
            .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent().path

        @Test(arguments: ["Use/Transcripts/sentinel", "Use/Transcripts/logbroker", "Run/Operations"])
        func aPageShowsWhatHappens(name: String) throws {
            let page = try String(contentsOfFile: "\(Self.package)/Docs/\(name).md", encoding: .utf8)
            let folder = try TemporaryFolder()
            try FileManager.default.createSymbolicLink(
                atPath: "\(folder.path)/Scripts", withDestinationPath: "\(Self.package)/Scripts")
            let shell = try TranscriptShell(folder: folder.path)
            defer { shell.close() }
            for step in TranscriptStep.steps(of: page) {
                if step.command.hasSuffix("&") {
                    try shell.startServer(step.command)
                } else if step.command.hasPrefix("Server cluster status") {
                    // A busy member shows as silent or unresponsive for a moment.
                    var answer = ""
                    try? eventually("the members are as shown") {
                        answer = try shell.type(step.command)
                        return step.allows(answer)
                    }
                    #expect(step.allows(answer), "\(name).md: \(step.command)\nanswers\n\(answer)")
                } else {
                    let answer =
                        try step.isInterrupted ? step.answerUntilInterrupted(in: folder.path) : shell.type(step.command)
                    #expect(step.allows(answer), "\(name).md: \(step.command)\nanswers\n\(answer)")
                }
            }
            let ends = try shell.type("for job in $(jobs -p); do kill $job; wait $job; echo $?; done")
            #expect(Set(ends.split(separator: "\n")) == ["0"], "every server ends well")
        }

        /// Each command that the page names in its sentences is typed in one of its transcripts.
        @Test func everyCommandForOperatorsIsTyped() throws {
            let page = try String(contentsOfFile: "\(Self.package)/Docs/Run/Operations.md", encoding: .utf8)
            // Tests/Scripts/check-topologies runs the commands whose prompt names a machine.
            let typed = page.matches(of: /(?m)^ *\w*\$ .+$/).map(\.output).joined(separator: "\n")
            let named = Set(
                page.matches(of: /`Server((?:\s+[a-z][a-z-]*)+)/).map { match in
                    match.1.split(whereSeparator: \.isWhitespace).prefix(2).joined(separator: " ")
                })
            #expect(named.count > 10)
            for command in named.sorted() {
                #expect(typed.contains("Server \(command)"), "Server \(command) is named and never typed")
            }
        }
    }
}

/// The shell into which a page is typed. It keeps its jobs from one command to the next, and ends with them.
private final class TranscriptShell {
    private let folder: String
    private let keyboard: FileHandle
    private let program: Program
    private var count = 0

    init(folder: String) throws {
        self.folder = folder
        // Open for reading too, so that writing never fails, whatever becomes of the shell.
        guard mkfifo("\(folder)/keyboard", 0o600) == 0,
            let keyboard = FileHandle(forUpdatingAtPath: "\(folder)/keyboard")
        else { throw TestFailure("no pipe can be made in \(folder)") }
        self.keyboard = keyboard
        program = try Program.startShell("exec bash <keyboard", folder: folder, name: "shell")
        _ = try type("trap 'kill $(jobs -p) 2>/dev/null' EXIT")
    }

    /// Types a command and waits until it has ended.
    /// - Returns: what a terminal shows, standard output and standard error.
    func type(_ command: String) throws -> String {
        count += 1
        let answer = "\(folder)/answer\(count)"
        try keyboard.write(
            contentsOf: Data("{ \(command)\n} </dev/null >\(answer) 2>&1; mv \(answer) \(answer).whole\n".utf8))
        try eventually("\(command) has ended") {
            FileManager.default.fileExists(atPath: "\(answer).whole")
        }
        return try String(contentsOfFile: "\(answer).whole", encoding: .utf8)
    }

    /// Starts a server in the background and waits until it is healthy or, for a cluster member, until it answers.
    func startServer(_ command: String) throws {
        let log = "server\(count).log"
        _ = try type(":")
        // The pages show no elections, which a busy machine would cause.
        let steady = command.contains("--peers") ? TestNode.steadyLeader.joined(separator: " ") : ""
        let line = "\(command.dropLast()) \(steady) </dev/null >\(folder)/\(log) 2>&1 &\n"
        try keyboard.write(contentsOf: Data(line.utf8))
        let port = command.firstMatch(of: /--http :(\d+)/)?.1
        let address = port.map { "localhost:\($0)/healthz" } ?? "localhost:8080/health"
        do {
            try eventually("\(command) serves") {
                try Program.shell("curl -sf \(address)", folder: folder).status == 0
            }
            guard let name = command.firstMatch(of: /--id (\w+) .*--join/)?.1 else { return }
            // A person types the next command later than this.
            try eventually("\(name) asks to be added") {
                try Program.shell("Server cluster status --endpoint :8001", folder: folder)
                    .output.contains("\(name) waits to be added")
            }
        } catch {
            throw TestFailure("\(error): \((try? String(contentsOfFile: "\(folder)/\(log)", encoding: .utf8)) ?? "")")
        }
    }

    func close() {
        try? keyboard.close()
        _ = try? program.wait()
    }
}

/// One command of a transcript, and what the page says that it answers.
private struct TranscriptStep {
    var command: String
    private(set) var shown: [String] = []
    /// Whether the user ends the command with Ctrl-C after seeing the answer.
    private(set) var isInterrupted = false

    /// The commands in the console blocks of a Markdown page. A command begins with `$ ` and continues after a
    /// backslash. Its answer ends at the next command or at the end of the block.
    static func steps(of page: String) -> [Self] {
        var steps: [Self] = []
        var isInBlock = false
        for line in page.split(separator: "\n", omittingEmptySubsequences: false).map(String.init) {
            if line.hasPrefix("```") {
                isInBlock = line == "```console"
            } else if isInBlock, line.hasPrefix("$ ") {
                steps.append(Self(command: String(line.dropFirst(2))))
            } else if isInBlock, let last = steps.indices.last {
                if steps[last].command.hasSuffix("\\") {
                    steps[last].command += "\n" + line
                } else if line == "^C" {
                    steps[last].isInterrupted = true
                } else if !line.isEmpty {
                    steps[last].shown.append(line)
                }
            }
        }
        return steps
    }

    /// Whether `answer` matches the page. `…` matches anything within a line; alone on the last line it matches all
    /// remaining lines.
    func allows(_ answer: String) -> Bool {
        var lines = answer.split(separator: "\n").map(String.init)
        var shown = shown
        if shown.last == "…" {
            shown.removeLast()
            lines = Array(lines.prefix(shown.count))
        }
        return lines.count == shown.count && zip(lines, shown).allSatisfy(Self.matches)
    }

    private static func matches(_ line: String, _ shown: String) -> Bool {
        let pattern = shown.components(separatedBy: "…").map(NSRegularExpression.escapedPattern).joined(separator: ".*")
        return line.range(of: "^\(pattern)$", options: .regularExpression) != nil
    }

    /// What a terminal shows of a program that goes on until somebody types Ctrl-C.
    func answerUntilInterrupted(in folder: String) throws -> String {
        let program = try Program.startShell(
            "exec \(command)", folder: folder, name: "interrupted-\(UUID().uuidString)")
        try? eventually("the answer is there") { allows(program.output + program.errors) || !program.isRunning }
        program.signal(SIGINT)
        try program.wait()
        return program.output + program.errors
    }
}
