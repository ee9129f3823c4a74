// On every kernel, the io_uring probe reports in one line what is available, or why io_uring is not.
import Testing
import UringIO

@Suite struct UringProbeTests {
    @Test func itAnswersInOneLine() {
        let answer = UringProbe.run().description
        #expect(!answer.isEmpty && !answer.contains("\n"), "\(answer)")
    }
}
