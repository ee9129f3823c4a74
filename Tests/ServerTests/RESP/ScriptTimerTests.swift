// A long script is judged by its thread's processor time, and the earlier stages by elapsed time.
import Base
import SuiteTraits
import Testing

@testable import RESPFrontEnd

@Suite(.shared) struct ScriptTimerTests {
    private let second: UInt64 = 1_000_000_000

    @Test func aLongScriptIsNotBlamedForItsWaits() {
        var timer = ScriptTimer(for: .long, now: 0, processorTime: 100 * second)
        let verdicts = [6, 49].map { timer.check(now: $0 * second, processorTime: 100 * second + $0 * second / 10) }
        #expect(verdicts == [.inTime, .inTime])
        let last = timer.check(now: 52 * second, processorTime: 106 * second)
        #expect(last == .tooLong)
    }

    @Test func theWaitOfALongScriptHasADeadline() {
        var timer = ScriptTimer(for: .long, now: 0, processorTime: 0)
        let verdict = timer.check(now: ScriptLimits.elapsedNanosecondsMax, processorTime: second)
        #expect(verdict == .starved)
    }

    @Test(arguments: [ScriptStage.inline, .short]) func earlierStagesGoByElapsedTime(stage: ScriptStage) {
        var timer = ScriptTimer(for: stage, now: 0, processorTime: 0)
        let verdicts = [stage.nanoseconds - 1, stage.nanoseconds].map { timer.check(now: $0, processorTime: 0) }
        #expect(verdicts == [.inTime, .tooLong])
    }

    @Test func aThreadThatSleepsUsesNoProcessorTime() {
        let before = ScriptTimer.processorTime()
        MonotonicClock.sleep(seconds: 0.1)
        #expect(before > 0 && ScriptTimer.processorTime() - before < second / 20)
    }
}
