// The servers' counters and the operations are counted over the same span.
import LabKit
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabScenarios
@testable import LoadCore

@Suite(.shared) struct CostMeterTests {
    @Test func eachLapHasItsOwnOperations() {
        var syncs = 100
        var meter = CostMeter {
            let text = "# TYPE strata_log_syncs_total counter\nstrata_log_syncs_total \(syncs)\n"
            return [ServerCounters(metrics: Array(text.utf8), deviceBytes: nil)]
        }
        let live = LiveCounters()
        live.add(ok: 50)
        meter.begin(live)
        var laps: [OperationCost?] = []
        for operations: UInt64 in [20, 40, 0] {
            live.add(ok: operations, error: 3)
            syncs += 10
            laps.append(meter.lap())
        }
        #expect(laps.map { $0?.syncs } == [0.5, 0.25, nil])
        #expect(laps[0]?.cpuSeconds == nil)
    }

    @Test func flushesAreThoseOfAllDisks() {
        let counts = "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15"
        #expect(ServerProcess.flushes(diskstats: " 254 0 vda \(counts) 40 9\n 8 0 sda \(counts) 2 9\n") == 42)
        #expect(ServerProcess.flushes(diskstats: " 254 0 vda \(counts)\n") == nil, "before Linux 5.5")
    }
}
