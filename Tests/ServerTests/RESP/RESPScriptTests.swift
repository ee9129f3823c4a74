// Scripts on a real store: their replies, their effects, their bounds, and how they fare against other writers.
// Tests/Scripts/check-redis compares the replies with Valkey's.
import Cluster
import KeyCalls
import KeyValue
import NIOCore
import SteppedNodes
import Storage
import StrataNode
import SuiteTraits
import Testing

@testable import RESPFrontEnd

extension SteppedRedis {
    fileprivate func eval(_ script: String, keys: [String] = [], _ arguments: String...) throws -> String {
        try ask(words: ["EVAL", script, "\(keys.count)"] + keys + arguments)
    }
}

@Suite(.shared) struct RESPScriptTests {
    private static let addOne = """
        local next = (tonumber(redis.call('GET', KEYS[1])) or 0) + 1
        redis.call('SET', KEYS[1], next)
        return next
        """

    private static let replies: [(String, String)] = [
        ("return {1, 'a', true, false, 3.9, {ok = 'FINE'}, nil, 2}", "*6 :1 a :1 nil :3 +FINE"),
        ("return redis.call('GET', 'none') == false", ":1"),
        ("return redis.call('ECHO', 0.1 + 0.2)", "0.30000000000000004"),
        ("return cjson.encode(cjson.decode('[1,{\"a\":null}]'))", "[1,{\"a\":null}]"),
        ("return redis.sha1hex('')", "da39a3ee5e6b4b0d3255bfef95601890afd80709"),
        ("return {('k=12'):match('(%a)=(%d+)')}", "*2 k 12"),
        ("return redis.pcall('GET')", "-ERR Wrong number of args calling command from script"),
        ("return redis.pcall('MULTI')", "-ERR This Valkey command is not allowed from script"),
        ("error('no')", "-ERR user_script:1: no script: on @user_script:1."),
        (
            "local function f() return string.gsub('a', 'a', f) end return f()",
            "-ERR C stack overflow script: on @user_script:1."
        ),
        ("x y", "-ERR Error compiling script (new function): user_script:1: '=' expected near 'y'"),
        (
            "#!lua flags=no-writes\nreturn redis.pcall('DEL', 'a')",
            "-ERR Write commands are not allowed from read-only scripts."
        ),
        (
            "return {rawget(_G, 'io') == nil, os.execute == nil, loadstring(string.dump(function() end)) == nil}",
            "*3 :1 :1 :1"
        ),
        ("return (pcall(rawset, redis, 'call', 1))", "nil"),
    ]

    @Test func repliesAreConvertedAsInRedis() throws {
        let redis = try SteppedRedis()
        for (script, reply) in Self.replies { #expect(try redis.eval(script) == reply, "\(script)") }
    }

    @Test(arguments: [StorageEngineKind.lsm, .hashlog], [FeatureLevel.oldest, FeatureLevel.supported])
    func aScriptSeesItsWritesAndAnErrorKeepsThem(engine: StorageEngineKind, level: UInt32) throws {
        let redis = try SteppedRedis(SteppedNode(engine: engine, level: level))
        try redis.ask("SET gone 1")
        let script = """
            redis.call('SET', 'a', 1, 'EX', 100) redis.call('INCR', 'a') redis.call('APPEND', 'a', 'x')
            redis.call('DEL', 'gone') redis.call('INCR', 'a') redis.call('SET', 'never', 1)
            """
        #expect(try redis.eval(script).hasPrefix("-ERR value is not an integer"))
        #expect(try redis.ask("GET a; TTL a; EXISTS gone never") == "2x :100 :0")
    }

    @Test func theLogHasOneEntryForAScriptAndNoneForOneThatOnlyReads() throws {
        let redis = try SteppedRedis()
        #expect(try redis.eval(Self.addOne, keys: ["a"]) == ":1")
        let before = redis.node.lastIndex
        #expect(try redis.eval("return redis.call('SET', KEYS[1], 5, 'NX')", keys: ["a"]) == "nil")
        #expect(redis.node.lastIndex == before)
        #expect(try redis.eval("for i = 1, 100 do redis.call('INCR', KEYS[1]) end", keys: ["a"]) == "nil")
        #expect(redis.node.lastIndex == before + 1)
        #expect(try redis.ask("GET a") == "101")
    }

    @Test func theCacheServesPipelinesAndTransactions() throws {
        let (redis, digest) = (try SteppedRedis(), "e0e1f9fabfc9d4800c877a703b823ac0578ff8db")
        #expect(try redis.ask("EVALSHA \(digest) 0") == "-NOSCRIPT No matching script.")
        #expect(
            try redis.ask("SCRIPT LOAD 'return 1'; EVALSHA \(digest.uppercased()) 0; SCRIPT EXISTS \(digest) x")
                == "\(digest) :1 *2 :1 :0")
        let mixed = "MULTI; SET a 5; EVAL \"return redis.call('INCR', 'a')\" 0; GET a; EVALSHA \(digest) 0; EXEC"
        #expect(try redis.ask(mixed).hasSuffix("*4 +OK :6 6 :1"))
        #expect(try redis.ask("WATCH a; SET a 0; " + mixed + "; GET a").hasSuffix("*-1 0"))
        #expect(try redis.ask("SCRIPT FLUSH; SCRIPT EXISTS \(digest)") == "+OK *1 :0")
    }

