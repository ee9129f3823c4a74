// Help is that of the subcommand that was asked about, in both ways to ask. A slip gets a suggestion.
import ArgumentParser
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore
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
        #expect(text.contains("MAIN SUBCOMMANDS") && !text.contains("\nSUBCOMMANDS"))
        for command in LoadGenCommand.configuration.subcommands where command._commandName != "group-member" {
            #expect(text.contains(command._commandName), "the help does not say where \(command._commandName) is")
        }
    }

    @Test func theHelpBeginsWithFiveExamples() {
        let start = LoadGenCommand.helpMessage(columns: 80).split(separator: "\n").prefix(11)
        let commands = start.filter { $0.hasPrefix("LoadGen ") }.map { String($0.split(separator: " ")[1]) }
        #expect(commands == ["suite", "run", "search", "compare", "report"])
        #expect(commands == LoadGenCommand.configuration.groupedSubcommands[0].subcommands.map { $0._commandName })
    }

    private func help(_ line: String...) throws -> String {
        let command = try #require(LoadGenCommand.configuration.subcommands.first { $0._commandName == line[0] })
        return HelpPage.text(command.helpMessage(columns: 80), for: line + ["--help"])
    }

    /// The options that have an entry of their own.
    private func explained(in help: String) -> Set<String> {
        Set(help.matches(of: /\n  --([\w-]+)/).map { String($0.1) })
    }

    @Test func theHelpOfRunIsShortAndNamesEveryOptionThatApplies() throws {
        let text = try help("run")
        #expect(text.split(separator: "\n", omittingEmptySubsequences: false).count < 100)
        #expect(explained(in: text).isSuperset(of: ["rate", "vary", "clients", "endpoints"]))
        let named = Set(text.matches(of: /--([\w-]+)/).map { String($0.1) })
        #expect(named.isSuperset(of: ["mix", "batch", "aborts", "io", "tls", "metrics-listen", "allow-faults"]))
        #expect(named.isDisjoint(with: ["trials", "no-failover"]))
    }

    /// Each option is explained exactly if the workload does not refuse it.
    @Test(arguments: [Workload.keysA, .produce, .transact, .skiplist, .append])
    func theHelpOfAWorkloadFollowsItsRefusals(workload: Workload) throws {
        let shown = explained(in: try help("run", workload.row))
        for option in ["mix=read=100", "batch=10", "aborts=1", "clients=8", "rate=1k", "trials=1", "stream=s"] {
            let command = try RunCommand.parse([workload.row, "--" + option])
            var plan = try command.options.plan(.run, command: [])
            var isRefused = false
            do throws(LoadGenError) {
                try command.adjust(&plan)
            } catch {
                isRefused = error.description.contains("has no use for")
            }
            #expect(shown.contains(String(option.prefix { $0 != "=" })) != isRefused, "--\(option)")
        }
    }

    @Test func otherCommandsLeaveOutWhatTheyCannotUse() throws {
        let chaos = try help("chaos")
        #expect(explained(in: chaos).isDisjoint(with: ["endpoints", "tls", "trials", "slow-down"]))
        #expect(explained(in: chaos).contains("faults") && !chaos.contains("A SECURED CLUSTER"))
        #expect(explained(in: try help("failover")).isSuperset(of: ["trials", "fault", "allow-faults"]))
        #expect(!explained(in: try help("search", "kv_a")).contains("stop-early"))
        #expect(try help("storage").contains("--threads"))
    }

    @Test(arguments: [["trend"], ["verify", "r"], ["reproduce", "r"], ["merge", "a", "b"]])
    func aCommandBelowReportIsNotTakenForARun(line: [String]) throws {
        #expect(type(of: try LoadGenCommand.parseAsRoot(["report"] + line))._commandName == line[0])
        let pages = try LoadGenCommand.parseAsRoot(["report", "r", line[0], "--svg"]) as? ReportCommand
        #expect(pages?.runs == ["r", line[0]] && pages?.svg == true)
    }

    @Test(arguments: [
        ("serach kv_a", "'serach' is not a command; did you mean 'search'?"),
        ("kv_a", "'kv_a' is not a command; did you mean 'run kv_a'?"),
        ("merge a b", "'merge' is not a command; did you mean 'report merge'?"),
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
