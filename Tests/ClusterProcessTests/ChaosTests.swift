// Short runs of `LoadGen chaos`: a few faults from a fixed seed, under load.
import TestSupport
import Testing

extension ProcessTests {
    @Suite struct ChaosTests {
        @Test func aClusterComesOutOfAFewFaultsWhole() throws {
            let folder = try TemporaryFolder()
            let result = try Program.shell(
                "LoadGen chaos --duration 3 --no-write --debug-ok --seed 1 2>&1", folder: folder.path, seconds: 90
            )
            #expect(result.status == 0, "\(result.output)")
            #expect(result.output.contains("linearizable: yes"), "\(result.output)")
            #expect(result.output.contains(" reads: no anomaly"), "\(result.output)")
            #expect(result.output.contains(": 0 lost, 0 corrupt"), "\(result.output)")
        }

        /// Injects clock jumps, partitions that close connections, and pauses.
        @Test func chosenFaultsAreDoneAndTheirUnavailabilityIsPrinted() throws {
            let folder = try TemporaryFolder()
            let result = try Program.shell(
                "LoadGen chaos --duration 6 --no-write --debug-ok --seed 3 --faults "
                    + "clock-back,partition-closed,pause 2>&1",
                folder: folder.path, seconds: 120
            )
            #expect(result.status == 0, "\(result.output)")
            #expect(result.output.contains("unavailability: longest time"), "\(result.output)")
            #expect(result.output.contains(": 0 lost, 0 corrupt"), "\(result.output)")
        }
    }
}
