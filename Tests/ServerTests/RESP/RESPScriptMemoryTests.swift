// Scripts that run or are kept count in the node's budget, and follow it.
import Cluster
import SuiteTraits
import Testing

@testable import RESPFrontEnd

@Suite(.shared) struct RESPScriptMemoryTests {
    private let memory = MemoryBudget(totalBytes: 64 << 20)

    @Test func aScriptBeyondTheBudgetIsToldSoAndOneWithinItGivesItsMemoryBack() throws {
        let redis = try SteppedRedis(scriptMemory: memory)
        #expect(try redis.ask(words: ["EVAL", "return #string.rep('x', 700000)", "0"]) == ":700000")
        let refusal = try redis.ask(words: ["EVAL", "return #string.rep('x', 9000000)", "0"])
        #expect(refusal.hasPrefix("-ERR the script needs more than 4194304 bytes") && refusal.hasSuffix("--memory"))
        let writes = "local v = string.rep('x', 100000) for i = 1, 50 do redis.call('SET', i, v) end"
        #expect(try redis.ask(words: ["EVAL", writes, "0"]) == refusal)
        #expect(try redis.ask("DBSIZE") == ":0")
        #expect(memory.usedBytes(of: .scripts) <= memory.shareBytes(of: .scripts))
    }

    @Test func theCacheKeepsAPartOfTheShare() throws {
        let cache = ScriptCache(memory: memory)
        for number in 0..<UInt8.max { cache.insert(try Script(Array(repeating: 32, count: 5000), digest: [number])) }
        #expect(cache.script(of: [0]) == nil && cache.script(of: [254]) != nil)
        let share = memory.shareBytes(of: .scripts)
        #expect((share / 8...share / 3).contains(memory.usedBytes(of: .scripts)))
        cache.removeAll()
        #expect(memory.usedBytes(of: .scripts) == 0)
    }

    @Test func longScriptsWaitForEachOtherOnASmallNode() {
        #expect(ScriptAllowance(of: .long, within: MemoryBudget(totalBytes: 512 << 20)).threads == 1)
        let large = ScriptAllowance(of: .long, within: MemoryBudget(totalBytes: 4 << 30))
        #expect(large.threads == ScriptLimits.threads && large.bytes == ScriptStage.long.bytes)
    }
}
