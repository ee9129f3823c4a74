// `--progress`: its values, and the lines that programs read.
import ArgumentParser
import LabKit
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore

@Suite(.shared) struct ProgressTests {
    @Test func theOptionReachesThePlan() throws {
        #expect(try LabOptions.parse(["--progress", "none"]).plan(.main, command: []).progress == .silent)
        #expect(throws: (any Error).self) { try LabOptions.parse(["--progress", "loud"]) }
        #expect(ProgressStyle.auto.resolved(isTerminal: true) == .tty)
        #expect(ProgressStyle.auto.resolved(isTerminal: false) == .lines)
        #expect(ProgressStyle.json.resolved(isTerminal: true) == .json)
    }

    @Test func anEventIsOneLine() {
        let message = ProgressEvent(event: .message, seconds: 1.5, text: "a\nb")
        #expect(message.line == #"{"event":"message","seconds":1.5,"text":"a\nb"}"# + "\n")
        var sample = ProgressEvent(event: .sample, seconds: 2)
        var latencies = LatencyHistogram(.coarse)
        latencies.record(1_000_000, times: 999)
        sample.add(OperationCounts(), rate: 7.5, latencies: latencies)
        #expect(sample.line.contains(#""operations_per_second":7.5"#) && !sample.line.contains("p99"))
        latencies.record(500_000_000)
        sample.add(OperationCounts(), rate: 7.5, latencies: latencies)
        #expect(sample.line.contains(#""p99_seconds":0.001"#) && sample.line.contains(#""maximum_seconds":0.5"#))
    }
}
