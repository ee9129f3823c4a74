// Costs of an operation: the arithmetic, the cases in which they are unknown, and their way into each output.
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct OperationCostTests {
    private let before = ServerCounters(startSeconds: 7, cpuSeconds: 1, deviceBytes: 1000, syncs: 10)
    private let after = ServerCounters(startSeconds: 7, cpuSeconds: 2, deviceBytes: 5000, syncs: 12)

    @Test func serversAreAdded() {
        let cost = OperationCost(from: [before, before], to: [after, after], operations: 8)
        #expect(cost == OperationCost(operations: 8, cpuSeconds: 0.25, deviceBytes: 1000, syncs: 0.5))
    }

    @Test func aPartOfTheCostIsNeverReported() {
        var other = after
        other.deviceBytes = nil
        other.syncs = 9
        let cost = OperationCost(from: [before, before], to: [after, other], operations: 8)
        #expect(cost == OperationCost(operations: 8, cpuSeconds: 0.25))
        other.startSeconds = 8
        #expect(OperationCost(from: [before], to: [other], operations: 8) == nil)
        #expect(OperationCost(from: [before], to: [], operations: 8) == nil)
        #expect(OperationCost(from: [before], to: [after], operations: 0) == nil)
    }

    @Test func generatorsShareOneCost() {
        let parts = [OperationCost(operations: 2, cpuSeconds: 6), OperationCost(operations: 4, cpuSeconds: 3)]
        #expect(OperationCost.merged(parts) == OperationCost(operations: 6, cpuSeconds: 2))
        #expect(OperationCost.merged([parts[0], nil]) == nil)
    }

    @Test func durableWritesNeedSyncs() {
        #expect(OperationCost(operations: 9, syncs: 0).syncCheck(durability: "quorum-fsync")?.passed == false)
        #expect(OperationCost(operations: 9, syncs: 0.01).syncCheck(durability: "quorum-fsync")?.passed == true)
        #expect(OperationCost(operations: 9, syncs: 0).syncCheck(durability: "mixed") == nil)
        #expect(OperationCost(operations: 9).syncCheck(durability: "quorum-fsync") == nil)
    }

    @Test func everyOutputShowsThem() throws {
        var report = ReportFixture.report()
        let old = try JSONReport.encode(report)
        #expect(!old.contains("\"cost\""))
        #expect(try JSONReport.decode(old).scenarios[0].cost == nil)
        report.scenarios[0].cost = OperationCost(operations: 9, cpuSeconds: 61e-6, syncs: 0.00078)
        #expect(OperationCost.cells(report.scenarios[0].cost) == ["61", "–", "0.00078"])
        #expect(try JSONReport.decode(JSONReport.encode(report)) == report)
        for text in [ConsoleReport.render(report, files: []), RunPage.render(report)] {
            #expect(text.contains("syncs/op") && text.contains("0.00078"))
        }
        let metrics = PrometheusReport.render(report)
        #expect(metrics.contains("loadgen_operation_syncs{") && !metrics.contains("loadgen_operation_device_bytes"))
    }
}
