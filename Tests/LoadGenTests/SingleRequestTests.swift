// The workloads append and command: their command lines, and the bytes of a command.
import ArgumentParser
import SuiteTraits
import Testing

@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct SingleRequestTests {
    @Test func eachPlaceholderOfACommandGetsTheSameNumber() throws {
        var sender = CommandSender(["SET", "a:__rand_int__", "__rand_int__"], keys: 12, clients: 0..<2, seed: 1)
        var numbers: Set<Int> = []
        for _ in 0..<200 {
            _ = sender.begin(1, due: 1)
            // Unsafe: a command uses no scratch memory.
            guard case .text(let bytes) = sender.request(1, in: .init(start: nil, count: 0)) else { continue }
            let text = String(decoding: bytes, as: UTF8.self)
            let digits = try #require(text.firstMatch(of: /a:(\d{12})/)).1
            #expect(text == "*3\r\n$3\r\nSET\r\n$14\r\na:\(digits)\r\n$12\r\n\(digits)\r\n")
            numbers.insert(try #require(Int(digits)))
        }
        #expect(numbers == Set(0..<12))
    }

    @Test(arguments: [
        ["command"], ["command", "--command", "GET 'a"], ["command", "--command", "GET a", "--keys", "0"],
        ["command", "--command", "GET a", "--workers", "2"], ["kv_a", "--command", "GET a"],
        ["append", "--stream", "s"],
        ["append", "--record-size", "1..9"], ["append", "--rate", "1k"], ["append", "--connections", "65"],
        ["append", "--endpoints", "nats://127.0.0.1:1", "--stream", "a b"],
    ]) func whatCannotWorkIsRefused(line: [String]) throws {
        let command = try RunCommand.parse(line)
        var plan = try command.options.plan(.run, command: [])
        #expect(throws: LoadGenError.self) { try command.adjust(&plan) }
    }

    @Test func produceTakesAnExistingTopicOnlyOnRunningServers() throws {
        func plan(_ words: String...) throws -> SuitePlan {
            let command = try RunCommand.parse(["produce", "--stream", "mine"] + words)
            var plan = try command.options.plan(.run, command: [])
            try command.adjust(&plan)
            return plan
        }
        let running = try plan("--endpoints", "kafka://127.0.0.1:1")
        #expect(running.workload?.existingTopic == "mine")
        #expect(!running.scenarios(on: .foreign(.kafka, [])).contains(.verify))
        #expect(throws: LoadGenError.self) { try plan() }
        #expect(throws: LoadGenError.self) { try plan("--endpoints", "127.0.0.1:1", "--topics", "2") }
    }

    @Test func anotherSystemNeedsAStream() throws {
        for system in [ForeignSystem.redis, .nats] {
            try RequestPlan.append(recordBytes: 1, stream: "s").check(on: system)
            #expect(throws: LoadGenError.self) { try RequestPlan.append(recordBytes: 1, stream: nil).check(on: system) }
        }
        #expect(throws: LoadGenError.self) { try RequestPlan.command(words: ["PING"], keys: 1).check(on: .etcd) }
    }
}