    @Test func aScriptSelectsADatabaseOnlyForItself() throws {
        let redis = try SteppedRedis()
        try redis.ask("SELECT 1; MSET p:1 1 p:2 1 q 1")
        let script = """
            local count = redis.call('DEL', unpack(redis.call('KEYS', 'p:*')))
            redis.call('SELECT', 2) redis.call('SET', 'count', count) return redis.call('DBSIZE')
            """
        #expect(try redis.eval(script) == ":1")
        #expect(try redis.ask("KEYS *; SELECT 2; GET count") == "*1 q +OK 2")
    }

    @Test func anExpiredKeyIsDeletedBeforeAScriptTellsOfIt() throws {
        let redis = try SteppedRedis()
        redis.node.pollsKeeper = false
        try redis.ask("SET a 1 PX 50")
        redis.node.run(milliseconds: 100)
        #expect(try redis.node.storedKeyCount() == 1)
        #expect(try redis.eval("return redis.call('GET', 'a')") == "nil")
        #expect(try redis.node.storedKeyCount() == 0)
    }

    @Test(arguments: [
        "string.rep('x', 2^30)", "while true do pcall(string.rep, 'x', 2^30) end",
        "local s = string.rep('x', 2^20) local t = {} for i = 1, 100 do t[i] = s end return t",
        "local s = string.rep('x', 2^24) pcall(cjson.decode, 'x') s = s..s s = s..s s = s..s",
    ])
    func aScriptThatNeedsTooMuchMemoryWritesNothingAndSparesItsNeighbours(text: String) throws {
        let redis = try SteppedRedis()
        let scripts = [Self.addOne, "redis.call('SET', KEYS[1], 100) " + text, Self.addOne]
        let answers = try redis.exchange(scripts.map { SteppedRedis.encode(["EVAL", $0, "1", "a"]) }.joined())
        #expect(
            SteppedRedis.brief(answers)
                == ":1 -ERR the script needs more than 67108864 bytes of memory and was ended; it wrote nothing :2")
    }

    @Test func scriptsShareTheirWritesByAnyKey() throws {
        let (redis, script) = (try SteppedRedis(), "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])")
        #expect(try redis.eval(script, keys: ["own", "shared"]) == ":1")
        let before = redis.node.lastIndex
        for client in 1...40 {
            try redis.send(SteppedRedis.encode(["EVAL", script, "2", "own\(client)", "shared"]), on: client)
        }
        #expect(try (1...40).map { SteppedRedis.brief(try redis.receive(on: $0)) } == (2...41).map { ":\($0)" })
        #expect(redis.node.lastIndex < before + 10)
    }

    /// Another client writes a key at every step. A script that conflicts with that has to reserve the log.
    @Test(arguments: [
        ("#redis.call('KEYS', '*:page')", "other", "1"), ("#redis.call('KEYS', '*:page')", "a:page", "1"),
        ("redis.call('EXISTS', 'other')", "other", "1"), ("redis.call('DBSIZE')", "other", "3"),
        ("redis.call('TYPE', 'other').ok", "other", "string"),
    ])
    func aScriptDoesNotConflictWithWhatItHasNotRead(read: String, written: String, result: String) throws {
        func proposals(of read: String) throws -> Int {
            let redis = try SteppedRedis()
            try redis.ask("MSET a:page 1 other 1 result 0")
            let before = redis.store.proposals
            try redis.send(SteppedRedis.encode(["EVAL", "redis.call('SET', 'result', \(read))", "0"]), on: 0)
            _ = try redis.receive(on: 0) {
                redis.node.keys.write(.increment(key: Array(written.utf8), by: 1), session: nil) { _ in }
            }
            if !read.contains("GET") { #expect(try redis.ask("GET result") == result) }
            return redis.store.proposals - before
        }
        #expect(try proposals(of: read) == 1)
        #expect(try proposals(of: "redis.call('GET', '\(written)')") > ScriptLimits.conflictsBeforeReservation)
    }

    @Test(arguments: ["SET b:page 1", "DEL a:page", "RENAME a:page b:page"])
    func aNameThatComesOrGoesFailsADraftThatHasMatchedIt(change: String) throws {
        let redis = try SteppedRedis()
        try redis.ask("MSET a:page 1 other 1")
        let draft = try #require(redis.node.keys.draft(now: nil, unless: { false }))
        var query = RangeQuery(.all, content: .keys)
        query.usedNames = Array("*:page".utf8)
        _ = try draft.run(KeyTransaction(then: [.range(query)]))
        func holds() throws -> Bool {
            let outcome = try redis.node.perform(.transaction(draft.effects)).outcome
            return if case .transaction(true, _) = outcome { true } else { false }
        }
        try redis.ask("SET unrelated 1; SET a:page 2")
        #expect(try holds())
        try redis.ask(change)
        #expect(try !holds())
    }

    @Test func scriptsOnOneKeyShareTheirWrites() throws {
        let redis = try SteppedRedis()
        #expect(try redis.eval(Self.addOne, keys: ["a"]) == ":1")
        let before = redis.node.lastIndex
        for client in 1...40 { try redis.send(SteppedRedis.encode(["EVAL", Self.addOne, "1", "a"]), on: client) }
        #expect(try (1...40).map { SteppedRedis.brief(try redis.receive(on: $0)) } == (2...41).map { ":\($0)" })
        #expect(redis.node.lastIndex < before + 10)
    }

    /// A node that has run `addOne` once, and has received it again from one client for each key.
    private func redis(adding keys: [String], beside other: String? = nil) throws -> SteppedRedis {
        let redis = try SteppedRedis()
        #expect(try redis.eval(Self.addOne, keys: ["first"]) == ":1")
        if let other { try redis.send(SteppedRedis.encode(["EVAL", other, "1", "other"]), on: keys.count) }
        for (client, key) in keys.enumerated() {
            try redis.send(SteppedRedis.encode(["EVAL", Self.addOne, "1", key]), on: client)
        }
        return redis
    }

    /// A thread that is held up for a millisecond splits the batch, so there are several tries.
    @Test func scriptsThatArriveTogetherShareARevision() throws {
        let isShared = try (1...20).contains { _ in
            let redis = try redis(adding: ["a", "b", "c", "a"])
            let answers = try (0..<4).map { SteppedRedis.brief(try redis.receive(on: $0)) }
            #expect(answers == [":1", ":1", ":1", ":2"])
            let read = KeyTransaction(then: [.range(RangeQuery(.span(from: Array("a".utf8), to: Array("d".utf8))))])
            guard case .transaction(_, let results) = try redis.node.perform(.transaction(read)).outcome,
                case .range(let page) = results[0]
            else { return false }
            return page.records.count == 3 && Set(page.records.map(\.modRevision)).count == 1
        }
        #expect(isShared)
    }

    @Test(arguments: [
        "for i = 1, 3e6 do end return redis.call('INCR', KEYS[1])", "redis.call('INCR', KEYS[1]) error('late')",
        "return redis.call('SET', KEYS[1], #string.rep('x', 1e6) / 1e6)",
    ])
    func scriptsOnOtherKeysRunOnceBesideOneInTrouble(other: String) throws {
        let redis = try redis(adding: ["a", "b"], beside: other)
        #expect(try (0..<2).map { SteppedRedis.brief(try redis.receive(on: $0)) } == [":1", ":1"])
        _ = try redis.receive(on: 2)
        #expect(try redis.ask("MGET a b other") == "*3 1 1 1")
    }

    @Test func aConflictRepeatsNoScriptsWriteAndStarvesNone() throws {
        let redis = try redis(adding: ["hot", "b", "hot", "c"])
        var sent = 0
        let answers = try (0..<4).map { client in
            try redis.receive(on: client) {
                sent += 1
                redis.node.keys.write(.increment(key: Array("hot".utf8), by: 1), session: nil) { _ in }
            }
        }
        redis.node.run(milliseconds: 10)
        #expect(answers.allSatisfy { $0.hasPrefix(":") } && sent < 200)
        #expect(try redis.ask("MGET hot b c") == "*3 \(sent + 2) 1 1")
    }

    @Test func scriptsWhoseSharedOutcomeIsUnknownAreNotRepeated() throws {
        let redis = try redis(adding: ["a", "b"])
        redis.store.loseAnswers(true, true)
        #expect(try redis.receive(on: 0).hasPrefix("-UNKNOWN "))
        #expect(try redis.receive(on: 1).hasPrefix("-UNKNOWN "))
        redis.store.loseAnswers()
        #expect(try redis.ask("MGET a b", on: 2) == "*2 1 1")
    }

    @Test(arguments: ["EVAL", "EVAL_RO"], ["a", "other"])
    func aScriptThatOnlyReadsNeverHasAnUnknownOutcome(command: String, key: String) throws {
        let redis = try redis(adding: ["a"])
        try redis.send(SteppedRedis.encode([command, "return redis.call('EXISTS', KEYS[1])", "1", key]), on: 1)
        redis.store.loseAnswers(true)
        #expect(try redis.receive(on: 0).hasPrefix("-UNKNOWN "))
        let answer = try redis.receive(on: 1)
        #expect(answer.hasPrefix(":") || answer.hasPrefix("-TRYAGAIN "))
        if command == "EVAL_RO", key == "other" { #expect(answer == ":0\r\n") }
    }

    /// The other writer is ahead of the script at every step.
    @Test func aScriptWinsAgainstAWriterThatNeverRests() throws {
        let redis = try SteppedRedis()
        #expect(try redis.eval(Self.addOne, keys: ["a"]) == ":1")
        let (sums, key) = (Received<Result<UInt64, RequestError>>(), Array("a".utf8))
        var sent = 0
        try redis.send(SteppedRedis.encode(["EVAL", Self.addOne, "1", "a"]), on: 0)
        let answer = try redis.receive(on: 0) {
            sent += 1
            redis.node.keys.write(.increment(key: key, by: 1), session: nil) { sums.add($0) }
        }
        redis.node.run(milliseconds: 10)
        #expect(answer.hasPrefix(":") && sent < 100 && sums.all.count == sent)
        #expect(try redis.ask("GET a") == "\(sent + 2)")
    }

    /// django-redis answers any error but LOADING with GET and SET. redis-py sends a pipeline with LOADING again.
    @Test func onlyAScriptOutsideAPipelineIsRefusedWithLoading() throws {
        let (redis, script) = (try SteppedRedis(), SteppedRedis.encode(["EVAL", Self.addOne, "1", "a"]))
        try redis.ask("SET a 0 NX")
        redis.store.failure = .unavailable("no leader")
        redis.store.loseAnswers(true, true, false, true)
        #expect(try redis.askAlone(script).hasPrefix("-LOADING "))
        #expect(try redis.exchange(script).hasPrefix("-TRYAGAIN "))
        #expect(try redis.askAlone("INCR b\r\n" + script, lines: 2).hasPrefix(":1\r\n-TRYAGAIN "))
    }

    @Test func aPipelineGoesOnBehindAScriptWhoseOutcomeIsUnknown() throws {
        let (redis, script) = (try SteppedRedis(), SteppedRedis.encode(["EVAL", Self.addOne, "1", "a"]))
        try redis.ask("SET a 0 NX")
        redis.store.loseAnswers(true)
        let answers = try redis.exchange(script + "GET a\r\n")
        #expect(answers.hasPrefix("-UNKNOWN ") && answers.hasSuffix("\r\n$1\r\n1\r\n"))
        #expect(try redis.ask("INCR a") == ":2")
    }

    @Test(arguments: [false, true]) func aNodeThatStopsAnswersTheWholePipeline(isLate: Bool) throws {
        let (redis, count) = (try SteppedRedis(), 3 * RESPLimits.pipelinedRequestsMax)
        let pipeline = String(repeating: "INCR a\r\n", count: count)
        let answers = try redis.stop(after: pipeline, waiting: isLate ? RESPLimits.pipelineAtStopMax : .zero)
            .split(separator: "\r\n" as Character)
        let applied = answers.prefix { $0.hasPrefix(":") }.count
        #expect(answers.count == count && (applied < count) == isLate)
        #expect(answers.dropFirst(applied).allSatisfy { $0.hasPrefix("-TRYAGAIN ") })
        #expect(try redis.ask("GET a", on: 1) == "\(applied)")
    }

    @Test func aLibraryCannotRepeatTheWorkOfAScriptWhoseOutcomeIsUnknown() throws {
        let (redis, script) = (try SteppedRedis(), SteppedRedis.encode(["EVAL", Self.addOne, "1", "a"]))
        try redis.ask("SET a 0 NX")
        redis.store.loseAnswers(true)
        #expect(try redis.askAlone(script).hasPrefix("-UNKNOWN "))
        #expect(try redis.askAlone("SET a 2\r\n").hasPrefix("-LOADING "))
        #expect(try redis.ask("GET a", on: 1) == "1")
    }

    @Test func aWriteWaitsForOneReservationThatNobodyEndsAndNotForTheNext() throws {
        let node = try SteppedNode()
        var begin = KeyTransaction(then: [])
        begin.reservation = .begin(7)
        try node.perform(.transaction(begin))
        for number: UInt64 in 8...20 {
            begin.reservation = .begin(number)
            node.keys.perform(.transaction(begin)) { _ in }
        }
        let answers = Received<Result<UInt64, RequestError>>()
        node.keys.put(key: [1], value: [1]) { answers.add($0) }
        node.run(milliseconds: 200)
        #expect(answers.all.isEmpty)
        node.run(milliseconds: 100)
        #expect(try node.get([1]) == [1])
    }
}
