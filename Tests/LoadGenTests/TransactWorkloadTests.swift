// The workload `transact` and `chaos --transactions`: their options, and the bytes of their records.
import ArgumentParser
import LabKit
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct TransactWorkloadTests {
    private func plan(_ words: [String]) throws -> SuitePlan {
        let command = try #require(try LoadGenCommand.parseSubcommand(words) as? any LabCommand)
        var plan = try command.options.plan(command.kind, command: words)
        try command.adjust(&plan)
        return plan
    }

    @Test func oneProducerCommitsTenTimesASecond() throws {
        let suite = try plan(["run", "transact"])
        #expect(suite.clients == 1 && suite.workload?.shape.records == 1000)
        #expect(suite.workload?.transactions == TransactPlan(commitMilliseconds: 100, abortPercent: 5))
        #expect(try plan(["run", "produce"]).workload?.transactions == nil)
        #expect(try plan(["chaos", "--transactions"]).hasTransactions && !plan(["chaos"]).hasTransactions)
    }

    @Test(arguments: [
        ["--commit-interval", "2s", "--aborts", "20%", "--clients", "3"], ["--transaction-records", "1k"],
        ["--transactions", "off"], ["--transactions", "off", "--transaction-records", "1", "--protocol", "kafka"],
    ])
    func aDryRunPrintsOptionsThatMeanTheSame(words: [String]) throws {
        let suite = try plan(["run", "transact"] + words)
        let lines = try #require(suite.workload).text(in: suite).split(separator: "\n").dropFirst()
        let again = try plan(["run", "transact"] + lines.map { "--" + $0.replacing(": ", with: "=") })
        #expect(again.workload == suite.workload && again.clients == suite.clients)
        #expect(suite.workload?.transactions != TransactPlan())
    }

    @Test(arguments: [
        ["produce", "--aborts", "5"], ["transact", "--aborts", "100"], ["transact", "--commit-interval", "0"],
        ["transact", "--transaction-records", "0"], ["transact", "--transactions", "maybe"],
        ["transact", "--commit-interval", "1s", "--transaction-records", "5"],
        ["transact", "--transactions", "off", "--aborts", "5"], ["transact", "--rate", "1k"],
        ["transact", "--topics", "2"], ["transact", "--workers", "2"], ["transact", "--clients", "257"],
    ])
    func refuses(words: [String]) {
        #expect(throws: LoadGenError.self) { try plan(["run"] + words) }
    }

    @Test func aValueNamesItsRecordAndItsInput() throws {
        let record = TransactionChecker.Record(transaction: 70_000, index: 300)
        let input = TransactionChecker.Record(transaction: 0, index: 0)
        let plain = try #require(TransactionValue.decode(TransactionValue.encode(record, bytes: 16)[...]))
        #expect(plain.record == record && plain.input == nil)
        var copy = TransactionValue.encode(record, copyOf: input)
        #expect(TransactionValue.decode(copy[...])?.input == input)
        #expect(TransactionValue.decode(copy.prefix(15)) == nil && TransactionValue.decode(nil) == nil)
        copy[20] ^= 1
        #expect(TransactionValue.decode(copy[...]) == nil)
    }
}
