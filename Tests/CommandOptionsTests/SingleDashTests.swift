// An option name with one dash is rewritten to two dashes. Values are never rewritten.
import ArgumentParser
import CommandOptions
import SuiteTraits
import Testing

private struct Root: ParsableCommand {
    struct Serve: ParsableCommand {
        @Option var id: String?
        @Option var topic: String?
        @Option var message: String?
        @Flag var fromBeginning = false
        @Flag var list = false
    }

    struct Consume: ParsableCommand {
        @Option var topic: String?
        @Option(help: .hidden) var group: String?
        @Option var list: String?
        @Flag var id = false
    }

    static let configuration = CommandConfiguration(
        subcommands: [Serve.self, Consume.self], defaultSubcommand: Serve.self)
}

@Suite(.shared) struct SingleDashTests {
    @Test(arguments: [
        (["-id=node1"], ["--id=node1"]),
        (["-topic", "events"], ["--topic", "events"]),
        (["--topic", "events", "-from-beginning"], ["--topic", "events", "--from-beginning"]),
        (["-from-beginning", "-topic", "x"], ["--from-beginning", "--topic", "x"]),
        (["consume", "-topic", "-topic"], ["consume", "--topic", "-topic"]),
        (["--message", "-id"], ["--message", "-id"]),
        (["--id", "-list"], ["--id", "-list"]),
        (["-message=-id=x", "-id", "y"], ["--message=-id=x", "--id", "y"]),
        (["--", "-id", "a"], ["--", "-id", "a"]),
        (["--message", "--", "-id", "a"], ["--message", "--", "--id", "a"]),
        (["-list", "-id", "a"], ["--list", "--id", "a"]),
        (["-unknown", "-id", "a"], ["-unknown", "--id", "a"]),
        (["-v", "--id=a"], ["-v", "--id=a"]),
        (["-id"], ["--id"]),
        (["-help"], ["--help"]),
        (["consume", "-group", "g"], ["consume", "--group", "g"]),
        (["consume", "-list", "-topic"], ["consume", "--list", "-topic"]),
        (["consume", "-id", "-topic", "t"], ["consume", "--id", "--topic", "t"]),
        (["-topic", "consume", "-group"], ["--topic", "consume", "-group"]),
        (["-h"], ["-h"]),
        (["-5"], ["-5"]),
        (["-"], ["-"]),
        ([""], [""]),
        ([], []),
    ])
    func table(_ typed: [String], _ expected: [String]) {
        #expect(SingleDash.normalise(typed, for: Root.self) == expected)
    }
}
