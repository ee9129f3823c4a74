// Some suites expand to several command lines. LoadGen must accept each one, and options apply to all of them.
import ArgumentParser
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands
@testable import StorageLab

@Suite(.shared) struct SuiteCommandTests {
    private func stages(_ line: String...) throws -> [LabRun.Stage] {
        let command = try #require(try LoadGenCommand.parseSubcommand(line) as? SuiteCommand)
        return try command.stages(line)
    }

    @Test(arguments: ["full", "failover", "endurance"]) func eachRunIsACommandOfLoadGen(suite: String) throws {
        for options in [[], ["--quick", "--nodes", "5", "--name", suite]] {
            let line = ["suite", suite] + options
            let command = try #require(try LoadGenCommand.parseSubcommand(line) as? SuiteCommand)
            let stages = try command.stages(line)
            #expect(!stages.isEmpty)
            for (command, line) in stages {
                var plans = try command.options.plans(command.kind, command: line)
                for index in plans.indices { try command.adjust(&plans[index]) }
                #expect(plans.allSatisfy { $0.nodes == (options.isEmpty ? 3 : 5) })
            }
        }
    }

    @Test func storageTakesItsOwnOptions() throws {
        for isQuick in [true, false] {
            for line in SuiteCommand.storageLines(isQuick: isQuick) {
                _ = try #require(try LoadGenCommand.parseSubcommand(line) as? StorageCommand).plan()
            }
        }
        #expect(throws: LoadGenError.self) {
            try SuiteCommand.parse(["storage", "--nodes", "5"]).execute(["suite", "storage", "--nodes", "5"])
        }
    }

    @Test func everyFaultIsTried() throws {
        let stage = try #require(try stages("suite", "failover").first)
        let faults = try stage.command.options.plans(.failover, command: []).map(\.fault)
        #expect(Set(faults) == Set(LeaderFault.allCases).subtracting([.transfer]))
    }

    @Test func aClusterThatLivesOnIsNotDisturbed() throws {
        #expect(try stages("suite", "full").contains { $0.command.kind == .failover })
        #expect(try !stages("suite", "full", "--endpoints", "a:1").contains { $0.command.kind == .failover })
    }

    @Test func whatIsNoNameGoesToEachRun() {
        #expect(SuiteCommand.shared(["suite", "full"]).isEmpty)
        let words = ["--name", "full", "--quick", "--seed=3"]
        #expect(SuiteCommand.shared(["suite"] + words + ["full"]) == words)
        #expect(SuiteCommand.shared(["suite", "full"] + words) == words)
    }
}
