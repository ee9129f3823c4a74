// Help is that of the subcommand that was asked about, in both ways to ask. A slip gets a suggestion.
import ArgumentParser
import SuiteTraits
import Testing

@testable import LoadGenCommands

@Suite(.exclusive) struct HelpTests {
    @Test(arguments: [["failover", "--help"], ["help", "failover"], ["failover", "-h"]])
    func aSubcommandTellsItsOwnOptions(arguments: [String]) throws {
        let text = LoadGenProgram.help(try LoadGenCommand.parseAsRoot(arguments))
        #expect(text.contains("--fault"))
        #expect(text.contains("--trials"))
    }

    @Test(arguments: [["--help"], ["help"]]) func theRootTellsItsSubcommands(arguments: [String]) throws {
        let text = LoadGenProgram.help(try LoadGenCommand.parseAsRoot(arguments))
        #expect(text.contains("failover"))
        #expect(text.contains("chaos"))
        #expect(text.contains("MEASURING SUBCOMMANDS") && !text.contains("\nSUBCOMMANDS"))
        for command in LoadGenCommand.configuration.subcommands where command._commandName != "group-member" {
            #expect(text.contains(command._commandName), "the help does not say where \(command._commandName) is")
        }
    }

    @Test func theHelpBeginsWithFiveExamples() {
        let start = LoadGenCommand.helpMessage(columns: 80).split(separator: "\n").prefix(11)
        #expect(start.count { $0.hasPrefix("LoadGen ") } == 5)
    }

    @Test(arguments: [["trend"], ["verify", "r"], ["reproduce", "r"], ["merge", "a", "b"]])
    func aCommandBelowReportKeepsItsOldName(line: [String]) throws {
        #expect(ReportCommand.normalise(["report"] + line) == line && ReportCommand.normalise(line) == line)
        #expect(ReportCommand.normalise(["help", "report", line[0]]) == ["help", line[0]])
        #expect(type(of: try LoadGenCommand.parseSubcommand(line))._commandName == line[0])
        #expect(ReportCommand.normalise(["report", "r", line[0]]) == ["report", "r", line[0]])
    }

    @Test(arguments: [
        ("serach kv_a", "'serach' is not a command; did you mean 'search'?"),
        ("kv_a", "'kv_a' is not a command; did you mean 'run kv_a'?"),
        ("xyzzy", "'xyzzy' is not a command; 'LoadGen --help' lists them"),
        ("--endpoint :1", "unknown option '--endpoint'; did you mean '--endpoints'?"),
        ("run --durration 2 kv_a", "unknown option '--durration'; did you mean '--duration'?"),
        ("run nothing --duration 2", nil), ("suite nothing", nil), ("quick --seed x", nil),
    ])
    func aSlipIsBlamedOnTheRightWord(typed: String, expected: String?) throws {
        let line = typed.split(separator: " ").map(String.init)
        let error = try #require(throws: (any Error).self) { try LoadGenCommand.parseAsRoot(line) }
        #expect(TypingSlip.explain(line, refusedWith: LoadGenCommand.message(for: error)) == expected)
    }
}
