// The databases 1 to 15: apart from each other, and from what the other protocols see.
import Cluster
import KeyValue
import SteppedNodes
import Storage
import StrataNode
import SuiteTraits
import Testing

@Suite(.shared) struct RESPDatabaseTests {
    @Test(arguments: [StorageEngineKind.lsm, .hashlog])
    func eachDatabaseHasItsOwnKeys(engine: StorageEngineKind) throws {
        let redis = try SteppedRedis(SteppedNode(engine: engine))
        #expect(try redis.ask("SET a 0; SELECT 1; GET a; INCR a; SELECT 15; SET a 15") == "+OK +OK nil :1 +OK +OK")
        #expect(try redis.ask("GET a; DBSIZE; FLUSHDB; GET a; SELECT 1; GET a") == "15 :1 +OK nil +OK 1")
        #expect(try redis.ask("GET a; FLUSHDB; DBSIZE", on: 1) == "0 +OK :0")
        #expect(try redis.ask("GET a; RESET; SET b 1; FLUSHALL; GET b") == "1 +RESET +OK +OK nil")
        #expect(try redis.ask("SELECT 1; GET a") == "+OK nil")
    }

    @Test func keysMoveWithTheirDeadlinesAndExpireThere() throws {
        let redis = try SteppedRedis()
        #expect(try redis.ask("SET a 1 EX 5; COPY a a DB 2; MOVE a 1; GET a; MOVE a 1") == "+OK :1 :1 nil :0")
        #expect(try redis.ask("SELECT 1; TTL a; MOVE a 2; KEYS *; RANDOMKEY") == "+OK :5 :0 *1 a a")
        #expect(try redis.ask("INFO keyspace").contains("db2:keys=1,expires=1,avg_ttl=4"))
        redis.node.run(milliseconds: 6000)
        #expect(try redis.ask("DBSIZE; INFO keyspace") == ":0 # Keyspace")
    }

    @Test func aTransactionSelectsOnlyIfItRuns() throws {
        let redis = try SteppedRedis()
        #expect(try redis.ask("MULTI; SELECT 1; SET a 1; DISCARD; SET a 0").hasSuffix("+OK"))
        #expect(try redis.ask("MULTI; GET a; SELECT 1; SET a 1; EXEC; GET a").hasSuffix("*3 0 +OK +OK 1"))
        #expect(try redis.ask("WATCH a; SELECT 0; SET a 2; MULTI; PING; EXEC").hasSuffix("*1 +PONG"))
        #expect(try redis.ask("SELECT 1; WATCH a; SET a 3; MULTI; SELECT 0; EXEC; GET a").hasSuffix("*-1 3"))
    }

    @Test func noRangeOfAnotherProtocolReachesThem() throws {
        let redis = try SteppedRedis(SteppedNode(history: true))
        try redis.ask("SET a 0; SELECT 1; SET a 1")
        let row = KeyValueLimits.reservedPrefix + Array("db/".utf8) + [1]
        for from in [[], row, row + [0x61]] {
            let answer = try redis.node.perform([.range(RangeQuery(.span(from: from, to: nil)))])
            guard case .transaction(_, let results) = answer.outcome, case .range(let page) = results[0] else {
                Issue.record("no page: \(answer)")
                continue
            }
            #expect(page.records.map(\.key) == [[0x61]])
        }
        try redis.node.perform([.delete(.span(from: row, to: nil))])
        #expect(try redis.ask("GET a; SELECT 0; GET a") == "1 +OK nil")
    }

    /// So many keys are deleted as a range.
    @Test(arguments: [0, 1]) func aLargeFlushLeavesTheOtherDatabaseAndItsDeadlines(flushed: Int) throws {
        let redis = try SteppedRedis()
        try redis.ask("SELECT \(1 - flushed); SET kept 1; SET brief 1 EX 20; SELECT \(flushed)")
        for part in 0..<2 {
            #expect(try redis.ask(words: ["MSET"] + (0..<33_000).flatMap { ["k\(part)-\($0)", "v"] }) == "+OK")
        }
        #expect(try redis.ask("MULTI; FLUSHDB; SET new 1; DBSIZE; EXEC; DBSIZE").hasSuffix("*3 +OK +OK :1 :1"))
        #expect(try redis.ask("SELECT \(1 - flushed); DBSIZE") == "+OK :2")
        redis.node.run(milliseconds: 22_000)
        #expect(try redis.ask("DBSIZE; GET kept") == ":1 1")
    }

    @Test func flushAllEmptiesALargeDatabaseAndAllOthers() throws {
        let redis = try SteppedRedis()
        for part in 0..<2 {
            #expect(try redis.ask(words: ["MSET"] + (0..<33_000).flatMap { ["k\(part)-\($0)", "v"] }) == "+OK")
        }
        for database in 1...15 { try redis.ask("SELECT \(database); SET a 1") }
        #expect(try redis.ask("FLUSHALL; INFO keyspace") == "+OK # Keyspace")
    }
}
