// Writes that return values wait for memory before they are proposed, and other writes do not wait for them.
import Cluster
import SuiteTraits
import Testing

@testable import FrontEndKit

@Suite(.shared) struct RESPLargeWriteTests {
    @Test func aWriteThatReturnsValuesWaitsForMemoryAndKeepsItsPlace() throws {
        let memory = MemoryBudget(totalBytes: 64 << 20)
        let redis = try SteppedRedis(output: OutputBudget(memory: memory))
        let value = String(repeating: "v", count: 4 * MemoryBudget.smallBytesMax)
        #expect(try redis.ask(words: ["SET", "large", value]) == "+OK")
        #expect(try redis.ask("MULTI; SET q 1; GET large; EXEC").hasSuffix(value))

        let taken = MemoryGrant(2 * memory.limitBytes(of: .answers), for: .answers, in: memory)
        for number in 1...3 {
            let key = "k\(number)"
            let commands = [
                "SET \(key) a NX", "MULTI", "APPEND \(key) b", "GET large", "EXEC", "APPEND \(key) c",
                "GETSET \(key) d", "SET \(key) e",
            ]
            try redis.send(commands.map { $0 + "\r\n" }.joined(), on: number)
        }
        #expect(try redis.ask("SET plain 1; SET new 1 NX; INCR plain") == "+OK +OK :2")
        #expect(try redis.ask("MGET k1 k2 k3") == "*3 a a a")
        #expect(memory.waitingCount(for: .answers) == 1)

        taken.resize(to: 0)
        for number in 1...3 {
            let answers = SteppedRedis.brief(try redis.receive(on: number))
            #expect(answers == "+OK +OK +QUEUED +QUEUED *2 :2 \(value) :3 abc +OK")
        }
        #expect(try redis.ask("MGET k1 k2 k3") == "*3 e e e")
        #expect(memory.usedBytes(of: .answers) == 0)
    }
}
