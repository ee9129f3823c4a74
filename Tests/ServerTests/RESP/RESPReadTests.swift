// A command that reads named keys has one reply, whether it is answered at once or as a transaction.
import SteppedNodes
import SuiteTraits
import Testing

@testable import RESPFrontEnd

@Suite(.shared) struct RESPReadTests {
    private func filled() throws -> SteppedRedis {
        let redis = try SteppedRedis()
        try redis.ask("SET a hello; SET empty \"\"; SET lasting 4 EXAT 1900000000; SET expired 3 PX 50")
        redis.node.pollsKeeper = false
        redis.node.run(milliseconds: 100)
        return redis
    }

    @Test(arguments: [
        ("MGET a none empty a lasting", "*5 hello nil '' hello 4"), ("EXISTS a none a empty", ":3"),
        ("TOUCH none", ":0"), ("TYPE a", "+string"), ("TYPE none", "+none"), ("TTL a", ":-1"), ("PTTL none", ":-2"),
        ("EXPIRETIME lasting", ":1900000000"), ("STRLEN a", ":5"), ("STRLEN none", ":0"), ("GETRANGE a 1 -2", "ell"),
        ("GETRANGE none 0 -1", "''"), ("SETRANGE a 3 \"\"", ":5"),
    ])
    func bothWaysGiveTheSameReply(command: String, reply: String) throws {
        let redis = try filled()
        #expect(try redis.ask(command) == reply && redis.store.readsServedAtOnce > 0)
        #expect(try redis.ask("MULTI; \(command); EXEC") == "+OK +QUEUED *1 \(reply)")
    }

    @Test(arguments: [("MGET a expired a", "*3 hello nil hello"), ("EXISTS a expired", ":1"), ("TTL expired", ":-2")])
    func aReplyThatMeetsAnExpiredKeyBeginsAgain(command: String, reply: String) throws {
        #expect(try filled().ask("PING; \(command); PING") == "+PONG \(reply) +PONG")
    }

    @Test(arguments: [
        ("STRLEN", [], ":5 :0 :0 :0 :0 :5"), ("EXISTS", [], ":1 :1 :0 :0 :0 :1"),
        ("GETRANGE", ["0", "1"], "he '' '' '' '' he"),
    ])
    func similarCommandsOfAPipelineRunInOrder(name: String, rest: [String], replies: String) throws {
        let commands = ["a", "empty", "none", "none", "expired", "a"].map { SteppedRedis.encode([name, $0] + rest) }
        #expect(try SteppedRedis.brief(filled().exchange(commands.joined())) == replies)
    }

    /// A client that has given up on a lock releases it on another connection.
    @Test(arguments: ["DEL lock", "DELIFEQ lock me"]) func noWriteOvertakesOneThatTheNodeHas(release: String) throws {
        let redis = try filled()
        try redis.send("SET lock me NX\r\n", on: 1)
        #expect(try redis.ask("\(release); EXISTS lock") == ":1 :0")
    }

    @Test func theReplyToManyKeysIsWhole() throws {
        let redis = try filled()
        for count in [RESPLimits.keysAtOnceMax, RESPLimits.keysAtOnceMax + 1] {
            #expect(try redis.ask(words: ["EXISTS"] + Array(repeating: "a", count: count)) == ":\(count)")
        }
        try redis.ask("SETRANGE large 399999 x")
        let answer = try redis.exchange("MGET a large large large large a\r\n")
        #expect(answer.hasPrefix("*6\r\n$5\r\nhello\r\n$400000\r\n") && answer.utf8.count == 4 + 2 * 11 + 4 * 400_011)
    }
}
