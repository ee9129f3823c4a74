// What Redis's commands do over time and between connections, and at their limits, on a real store.
import Cluster
import KeyValue
import SteppedNodes
import Storage
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import RESPFrontEnd

@Suite(.shared) struct RESPKeyspaceTests {
    private static let aborted = "-EXECABORT Transaction discarded because of previous errors."

    /// Commands in arrays, as libraries send them. Plain GETs among them are served together.
    @Test(arguments: [
        ("GET a; GET none; GET b; PING; GET a", "1 nil 2 +PONG 1"),
        ("GET a; SET a 3; GET a; GET b; DEL b; GET b", "1 +OK 3 2 :1 nil"),
        ("GET a; GET expired; GET lasting; GET b", "1 nil 4 2"),
        ("GET a; SELECT 1; GET a; SELECT 0; GET a", "1 +OK nil +OK 1"),
        ("GET a; MULTI; GET a; GET b; EXEC; GET b", "1 +OK +QUEUED +QUEUED *2 1 2 2"),
    ])
    func aRunOfGetsKeepsItsPlaceAmongOtherCommands(_ commands: String, _ answers: String) throws {
        let redis = try SteppedRedis()
        try redis.ask("SET a 1; SET b 2; SET expired 3 PX 50; SET lasting 4 EX 100")
        redis.node.pollsKeeper = false
        redis.node.run(milliseconds: 100)
        let words = commands.split(separator: "; ").map { $0.split(separator: " ").map { String($0) } }
        #expect(SteppedRedis.brief(try redis.exchange(words.map(SteppedRedis.encode).joined())) == answers)
        #expect(redis.store.readsServedAtOnce > 0)
    }

    @Test func aLongRunOfGetsIsAnsweredInOrderAndCounted() throws {
        let redis = try SteppedRedis()
        let values = (0..<50).map { "\($0)" + String(repeating: "v", count: 50_000) }
        for (key, value) in values.enumerated() { _ = try redis.ask(words: ["SET", "\(key)", value]) }
        let before = redis.node.inbox.counters.reads.load(ordering: .relaxed)
        let answers = try redis.exchange(values.indices.map { SteppedRedis.encode(["GET", "\($0)"]) }.joined())
        let isSame = SteppedRedis.brief(answers) == values.joined(separator: " ")
        let reads = redis.node.inbox.counters.reads.load(ordering: .relaxed) - before
        #expect(isSame && reads == 50 && redis.store.readsServedAtOnce == 50)
        let refusal = try redis.ask(words: ["GET", ""])
        #expect(refusal.contains("the key is empty"))
    }

    @Test func aLockEndsWithItsTimeToLive() throws {
        let redis = try SteppedRedis()
        #expect(try redis.ask("SET lock a NX PX 500; SET lock b NX PX 500; SETEX plain 1 v") == "+OK nil +OK")
        redis.node.run(milliseconds: 1100)
        #expect(try redis.ask("GET plain; SET lock b NX; DELIFEQ lock a; GET lock") == "nil +OK :0 b")
    }

    @Test(arguments: [
        ("SET k 1", "SET k 1", false), ("SET k 1", "DEL k", false), ("SET k 1", "EXPIRE k 100", false),
        ("SET k 1", "FLUSHDB", false), ("PING", "SET k 1; DEL k", false), ("PING", "SET k 1; FLUSHDB", false),
        ("SET l 1", "RENAME l k", false), ("SET k 1", "SET l 1; GET k; SETNX k 2", true), ("PING", "DEL k", true),
    ])
    func aWatchSeesWhatAnotherConnectionDoes(_ before: String, _ other: String, _ runs: Bool) throws {
        let redis = try SteppedRedis()
        try redis.ask(before + "; WATCH k")
        try redis.ask(other, on: 1)
        #expect(try redis.ask("MULTI; SET out 1; EXEC; GET out") == "+OK +QUEUED " + (runs ? "*1 +OK 1" : "*-1 nil"))
    }

    @Test(arguments: ["SET out 1", "GET out"], [true, false])
    func aWatchedKeyThatExpiresAborts(_ command: String, _ isKeeperRunning: Bool) throws {
        let redis = try SteppedRedis()
        redis.node.pollsKeeper = isKeeperRunning
        try redis.ask("SET k 1 PX 500; WATCH k")
        redis.node.run(milliseconds: 1000)
        #expect(try redis.ask("MULTI; \(command); EXEC") == "+OK +QUEUED *-1")
    }

    @Test func aKeyThatExpiredBeforeTheWatchDoesNotAbort() throws {
        let redis = try SteppedRedis()
        redis.node.pollsKeeper = false
        try redis.ask("SET k 1 PX 100")
        redis.node.run(milliseconds: 200)
        #expect(try redis.ask("WATCH k; MULTI; SET k 2; EXEC") == "+OK +OK +QUEUED *1 +OK")
    }

