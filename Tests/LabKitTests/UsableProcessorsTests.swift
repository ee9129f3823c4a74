// Noise is judged on the processors that a run may use, however many others the machine has.
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct UsableProcessorsTests {
    /// Ten seconds of 128 processors. Processor 5 had 8 s of user time, and lost 2 s to the hypervisor.
    @Test(arguments: [([5], 1.0), ([4, 5, 6, 7], 4), ([], 128), ([500], 128)] as [(Set<Int>, Double)])
    func idleProcessorsDoNotDiluteTheNoise(usable: Set<Int>, count: Double) {
        let lines = (0..<128).map { $0 == 5 ? "cpu5 800 0 0 0 0 0 0 200" : "cpu\($0) 0 0 0 1000 0 0 0 0" }
        let stat = (["cpu  800 0 0 127000 0 0 0 200"] + lines + ["intr 1 2 3 4 5 6 7 8"]).joined(separator: "\n")
        let new = MachineCounters(stat: stat, memoryPressure: "", ticksPerSecond: 100, processors: usable)
        let interval = NoiseLog.interval("", from: MachineCounters(), to: new, own: 3, seconds: 10)
        #expect(abs(interval.otherLoad - 0.5 / count) < 1e-9 && abs(interval.steal - 0.2 / count) < 1e-9)
    }

    @Test func aProgramOnOtherProcessorsIsNoCompetitor() {
        func stat(ticks: Int, processor: Int) -> String {
            "1 (a) R 1 0 0 0 0 0 0 0 0 0 0 \(ticks) " + String(repeating: "0 ", count: 23) + "\(processor) 0 0"
        }
        let stats: [Int32: String] = [20: stat(ticks: 300, processor: 5), 21: stat(ticks: 700, processor: 64)]
        let programs = ProcessFamily(stats: stats, observer: 10).programs(beside: [10])
        #expect(NoiseLog.seconds(from: [:], to: programs, on: [4, 5]) == 3)
        #expect(NoiseLog.seconds(from: [:], to: programs, on: [5, 64]) == 10)
    }

    @Test func aQuotaWarnsAndLeavesTheFigureQuotable() {
        var report = ReportFixture.report()
        report.scenarios[0].noise = WindowNoise(throttled: 0.75)
        let verdict = report.verdict(on: "kv_write")
        #expect(verdict.quotable && verdict.warnings == ["no_throttling"])
    }
}
