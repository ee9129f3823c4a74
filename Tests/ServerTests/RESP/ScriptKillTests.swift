// What SCRIPT KILL finds.
import SuiteTraits
import Testing

@testable import RESPFrontEnd

@Suite(.shared) struct ScriptKillTests {
    @Test func aScriptThatHasAnsweredCannotBeKilled() async {
        let engine = ScriptEngine()
        defer { engine.stop() }
        let found: [Bool] = await withCheckedContinuation { continuation in
            let isTaken = engine.offer(
                to: .long, { engine.kill() }, done: { continuation.resume(returning: [$0, engine.kill()]) })
            if !isTaken { continuation.resume(returning: []) }
        }
        #expect(found == [true, false], "while it runs, and with its answer")
    }
}