    @Test func nothingRunsUnguardedAfterAWatchThatFailed() throws {
        let redis = try SteppedRedis()
        let keys = (0...RESPLimits.watchedKeysMax).map { "k\($0)" }
        for watch in [["WATCH", ""], ["WATCH"] + keys] {
            #expect(try redis.ask(words: watch).hasPrefix("-ERR "))
            #expect(try redis.ask("WATCH a; MULTI; SET k 1; EXEC; GET k") == "+OK +OK +QUEUED *-1 nil")
        }
        #expect(try redis.ask("MULTI; SET k 1; EXEC") == "+OK +QUEUED *1 +OK")
    }

    @Test(arguments: [
        "SET \"\" 1", "MGET a \"\"", "HSET h f v", "HELLO 3", "SESSION OPEN", "SESSION 1 SEQ 1 SETNX a 1",
    ])
    func aCommandThatCannotBeQueuedAborts(_ command: String) throws {
        let answer = try SteppedRedis().ask("MULTI; SET k 1; \(command); EXEC; GET k")
        #expect(answer.hasPrefix("+OK +QUEUED -ERR ") && answer.hasSuffix(Self.aborted + " nil"), "\(answer)")
    }

    @Test func theQueueOfMultiIsBounded() throws {
        let redis = try SteppedRedis()
        let large = ["ECHO", String(repeating: "x", count: RESPLimits.queuedBytesMax / 2)]
        let many = ["EXISTS"] + (0...RESPLimits.queuedStepsMax / 2).map { "\($0)" }
        for command in [large, many].map(SteppedRedis.encode) {
            let answer = SteppedRedis.brief(try redis.exchange("MULTI\r\n" + command + command + "EXEC\r\n"))
            #expect(answer.hasPrefix("+OK +QUEUED -ERR a transaction has at most") && answer.hasSuffix(Self.aborted))
        }
    }

