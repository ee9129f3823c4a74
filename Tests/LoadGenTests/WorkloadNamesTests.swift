// `run`, `search` and `sweep` take the same names.
import ArgumentParser
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct WorkloadNamesTests {
    @Test(arguments: Workload.allValueStrings) func everyCommandKnowsEveryName(name: String) throws {
        let workload = try WorkloadOptions.parse([name]).workload
        #expect(workload.row == name.replacing("-", with: "_"))
        let (rate, options) = (try RateOptions.parse([]), try LabOptions.parse([]))
        var suite = SuitePlan(.search, seed: 1, command: [])
        if workload.takesRate {
            try rate.adjust(&suite, WorkloadOptions.parse([name]), options)
            #expect(suite.workload?.workload == workload && suite.rates?.isSearch == true)
        } else {
            #expect(throws: LoadGenError.self) { try rate.adjust(&suite, WorkloadOptions.parse([name]), options) }
        }
    }

    @Test(arguments: [["--batch", "10"], ["--partitions", "3"], ["--trials", "2"], ["--no-failover"]])
    func aSearchRefusesAnOptionThatItCannotUse(option: [String]) throws {
        let command = try SearchCommand.parse(["kv_write"] + option)
        var suite = SuitePlan(.search, seed: 1, command: [])
        let error = #expect(throws: LoadGenError.self) { try command.adjust(&suite) }
        #expect(error?.description.contains("has no use for \(option[0])") == true)
    }
}
