// Noise is other activity on the machine during a run. Heavy noise makes the run invalid.
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.exclusive) struct NoiseLogTests {
    private static func counters(_ stat: String, _ pressure: String = "") -> MachineCounters {
        MachineCounters(stat: stat, memoryPressure: pressure, ticksPerSecond: 100)
    }

    /// Ten seconds of two processors: 8 s of user time, of which 5 s were the run's own; 0.4 s stolen.
    @Test func whatIsNotOurOwnIsAnotherProgram() {
        let old = Self.counters("cpu  100 0 0 0 0 0 0 0 0 0\ncpu0 1", "some avg10=0.00 total=1000000\nfull total=9")
        let new = Self.counters(
            "cpu  800 100 260 800 0 0 0 40 7 0\ncpu0 1", "some avg10=0.00 total=1500000\nfull total=9")
        let interval = NoiseLog.interval("ingest", from: old, to: new, own: 5, seconds: 10)
        #expect(abs(interval.otherLoad - 3.0 / 19) < 1e-9)
        #expect(abs(interval.steal - 0.4 / 19) < 1e-9)
        #expect(abs(interval.memoryStall - 0.05) < 1e-9)
    }

    @Test func theSystemTimeOfOtherProgramsCounts() {
        func stat(parent: Int, flags: Int = 0, _ ticks: Int) -> String {
            "1 (a) b) R \(parent) 0 0 0 0 \(flags) 0 0 0 0 0 \(ticks) 0 0 20"
        }
        func programs(_ ticks: Int) -> [Int32: ProcessFamily.Program] {
            let stats: [Int32: String] = [
                2: stat(parent: 0, flags: 0x20_0040, ticks), 10: stat(parent: 1, ticks), 11: stat(parent: 10, ticks),
                12: stat(parent: 11, ticks), 20: stat(parent: 1, ticks), 21: "",
            ]
            return ProcessFamily(stats: stats, observer: 10).programs(beside: [10])
        }
        #expect(NoiseLog.seconds(from: programs(100), to: programs(500)) == 4, "only process 20 is another program")
        let (old, new) = (Self.counters("cpu 0 0 0 0 0 0 0 0"), Self.counters("cpu 100 0 900 1000 0 0 0 0"))
        #expect(NoiseLog.interval("", from: old, to: new, own: 1, seen: 4, seconds: 10).otherLoad == 0.2)
    }

    @Test func aProcessorThatIsSlowAtOneEndCountsHalf() {
        func slowdown(_ times: [Double]) -> Double? {
            NoiseLog.noise(ofLast: times.map { .init(name: "", canarySeconds: $0) })?.slowdown
        }
        #expect(slowdown([2, 2, 3]) == 0.25 && slowdown([2, 3, 3]) == 0.5 && slowdown([3, 2, 2]) == 0)
    }

    @Test func whatTheKernelDoesNotSayCountsAsNothing() {
        #expect(Self.counters("", "") == MachineCounters())
        #expect(Self.counters("cpu x y", "some total=") == MachineCounters())
    }

    @Test func theWorstMeasurementDecides() throws {
        var log = NoiseLog()
        log.intervals = [
            .init(name: "the start", canarySeconds: 1), .init(name: "ingest", otherLoad: 0.02, canarySeconds: 1.02),
        ]
        #expect(log.checks(knowsServers: true).allSatisfy { $0.passed })
        log.intervals.append(.init(name: "kv_write", otherLoad: 0.05, canarySeconds: 1))
        let flagged = try #require(log.checks(knowsServers: true).first)
        #expect(flagged.check == "no_other_load" && !flagged.passed && !flagged.voidsRun)
        #expect(flagged.detail.contains("kv_write"))
        log.intervals.append(.init(name: "kv_read", otherLoad: 0.4, canarySeconds: 1.5))
        let checks = log.checks(knowsServers: true)
        #expect(checks.filter { !$0.passed && $0.voidsRun }.map(\.check) == ["no_other_load", "steady_processor"])
        #expect(!log.checks(knowsServers: false).contains { $0.check == "no_other_load" })
    }

    /// The load of other programs during the test is unknown, so this only checks that the values are plausible.
    @Test func realCountersAreRead() {
        var log = NoiseLog()
        log.mark("work", processes: [], at: log.readAt + 500_000_000)
        #expect(log.intervals.count == 2)
        #expect(log.intervals.allSatisfy { $0.canarySeconds > 0 && $0.otherLoad <= 1 })
        log.mark("too short to say anything", processes: [], at: log.readAt + 499_000_000)
        #expect(log.intervals.count == 2)
    }
}
