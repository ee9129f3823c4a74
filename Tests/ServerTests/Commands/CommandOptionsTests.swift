// The commands' options: the names accepted with one dash match the declared ones, and contradictions are refused.
import ArgumentParser
import BuildInfo
import CommandOptions
import Foundation
import StrataClient
import SuiteTraits
import Testing

@testable import ServerCommands
@testable import ServerConfig
@testable import ServerProgram

@Suite(.exclusive) struct CommandOptionsTests {
    @Test func everyOptionTakesOneDash() throws {
        // Reading the declarations is slow without optimisation, so a command that has no new name is left out.
        var declared: Set<String> = []
        func check(_ command: any ParsableCommand.Type, path: [String]) -> Int {
            let usage = ServerCommand.helpMessage(for: command, columns: 400)
            let names = usage.split(separator: "\n").filter { $0.hasPrefix("  --") }.compactMap {
                $0.split { " ,/".contains($0) }.first.map(String.init)
            }
            let typed = names.map { "\($0.dropFirst())=1" }
            if !declared.isSuperset(of: names) {
                #expect(SingleDash.normalise(path + typed, for: ServerCommand.self) == path + names.map { $0 + "=1" })
            }
            declared.formUnion(names)
            return command.configuration.subcommands.reduce(names.count) {
                $0 + check($1, path: path + [$1._commandName])
            }
        }
        #expect(check(ServerCommand.self, path: []) > Setting.all.count)
    }

    @Test func everySettingHasAFlag() throws {
        let help = ServerCommand.helpMessage(for: ServeCommand.self, columns: 200)
        for setting in Setting.all { #expect(help.contains(setting.flag), "\(setting.flag)") }
    }

    @Test func theVersionIsAsked() throws {
        #expect(StrataVersion.message.hasPrefix("strata "))
        #expect(ServerCommand.configuration.version == StrataVersion.message)
    }

    @Test func messagesMayLookLikeOptions() throws {
        let command = try ProduceCommand.parse(["--topic", "t", "--message", "-5", "--message", "--topic"])
        #expect(command.message == ["-5", "--topic"] && command.topic == "t" && command.acks == .quorum)
    }

    /// Other brokers' tools use -1 for "any partition" and "all partitions".
    @Test func aPartitionOfMinusOneIsNoneInParticular() throws {
        let produce = ["--topic", "t", "--message", "m", "--partition"]
        #expect(try ProduceCommand.parse(produce + ["-1"]).partition?.number == nil)
        #expect(try ProduceCommand.parse(produce + ["7"]).partition?.number == 7)
        let consume = try ConsumeCommand.parse(["--topic", "t", "--partition", "-1"])
        #expect(!consume.partition.isEmpty && PartitionArgument.numbers(consume.partition).isEmpty)
        let some = try ConsumeCommand.parse(["--topic", "t", "--partition", "1", "--partition", "4294967295"])
        #expect(PartitionArgument.numbers(some.partition) == [1, .max])
        for wrong in ["-2", "4294967296", "", "all"] { #expect(PartitionArgument(argument: wrong) == nil, "\(wrong)") }
    }

    @Test(arguments: [
        ["produce"], ["produce", "--topic", "t", "--acks", "all"], ["produce", "--topic", "t", "--partition", "-2"],
        ["produce", "--topic", "t", "--key", "k", "--key-separator", ":"],
        ["produce", "--topic", "t", "--count", "3"], ["produce", "--topic", "t", "--message", "m", "--count", "0"],
        ["produce", "--topic", "t", "--message", "m", "--file", "f"], ["produce", "--topic", "t", "--header", "name"],
        ["produce", "--topic", "t", "--compression", "rar"],
        ["consume", "--topic", "t", "--from-beginning", "--offset", "3"],
        ["consume", "--topic", "t", "--follow", "--exit-at-end"], ["consume", "--topic", "t", "--timestamp", "noon"],
        ["topics", "--list", "--describe"],
        ["topics", "--partitions", "3"], ["topics", "--create", "t", "--partitions", "0"], ["topics", "--topic", "t"],
        ["topics", "--list", "t"], ["topics", "lst"],
    ])
    func contradictionsAreUsageErrors(_ typed: [String]) {
        let command: any ParsableCommand.Type =
            switch typed[0] {
            case "produce": ProduceCommand.self
            case "consume": ConsumeCommand.self
            default: TopicsCommand.Flags.self
            }
        let error = #expect(throws: (any Error).self) { _ = try command.parse(Array(typed.dropFirst())) }
        #expect(error.map { command.exitCode(for: $0).rawValue } == 64)
    }

    @Test func timesAreReadInBothForms() {
        #expect(TimestampArgument(argument: "1767225600000")?.milliseconds == 1_767_225_600_000)
        #expect(TimestampArgument(argument: "2026-01-01T00:00:00Z")?.milliseconds == 1_767_225_600_000)
        #expect(TimestampArgument(argument: "2026-01-01T01:00:00.250+01:00")?.milliseconds == 1_767_225_600_250)
        #expect(TimestampArgument(argument: "-1") == nil)
    }

    @Test func topicsAreChangedInWords() throws {
        func parse(_ line: String) throws -> any ParsableCommand {
            try ServerCommand.parseAsRoot(line.split(separator: " ").map(String.init))
        }
        let create = try #require(
            try parse("topics create t --partitions 12 --replication-factor 3 --set retention.ms=1000 --set a=")
                as? TopicsCommand.Create)
        #expect(create.name == "t" && create.partitions == 12 && create.replicationFactor == 3)
        #expect(try create.settings.parsed() == ["retention.ms": "1000", "a": ""])
        #expect(try parse("topics alter t --partitions 20") is TopicsCommand.Alter)
        let removal = try parse("topics delete-records t --partition 3 --before 100") as? TopicsCommand.DeleteRecords
        #expect(removal?.partition == 3 && removal?.before == 100)
        #expect(try parse("topics reassign t 3 --to node1,node2 --dry-run") is TopicsCommand.Reassign)
        #expect(try parse("topics balance --dry-run") is TopicsCommand.Balance)
        #expect(try parse("topics --create t --partitions 2") is TopicsCommand.Flags)
        #expect(try parse("topics") is TopicsCommand.Flags)
        #expect((try parse("topics --describe list") as? TopicsCommand.Flags)?.topics == ["list"])
        for wrong in [
            "create", "create t --partitions 0", "delete-records t --before 1", "alter t",
            "alter t --replication-factor 0", "reassign t 0",
        ] {
            #expect(throws: (any Error).self, "\(wrong)") { try parse("topics \(wrong)") }
        }
    }

    @Test(arguments: [false, true]) func onlyASilentServerIsCalledAbsent(hasAnswered: Bool) {
        var error = ClientError(.unavailable, "the reason")
        error.isServersAnswer = hasAnswered
        let text = CommandError(error, endpoints: ["host:1"]).description
        #expect(text.contains("the reason") && text.contains("check that a server runs") != hasAnswered, "\(text)")
    }

    @Test func aWrongEndpointIsNamed() async throws {
        for endpoint in ["nowhere", ":0", "host:x"] {
            let command = try TopicsCommand.Flags.parse(["--endpoint", endpoint])
            let error = await #expect(throws: CommandError.self) { try await command.run() }
            #expect(error?.kind == .usage && error?.description.contains("'\(endpoint)'") == true)
        }
    }
}
