// Short runs of LoadGen that inject faults and check the data. Without `--strict`, LoadGen prints the time that a
// cluster was unavailable, but its exit status does not depend on it.
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct ChaosTests {
        /// A run is many waits, each with a deadline of its own.
        private static let runSecondsMax = 3 * waitSecondsMax

        @Test func aClusterComesOutOfAFewFaultsWhole() throws {
            let folder = try TemporaryFolder()
            let result = try Program.shell(
                "LoadGen chaos --duration 3 --no-write --debug-ok --seed 1 2>&1", folder: folder.path,
                seconds: Self.runSecondsMax)
            #expect(result.status == 0, "\(result.output)")
            #expect(result.output.unwrapped.contains("linearizable: yes"), "\(result.output)")
            #expect(result.output.unwrapped.contains(" reads: no anomaly"), "\(result.output)")
            #expect(result.output.unwrapped.contains(" stale answers: no anomaly"), "\(result.output)")
            #expect(result.output.unwrapped.contains(" stale holders refused: no anomaly"), "\(result.output)")
            #expect(result.output.unwrapped.contains(": 0 lost, 0 corrupt"), "\(result.output)")
        }

        /// Injects clock jumps, partitions that close connections, and pauses.
        @Test func chosenFaultsAreDoneAndTheirUnavailabilityIsPrinted() throws {
            let folder = try TemporaryFolder()
            let result = try Program.shell(
                "LoadGen chaos --duration 6 --no-write --debug-ok --seed 3 --faults "
                    + "clock-back,partition-closed,pause 2>&1",
                folder: folder.path, seconds: Self.runSecondsMax)
            #expect(result.status == 0, "\(result.output)")
            #expect(result.output.unwrapped.contains("unavailability: longest time"), "\(result.output)")
            #expect(result.output.unwrapped.contains(": 0 lost, 0 corrupt"), "\(result.output)")
        }

        /// The run waits for its leases and watchers, so a slow machine only makes the history shorter.
        @Test func transactionsLeasesAndWatchesSurviveKillsAndClockJumps() throws {
            let folder = try TemporaryFolder()
            let result = try Program.shell(
                "LoadGen chaos --duration 5 --no-write --debug-ok --seed 2 --faults kill,clock-forth --history on "
                    + "--log-retained 65536 2>&1",
                folder: folder.path, seconds: Self.runSecondsMax)
            #expect(result.status == 0, "\(result.output)")
            #expect(result.output.unwrapped.contains(" events: no anomaly"), "\(result.output)")
            #expect(!result.output.unwrapped.contains("keyspace: 0 commits"), "\(result.output)")
            #expect(!result.output.unwrapped.contains(", 0 events"), "\(result.output)")
            #expect(result.output.unwrapped.contains(" stale holders refused: no anomaly"), "\(result.output)")
        }

        @Test func partitionsFindLeadersAfterAKillAndARestart() throws {
            let folder = try TemporaryFolder()
            let result = try Program.shell(
                "LoadGen partitions --partitions 60 --duration 0.5 --no-write --debug-ok 2>&1", folder: folder.path,
                seconds: Self.runSecondsMax)
            #expect(result.status == 0, "\(result.output)")
            #expect(result.output.unwrapped.contains("60 partitions each had a record"), "\(result.output)")
        }
    }
}
