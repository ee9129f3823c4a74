// Reading the scheduler's counters.
import Glibc
import ProcessLimits
import SuiteTraits
import Testing

@Suite(.shared) struct ProcessorTimesTests {
    @Test func aThreadsTimesAreInNanoseconds() {
        let time = ThreadTime(id: 7, comm: "strata-resp-0\n", schedstat: "1500000000 250000000 9\n")
        #expect(time?.name == "strata-resp-0" && time?.runningSeconds == 1.5 && time?.runnableSeconds == 0.25)
        #expect(ThreadTime(id: 7, comm: "a", schedstat: "") == nil)
        #expect(ThreadTime.all().contains { $0.id == getpid() })
    }

    @Test func onlyTheAllowedProcessorsCount() {
        let stat = """
            cpu  9 9 9 900 90 0 0 0 0 0
            cpu0 1 1 1 100 10 0 0 0 0 0
            cpu1 1 1 1 200 20 0 0 0 0 0
            cpu32 1 1 1 400 40 0 0 0 0 0
            intr 1 2 3 4 5 6 7
            """
        func ticks(_ mask: String) -> Double? {
            ProcessorIdleTime.ticks(stat: stat, status: "Name:\tServer\nCpus_allowed:\t\(mask)\n")
        }
        #expect(ticks("3") == 165 && ticks("2") == 220 && ticks("1,00000002") == 330)
        #expect(ticks("4") == nil)
    }
}
