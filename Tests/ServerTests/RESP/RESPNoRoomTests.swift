// No write of a pipeline runs behind one that has found no room, and the connection can write again afterwards.
import NIOCore
import SteppedNodes
import SuiteTraits
import Testing

@testable import Cluster
@testable import RESPFrontEnd

@Suite(.shared) struct RESPNoRoomTests {
    private let redis: SteppedRedis
    private let large = SteppedRedis.encode(["SET", "large", String(repeating: "v", count: 20_000)])

    /// Large writes are refused, and small ones would be accepted.
    init() throws {
        redis = try SteppedRedis()
        try #require(redis.node.inbox.writeAccount.admit(WriteAccount.clientBytesMax))
    }

    private func kinds(_ answers: String) -> [Substring] {
        answers.split(separator: "\r\n" as Character).map { $0.prefix { $0 != " " } }
    }

    @Test(arguments: ["INCR a", "SET a 1 NX", "GETSET a 1", "EVAL \"return redis.call('SET','a','1')\" 0"])
    func theRestOfThePipelineIsRefused(command: String) throws {
        let answers = try redis.exchange(large + command + "\r\nEXISTS a\r\nSET a 1\r\nEXISTS a\r\n")
        #expect(kinds(answers) == ["-TRYAGAIN", "-TRYAGAIN", ":0", "-TRYAGAIN", ":0"])
        #expect(try redis.ask("SET other 1", on: 1) == "+OK")
    }

    @Test func aPipelineEndsWithAPause() throws {
        #expect(kinds(try redis.exchange(large + "INCR a\r\n")) == ["-TRYAGAIN", "-TRYAGAIN"])
        #expect(kinds(try redis.exchange("INCR a\r\n")) == ["-TRYAGAIN"])
        redis.wait(RESPPipeline.pauseTime)
        #expect(try redis.ask("INCR a") == ":1")
    }

    @Test func aClientThatNeverPausesMayWriteAgain() throws {
        _ = try redis.exchange(large + "INCR a\r\n")
        let answers = try (0..<20).map { _ in
            redis.wait(.milliseconds(50))
            return kinds(try redis.exchange("INCR a\r\n"))
        }
        #expect(answers == Array(repeating: ["-TRYAGAIN"], count: 19) + [[":1"]])
    }

    @Test func anEarlierWriteThatStillWaitsHoldsNoOtherConnectionUp() throws {
        for (number, text) in ["SET early 1\r\n", large, "SET late 1\r\n"].enumerated() {
            try redis.send(text, on: number)
            redis.wait(.zero)
        }
        #expect(try (0..<3).flatMap { kinds(try redis.receive(on: $0)) } == ["+OK", "-TRYAGAIN", "+OK"])
    }
}
