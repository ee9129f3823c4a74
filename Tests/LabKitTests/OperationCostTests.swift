// Costs of an operation: the arithmetic, the cases in which they are unknown, and their way into each output.
import Foundation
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

    @Test func aFewTicksAreNotCompared() {
        var counts = KernelCounts()
        (counts.userSeconds, counts.kernelSeconds) = (0.002, 0.0003)
        let cost = OperationCost(operations: 100, kernel: counts)
        #expect(cost.comparableSeconds(\.userSeconds) == 0.002 && cost.comparableSeconds(\.kernelSeconds) == nil)
    }

    /// The server 10 has forked 11, which has forked 12. It has also started 20, which has started the observer 21.
    @Test func aServersDescendantsCountOnceAndLoadGenDoesNot() {
        func stat(parent: Int, own: Int, ended: Int = 0) -> String {
            "1 (a) b) S \(parent) 1 1 0 -1 0 \(own) \(ended) 0 0 \(own) \(2 * own) \(ended) \(2 * ended) 20 0"
        }
        let family = ProcessFamily(
            stats: [
                10: stat(parent: 1, own: 9000, ended: 100), 11: stat(parent: 10, own: 200),
                12: stat(parent: 11, own: 400, ended: 800), 20: stat(parent: 10, own: 7000),
                21: stat(parent: 20, own: 7000), 22: stat(parent: 20, own: 7000), 30: stat(parent: 1, own: 7000),
                31: "damaged",
            ], observer: 21)
        #expect(
            family.descendants(of: 10, without: [])
                == ProcessFamily.Usage(userSeconds: 15, kernelSeconds: 30, pageFaults: 1500, running: [11, 12]))
        #expect([10, 11].map { family.descendants(of: $0, without: [10, 11]).userSeconds } == [1, 12])
    }

    @Test func forkedWorkIsAddedToWhatIsKnown() {
        var counters = before
        counters.kernel = KernelCounts()
        counters.kernel?.userSeconds = 0.75
        counters.add(ProcessFamily.Usage(userSeconds: 2, kernelSeconds: 4), runningDeviceBytes: [20, 4])
        #expect(counters.cpuSeconds == 7 && counters.deviceBytes == 1024)
        #expect(counters.kernel?.userSeconds == 2.75 && counters.kernel?.kernelSeconds == nil)
    }

    @Test func aRealChildIsFound() throws {
        let (server, input, output) = (Process(), Pipe(), Pipe())
        server.executableURL = URL(fileURLWithPath: "/bin/sh")
        server.arguments = ["-c", "sh -c 'echo $$; read line'; true"]
        (server.standardInput, server.standardOutput) = (input, output)
        try server.run()
        defer { input.fileHandleForWriting.write(Data("\n".utf8)) }
        let line = String(decoding: output.fileHandleForReading.availableData, as: UTF8.self)
        let child = try #require(Int32(line.dropLast()))
        #expect(ProcessFamily.descendants(of: [server.processIdentifier]).map(\.running) == [[child]])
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