    @Test(arguments: ["INFO", "CLIENT INFO"])
    func longRepliesCountInTheQueueOfMulti(command: String) throws {
        let queued = String(repeating: command + "\r\n", count: RESPLimits.queuedBytesMax / RESPLimits.reportBytes)
        #expect(
            SteppedRedis.brief(try SteppedRedis().exchange("MULTI\r\n" + queued + "EXEC\r\n")).hasSuffix(Self.aborted))
    }

    @Test func theSectionServerComesWithRoleAndHealth() throws {
        let answer = try SteppedRedis().exchange("INFO server\r\n")
        #expect(
            ["node_id:", "role:", "healthy:", "used_cpu"].map { answer.contains($0) } == [true, true, true, false])
    }

    @Test func aPipelineKeepsItsOrderAcrossAllPaths() throws {
        let round = "SET k 1; APPEND k 2; INCR k; MGET k; SETEX k 9 4; GETSET k 5; SET k 6; GET k; DEL k; EXISTS k"
        let answer = try SteppedRedis().ask(Array(repeating: round, count: 5).joined(separator: "; "))
        #expect(answer == Array(repeating: "+OK :2 :13 *1 13 +OK 4 +OK 6 :1 :0", count: 5).joined(separator: " "))
    }

    @Test(arguments: ["SET k v EX 100", "SET k v XX", "MULTI; INCR n; EXPIRE n 100; EXEC"])
    func pipelinedWritesShareEntriesOfTheLog(_ command: String) throws {
        let redis = try SteppedRedis()
        try redis.ask("SETNX k v")
        let before = redis.node.lastIndex
        #expect(try !redis.ask(Array(repeating: command, count: 100).joined(separator: "; ")).contains("-"))
        #expect(redis.node.lastIndex - before <= 5)
    }

    /// The SETNX read more than a chain's share of an entry. Each later write would change their answers.
    @Test(arguments: [FeatureLevel.oldest, FeatureLevel.supported])
    func deferredWritesKeepTheirOrder(level: UInt32) throws {
        let redis = try SteppedRedis(SteppedNode(level: level))
        #expect(try redis.ask("SETRANGE k 499999 x") == ":500000")
        let rest = "DEL k; SETNX k 1; INCR k; SET k 5; INCR k; SET k 7 EX 100; MULTI; APPEND k 0; STRLEN k; EXEC; GET k"
        let answers = ":1 :1 :2 +OK :6 +OK +OK +QUEUED +QUEUED *2 :2 :2 70"
        let found = try redis.ask(String(repeating: "SETNX k v; ", count: 150) + rest)
        #expect(found == String(repeating: ":0 ", count: 150) + answers)
    }

    @Test func aSessionRepeatsTheAnswerOfAnyWrite() throws {
        let redis = try SteppedRedis()
        let prefix = "SESSION \(try redis.ask("SESSION OPEN").dropFirst()) SEQ"
        for connection in 0...1 {
            let writes = "\(prefix) 1 SET k a NX EX 100; \(prefix) 2 APPEND k b; \(prefix) 3 GETDEL k"
            #expect(try redis.ask(writes, on: connection) == "+OK :2 ab")
        }
        #expect(try redis.ask("\(prefix) 2 INCRBYFLOAT k 1").hasPrefix("-ERR the session has used"))
        #expect(try redis.ask("\(prefix) 4 \(prefix) 5 SET k v").hasPrefix("-ERR a session takes"))
    }

    @Test func aScanGoesOnOverAnyConnectionWhileKeysChange() throws {
        let redis = try SteppedRedis()
        let keys = (100..<150).map { "user:\($0)" }
        #expect(try redis.ask(words: ["MSET"] + (keys + ["other", "zoo"]).flatMap { [$0, "v"] }) == "+OK")
        var (cursor, found, calls) = ("0", [String](), 0)
        repeat {
            let call = "SCAN \(cursor) MATCH user:*[05] COUNT 7"
            let words = try redis.ask(call, on: calls % 2).split(separator: " ").map(String.init)
            #expect(try redis.ask(call).split(separator: " ").dropFirst(2).map(String.init) == Array(words[2...]))
            (cursor, calls) = (words[1], calls + 1)
            found += words[3...]
            #expect(try #require(UInt64(cursor)) < 1 << 53)
            for key in words[3...] { try redis.ask("DEL \(key)") }
        } while cursor != "0" && calls < 20
        #expect(found == keys.filter { $0.hasSuffix("0") || $0.hasSuffix("5") })
        #expect(calls == 8, "only the keys with the prefix are read")
        #expect(try redis.ask("SCAN 12345").hasPrefix("-ERR invalid cursor"))
    }

    @Test func aFastScanDoesNotPushOutTheCursorOfASlowOne() {
        let cursors = RESPCursors()
        let slow = cursors.cursor(at: [1])
        for _ in 0..<3 * RESPLimits.cursorsMax { _ = cursors.position(of: cursors.cursor(at: [2])) }
        #expect(cursors.position(of: slow) == [1])
        let abandoned = cursors.cursor(at: [3])
        for _ in 0..<2 * RESPLimits.cursorsMax { _ = cursors.cursor(at: [4]) }
        #expect(cursors.position(of: abandoned) == nil)
    }

    @Test func aPatternThatBacktracksIsGivenUp() throws {
        let redis = try SteppedRedis()
        let run = String(repeating: "a", count: 5000)
        try redis.ask("SET \(run)\(run) v")
        #expect(try redis.ask("KEYS *\(run)b") == "*0")
        #expect(try redis.ask("KEYS *\(run)b*").hasPrefix("-ERR the pattern takes too long"))
        #expect(try redis.ask("KEYS *a*a*a*a*a*a*a*b") == "*0")
    }

    @Test func aDeleteOfManyKeysIsOneTransaction() throws {
        let redis = try SteppedRedis()
        try redis.ask("MSET 0 v 1024 v")
        #expect(try redis.ask(words: ["DEL"] + (0...RESPLimits.keysPerDeleteMax).map { "\($0)" }) == ":2")
        let tooMany = ["DEL"] + Array(repeating: "k", count: RESPLimits.keysMax + 1)
        #expect(try redis.ask(words: tooMany).hasPrefix("-ERR a command takes at most"))
    }

    @Test func version3HasItsOwnNullAndText() throws {
        let redis = try SteppedRedis()
        try redis.ask("HELLO 3")
        #expect(try redis.ask("MGET a; WATCH a; SET a 1; MULTI; EXEC") == "*1 _ +OK +OK +OK _")
        #expect(try redis.exchange("INFO cluster\r\n") == "=34\r\ntxt:# Cluster\r\ncluster_enabled:0\r\n\r\n")
        #expect(try redis.ask("RESET; GET b; INFO keyspace") == "+RESET nil # Keyspace db0:keys=1,expires=0,avg_ttl=0")
    }

    @Test func theHashLogRefusesOnlyWhatNeedsOrder() throws {
        let redis = try SteppedRedis(SteppedNode(engine: .hashlog))
        #expect(try redis.ask("SET k v NX EX 100; TTL k; DBSIZE; FLUSHDB; GET k") == "+OK :100 :1 +OK nil")
        for command in ["SCAN 0", "KEYS *", "RANDOMKEY"] {
            #expect(try redis.ask(command) == "-ERR \(KeyspaceRefusal.needsOrder)")
        }
    }

    @Test func plainCommandsWorkBelowTheFeatureLevel() throws {
        let redis = try SteppedRedis(SteppedNode(level: FeatureLevel.oldest - 1))
        #expect(try redis.ask("SET k 1; INCR k; GET k; EXISTS k") == "+OK :2 2 :1")
        for command in ["SET k v EX 1", "SETNX k v", "DBSIZE", "DEL k"] {
            #expect(try redis.ask(command).contains("needs feature level"), "\(command)")
        }
    }

    @Test func theTableDescribesEveryCommandOnce() throws {
        let names = RESPCommand.groups.flatMap(\.rows).map(\.name)
        #expect(Set(names).count == names.count)
        let redis = try SteppedRedis()
        #expect(try redis.ask("COMMAND COUNT") == ":\(names.count)")
        #expect(try redis.ask("COMMAND").hasPrefix("*\(names.count) *10 get :2 "))
        #expect(try redis.ask("COMMAND DOCS").hasPrefix("*\(2 * names.count) get *4 summary "))
        #expect(
            try redis.ask("COMMAND GETKEYS mset a 1 b 2; COMMAND LIST FILTERBY pattern GETR*") == "*2 a b *1 getrange")
    }
}
