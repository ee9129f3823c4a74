// The commands of a pipeline share the log's entries, and answer as if each had waited for the one before it.
import Base
import Cluster
import SteppedNodes
import SuiteTraits
import Testing

@testable import RESPFrontEnd

@Suite(.shared) struct RESPPipelineTests {
    /// Sends the commands in arrays, as libraries do. Returns the answers, and the entries that they took.
    private func run(_ commands: [String], on redis: SteppedRedis) throws -> (answers: String, entries: UInt64) {
        let before = redis.node.lastIndex
        let text = commands.map { SteppedRedis.encode($0.split(separator: " ").map { String($0) }) }.joined()
        return (SteppedRedis.brief(try redis.exchange(text)), redis.node.lastIndex - before)
    }

    @Test(arguments: ["GET k", "MGET k", "STRLEN k", "TTL k"])
    func readsBetweenWritesShareTheirEntries(read: String) throws {
        let redis = try SteppedRedis()
        try redis.ask("SETNX k 1000")
        let found = try run((0..<400).flatMap { _ in ["INCR k", read] }, on: redis)
        let expected = (1001...1400).map { number in
            ":\(number) " + ["GET k": "\(number)", "MGET k": "*1 \(number)", "STRLEN k": ":4", "TTL k": ":-1"][read]!
        }
        #expect(found.answers == expected.joined(separator: " ") && found.entries <= 10)
    }

    @Test(arguments: [1, 2, 3] as [UInt64]) func aPipelineAnswersAsItsCommandsDoOneByOne(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let verbs = [
            "SET # 1", "SET # x EXAT 1900000000", "SET # 5 NX", "INCR #", "APPEND # 0", "DEL #", "GETSET # 7",
            "GETDEL #", "MSET # 2 a 3", "GET #", "GET #", "MGET # b", "EXISTS # c", "EXPIRETIME #", "STRLEN #", "PING",
            "SELECT 1", "SELECT 0", "SELECT 0",
        ]
        let commands = (0..<400).map { _ in
            verbs[random.below(verbs.count)].replacing("#", with: ["a", "b", "c"][random.below(3)])
        }
        let single = try SteppedRedis()
        let expected = try commands.map { try run([$0], on: single).answers }
        #expect(try run(commands, on: SteppedRedis()).answers == expected.joined(separator: " "))
    }

    @Test func readsBehindTheLastWriteStayOutOfTheLog() throws {
        let redis = try SteppedRedis()
        try redis.ask("SETNX k 0")
        let found = try run(["INCR k"] + Array(repeating: "GET k", count: 50), on: redis)
        #expect(found.answers == ":1" + String(repeating: " 1", count: 50) && redis.store.proposals == 2)
    }

    @Test(arguments: ["PING", "SETRANGE other 99999 x", "COPY large other"])
    func readsOfValuesThatMayBeLargeStayOutOfTheLog(first: String) throws {
        let redis = try SteppedRedis()
        try redis.ask("SETRANGE large 99999 x")
        let read = first == "PING" ? "STRLEN large" : "STRLEN other"
        let found = try run([first] + (0..<20).flatMap { _ in ["INCR k", read] }, on: redis)
        #expect(found.answers.hasSuffix(":20 :100000") && redis.store.readsServedAtOnce == 20)
    }

    @Test func scriptsThatArriveTogetherShareOneProposal() throws {
        let redis = try SteppedRedis()
        try redis.ask("SETNX k 0")
        // Opening a connection runs the loop.
        for number in 0..<8 { try redis.ask("PING", on: number) }
        let script = SteppedRedis.encode(["EVAL", "return redis.call('INCR', KEYS[1])", "1", "k"])
        for number in 0..<8 { try redis.send(script, on: number) }
        #expect(try (0..<8).map { try redis.receive(on: $0) } == (1...8).map { ":\($0)\r\n" })
        #expect(redis.store.proposals == 2)
    }

    @Test func aReadWhoseEntryIsLostMayBeRepeated() throws {
        let redis = try SteppedRedis()
        try redis.ask("SETNX k 0")
        redis.store.loseAnswers(true, true, true)
        let errors = try redis.exchange(
            [["APPEND", "k", "1"], ["GET", "k"], ["APPEND", "k", "1"]].map(SteppedRedis.encode).joined()
        ).split(separator: "\r\n").map { $0.prefix { $0 != " " } }
        #expect(errors == ["-UNKNOWN", "-TRYAGAIN", "-UNKNOWN"])
    }

    @Test func expiredKeysAmongLiveOnesShareAnEntry() throws {
        let redis = try SteppedRedis()
        _ = try run((0..<200).map { "SET k\($0) v PX \($0 % 2 == 0 ? 500 : 500_000)" }, on: redis)
        redis.node.pollsKeeper = false
        redis.node.run(milliseconds: 600)
        let found = try run((0..<200).map { "GET k\($0)" }, on: redis)
        #expect(found.answers == Array(repeating: "nil v", count: 100).joined(separator: " ") && found.entries <= 10)
    }

    @Test(arguments: [1, MemoryBudget.smallBytesMax + 1]) func onlyLargeValuesAreReturnedAFewAtATime(bytes: Int) throws
    {
        let (redis, count) = (try SteppedRedis(), RESPLimits.writesWithValuesMax * 4)
        try redis.ask("SETRANGE k \(bytes - 1) x")
        let found = try run(Array(repeating: "SET k y NX GET", count: count), on: redis)
        #expect(found.answers.utf8.count == count * (bytes + 1) - 1)
        #expect(bytes == 1 ? found.entries == 1 : found.entries >= 4)
    }
}
