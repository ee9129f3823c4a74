// The probes of loopback and memory give figures, whatever the speed of the machine, and reports show them.
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct MachineFloorsTests {
    @Test func probesAnswer() throws {
        let loopback = try #require(TimeFloor.loopback(count: 20))
        #expect(loopback.p50Seconds > 0 && loopback.p50Seconds <= loopback.p99Seconds)
        #expect(MachineFloors.copyRate(bytes: 1 << 20) != nil)
    }

    @Test func everyOutputShowsThem() throws {
        var report = ReportFixture.report()
        report.machineFloors = MachineFloors(
            timer: TimeFloor(p50Seconds: 6e-5, p99Seconds: 2e-4),
            loopback: TimeFloor(p50Seconds: 2e-5, p99Seconds: 5e-5), memcpyBytesPerSecond: 9.5e9)
        #expect(try JSONReport.decode(JSONReport.encode(report)) == report)
        #expect(ConsoleReport.render(report, files: []).contains("loopback p50 0.020 p99 0.050 ms · memcpy 9.5 GB/s"))
        #expect(RunPage.render(report).contains("9.5 GB/s"))
        #expect(PrometheusReport.render(report).contains("loadgen_loopback_floor_seconds{"))
    }
}
